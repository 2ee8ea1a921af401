using System.Net.Sockets;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// The link <c>/var/lib/kubelet</c>, through which CSI drivers and device plugins find the kubelet. The folder that a stopped kubelet has
/// left there is renamed, and comes back when the link is removed.
/// </summary>
/// <param name="target">This cluster's kubelet folder.</param>
/// <param name="root">The machine's root folder.</param>
[SupportedOSPlatform("linux")]
internal sealed class KubeletLink(string target, string root = "/")
{
    private static readonly string[] Units = ["k3s", "k3s-agent", "rke2-server", "rke2-agent", "kubelet"];
    private static readonly string[] UnitFolders = ["etc", "lib", "usr/lib", "usr/local/lib"];

    /// <summary>A kubelet's own state. Pods or settings may name any other entry, such as <c>seccomp</c>, so that must not move.</summary>
    private static readonly string[] State =
    [
        "pods", "plugins", "plugins_registry", "device-plugins", "pod-resources", "checkpoints", "image_manager", "pki", "volumeplugins",
    ];

    private string Usual => Path.Join(root, "var/lib/kubelet");

    private string Aside => Usual + ".before-kapell";

    private bool IsLinked => new DirectoryInfo(Usual).LinkTarget == target;

    /// <summary>Creates the link unless something is in its way.</summary>
    /// <returns>A message about a renamed folder or an obstacle; otherwise null.</returns>
    public string? Ensure()
    {
        try
        {
            if (!IsLinked && Obstacle() is not null)
            {
                return Problem();
            }

            BarOtherKubelets();
            if (IsLinked)
            {
                return null;
            }

            bool isTaken = Directory.Exists(Usual);
            if (isTaken)
            {
                DurableFile.Rename(Usual, Aside);
            }

            File.CreateSymbolicLink(Usual, target);
            return isTaken ? $"the earlier kubelet's {Usual} is now {Aside}; kapell down puts it back" : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return Describe(e.Message);
        }
    }

    /// <returns>Why the link is missing, with the next step; null if it exists.</returns>
    public string? Problem()
    {
        try
        {
            return IsLinked ? null : Describe(Obstacle() ?? "the link could not be created yet");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return Describe(e.Message);
        }
    }

    public void Remove()
    {
        if (IsLinked)
        {
            File.Delete(Usual);
        }

        if (new DirectoryInfo(Usual).LinkTarget is null)
        {
            Array.ForEach([.. Units.Select(BarOf).Where(File.Exists)], File.Delete);
        }

        if (Directory.Exists(Aside) && !Path.Exists(Usual))
        {
            DurableFile.Rename(Aside, Usual);
        }
    }

    private string Describe(string why) => ProblemException.Show(new ProblemException(
        $"CSI drivers and device plugins do not find this kubelet in {Usual}: {why}",
        $"free that path and restart their pods, or give them the folder {target}"));

    private string BarOf(string unit) => Path.Join(root, $"etc/systemd/system/{unit}.service.d/kapell-kubelet-link.conf");

    /// <summary>Makes systemd refuse to start an installed kubelet while the link exists.</summary>
    private void BarOtherKubelets()
    {
        bool IsInstalled(string unit) => UnitFolders.Any(folder => File.Exists(Path.Join(root, folder, $"systemd/system/{unit}.service")));
        foreach (string bar in Units.Where(IsInstalled).Select(BarOf).Where(static bar => !File.Exists(bar)))
        {
            Directory.CreateDirectory(Path.GetDirectoryName(bar)!);
            DurableFile.WriteText(bar, """
                # This kubelet would delete the folders of Kapell's pods. Run kapell down first, which removes this file.
                [Unit]
                AssertPathIsSymbolicLink=!/var/lib/kubelet

                """, DurableFile.Public);
        }
    }

    private string? Obstacle()
    {
        if (new DirectoryInfo(Usual).LinkTarget is { } other)
        {
            return "it is a link to " + other;
        }

        if (!Directory.Exists(Usual))
        {
            return null;
        }

        // Another kubelet that starts would follow the link, and delete the folders of this node's pods as orphans.
        if (Array.Find(Units, u => Path.Exists(Path.Join(root, $"etc/systemd/system/multi-user.target.wants/{u}.service"))) is { } unit)
        {
            return $"the service {unit} is enabled";
        }

        if (MountTable.AtOrBelow(Usual) is [string mount, ..])
        {
            return $"{mount} is mounted";
        }

        if (HasListener(Path.Join(Usual, "device-plugins/kubelet.sock")))
        {
            return "another kubelet runs there";
        }

        IEnumerable<string> names = new DirectoryInfo(Usual).EnumerateFileSystemInfos().Select(static entry => entry.Name);
        if (names.Except(State).FirstOrDefault(static name => !name.EndsWith("_state", StringComparison.Ordinal)) is { } unknown)
        {
            return $"it holds {unknown}, which may be in use";
        }

        return Path.Exists(Aside) ? $"it cannot be renamed, because {Aside} exists" : null;
    }

    private static bool HasListener(string path)
    {
        using Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified) { Blocking = false };
        try
        {
            socket.Connect(new UnixDomainSocketEndPoint(path));
            return true;
        }
        catch (SocketException e)
        {
            return e.SocketErrorCode == SocketError.WouldBlock; // the backlog is full
        }
    }
}
