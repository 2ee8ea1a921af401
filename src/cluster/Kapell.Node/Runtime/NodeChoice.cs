using System.Globalization;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.Runtime;

namespace Kapell.Node.Runtime;

/// <summary>Finds out whether this machine can run containers, and so whether its node is real or simulated.</summary>
internal static class NodeChoice
{
    public const string Auto = "auto", Real = "real", Simulated = "simulated";
    private const string Privileges = "run it on the host, or in a container with --privileged";
    private static readonly (int Bit, string Name)[] Needed = [(21, "CAP_SYS_ADMIN"), (12, "CAP_NET_ADMIN")];

    /// <summary>True if the folder's node has run containers, or was about to. Simulating it would report its pods as running.</summary>
    public static bool HasRealNode(ClusterLayout layout) => HasPlacedNode(layout) || File.Exists(layout.PodNetworkFile);

    /// <summary>True if the folder's node has its place, on the host or isolated. After a user's restore it has none yet.</summary>
    public static bool HasPlacedNode(ClusterLayout layout) =>
        Directory.Exists(layout.Containerd) || File.Exists(layout.JoinedFile) || Directory.Exists(layout.Machine)
        || (ClusterLayout.IsRoot && File.Exists(layout.PodNetworkFile));

    public static bool HasSimulatedNode(ClusterLayout layout) => File.Exists(SimulatedMachine.RangeFile(layout)) && !HasRealNode(layout);

    /// <summary>True if the folder's isolated node is this user's. Entering a node runs the scripts in its folder.</summary>
    public static async Task<bool> IsOwnAsync(ClusterLayout layout) =>
        (await HostProcess.RunAsync("test", ["-O", layout.Machine], CancellationToken.None)).ExitCode == 0;

    /// <exception cref="UpException">The folder has another user's isolated node.</exception>
    public static async Task RefuseForeignAsync(ClusterLayout layout)
    {
        if (layout.IsIsolated && !await IsOwnAsync(layout))
        {
            throw new UpException($"the cluster in {layout.DataDir} belongs to another user",
                "the same command as that user" + (ClusterLayout.IsRoot ? ", without sudo" : ", or for root's with sudo"));
        }
    }

    /// <param name="wanted">The value of <c>--node</c>.</param>
    /// <param name="withSudo">The next step for a user who is not root.</param>
    /// <param name="ofHost">A flag that is set, and that no isolated node can follow; or null.</param>
    /// <returns>Null for a real node; otherwise why it is simulated, and how to get containers.</returns>
    /// <exception cref="UpException">The node must be real, and cannot be.</exception>
    public static async Task<(string Why, string Next)?> ChooseAsync(string wanted, ClusterLayout layout, bool mayInstall, string withSudo,
        TextWriter output, string? ofHost = null)
    {
        bool wasReal = Platform.IsLinux && HasRealNode(layout);
        if (Platform.IsLinux && Environment.IsPrivilegedProcess && HasSimulatedNode(layout)
            && (await HostProcess.RunAsync("stat", ["-L", "-c", "%u", layout.Conf], CancellationToken.None)).Output.Trim() != "0")
        {
            throw new UpException($"{layout.DataDir} belongs to another user, who could put there what root then runs",
                $"choose another folder with --data-dir; or take this one over, with all that is in it: chown -R root: "
                    + ShellText.Quote(layout.DataDir));
        }

        if (wanted == Simulated)
        {
            return !wasReal ? ("--node says so", "kapell up --node real")
                : throw new UpException($"{layout.DataDir} has a real node, whose pods would only seem to run with --node simulated",
                    "choose another folder with --data-dir");
        }

        bool isRootless = Platform.IsLinux && !ClusterLayout.IsRoot;
        if ((isRootless ? await RootlessObstacleAsync(wanted, layout, withSudo, ofHost) : MissingRights()) is (string why, string next))
        {
            return wanted == Auto && !wasReal ? (why, next)
                : throw new UpException($"{(wasReal ? $"{layout.DataDir} has a real node" : "the node must be real")}, but {why}", next);
        }

        // A node that must be real reports the further obstacles itself, each at its step.
        return wanted == Auto && !wasReal && !isRootless ? await OtherObstacleAsync(mayInstall, output) : null;
    }

    /// <summary>Names the capabilities that a process lacks.</summary>
    /// <param name="status">The lines of <c>/proc/self/status</c>.</param>
    internal static string[] MissingCapabilities(IEnumerable<string> status)
    {
        const string Field = "CapEff:";
        ulong held = ulong.Parse(status.First(static l => l.StartsWith(Field, StringComparison.Ordinal))[Field.Length..].Trim(),
            NumberStyles.HexNumber, CultureInfo.InvariantCulture);
        return [.. Needed.Where(c => (held >> c.Bit & 1) == 0).Select(static c => c.Name)];
    }

    private static async Task<(string Why, string Next)?> RootlessObstacleAsync(string wanted, ClusterLayout layout, string withSudo,
        string? ofHost)
    {
        const string Again = "the same command with --node real";
        if (Environment.IsPrivilegedProcess)
        {
            return null; // the command has passed this check, and entered its user namespace
        }

        if (ofHost is not null || (HasPlacedNode(layout) && !layout.IsIsolated))
        {
            return ("containers need root" + (ofHost is null ? "" : $" with --{ofHost}"), withSudo);
        }

        if (await RootlessCheck.ObstacleAsync() is (string why, var command))
        {
            return (why, command is null ? withSudo : $"{command}; then {Again}");
        }

        bool staysSimulated = wanted == Auto && !HasRealNode(layout) && Directory.Exists(layout.Etcd);
        return staysSimulated ? ("it was so in this data folder before", Again) : null;
    }

    private static (string Why, string Next)? MissingRights() =>
        !Platform.IsLinux ? ("containers need Linux", "run the node image in Docker: kapell images build --node, on Linux")
        : MissingCapabilities(File.ReadLines("/proc/self/status")) is [_, ..] missing
            ? ($"this process lacks {string.Join(" and ", missing)}", Privileges) : null;

    private static async Task<(string Why, string Next)?> OtherObstacleAsync(bool mayInstall, TextWriter output)
    {
        const string Cgroups = "/sys/fs/cgroup";
        if (!IsWritable("/proc/sys/net/ipv4/ip_forward"))
        {
            return ("/proc/sys is read-only", Privileges);
        }

        bool hasCgroups = Directory.Exists(Cgroups)
            && Directory.GetDirectories(Cgroups).Prepend(Cgroups).Any(static d => IsWritable(d + "/cgroup.procs"));
        if (!hasCgroups && Platform.IsLinux && !CgroupPaths.AreUndelegated)
        {
            return ($"{Cgroups} is missing or read-only", Privileges);
        }

        try
        {
            await NodePackages.EnsureAsync(mayInstall, withKubectl: true, output, CancellationToken.None);
        }
        catch (ProblemException e)
        {
            return (VisibleText.Line(e.Why.ReplaceLineEndings(" ")), e.NextStep);
        }

        return await PodBridge.HasFilterAsync(CancellationToken.None) ? null
            : ("this kernel passes no bridged packets to netfilter", "run modprobe br_netfilter on the host");
    }

    public static bool IsWritable(string file)
    {
        try
        {
            using FileStream probe = new(file, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
