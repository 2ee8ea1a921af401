using System.Globalization;
using Kapell.Base;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Cluster.Settings;

/// <summary>Says who beside its owner may read the administrator's kubeconfig.</summary>
internal sealed record KubeconfigAccess(UnixFileMode Mode, int? Group)
{
    private const string Groups = "/etc/group";
    private static readonly string[] Modes = ["600", "640", "644", "660", "664", "400", "440", "444"];

    /// <returns>Null if both flags are empty.</returns>
    /// <exception cref="FlagException">The mode is invalid for a kubeconfig, or the group does not exist.</exception>
    public static KubeconfigAccess? Parse(string mode, string group)
    {
        if (mode.Length + group.Length == 0)
        {
            return null;
        }

        // YAML reads an unquoted 0644 as the number 420. No such number is itself one of the modes.
        string given = mode.Length == 0 ? "640" : mode.TrimStart('0');
        string octal = Array.Find(Modes, m => m == given || $"{Convert.ToInt32(m, 8)}" == mode)
            ?? throw new FlagException($"--kubeconfig-mode {mode}: must be one of {string.Join(", ", Modes)}");
        return new KubeconfigAccess((UnixFileMode)Convert.ToInt32(octal, 8), group.Length == 0 ? null : NumberOf(group));
    }

    public void Apply(string path)
    {
        // The group comes first, or the file's former group could read it for a moment.
        if (Group is { } group && Platform.IsLinux)
        {
            using SafeFileHandle file = File.OpenHandle(path);
            FileCalls.ChangeOwner(file, user: -1, group);
        }

        if (!OperatingSystem.IsWindows())
        {
            File.SetUnixFileMode(path, Mode);
        }
    }

    private static int NumberOf(string group)
    {
        if (!Platform.IsLinux)
        {
            throw new FlagException("--kubeconfig-group needs Linux");
        }

        string[]? entry = File.ReadLines(Groups).Select(static line => line.Split(':')).FirstOrDefault(fields => fields[0] == group);
        if (!int.TryParse(entry?.ElementAtOrDefault(2) ?? group, NumberStyles.None, CultureInfo.InvariantCulture, out int number))
        {
            throw new FlagException($"--kubeconfig-group {group}: {Groups} has no such group; create it, or give its number");
        }

        return number;
    }
}
