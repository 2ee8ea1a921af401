using System.Diagnostics;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Machines;

/// <summary>The settings of one boot of a <see cref="NamespaceMachine"/>.</summary>
/// <param name="Disk">The folder that gets the machine's writes, and outlives it.</param>
/// <param name="Hidden">A folder of the host that the machine must not see.</param>
internal sealed record BootSettings(string Name, string Address, string Disk, string Hidden)
{
    /// <summary>Folders or files of the host, each with the existing path on the disk where it is mounted.</summary>
    public IEnumerable<(string Source, string Target, bool IsReadOnly)> Mounts { get; init; } = [];

    /// <summary>See <see cref="OwnRoot.Shares"/>; null for a machine on the host's root.</summary>
    public IEnumerable<(string Source, string Target)>? OwnRootShares { get; init; }

    /// <summary>The file of an existing network namespace; null for a new one.</summary>
    public string? Network { get; init; }

    /// <summary>The host's folder for <see cref="NamespaceMachine.Images"/>; null for an empty one.</summary>
    public string? Images { get; init; }

    /// <summary>The memory limit; 0 for none.</summary>
    public long MemoryBytes { get; init; }

    /// <summary>True if a machine on the host's root may write to /opt, for the plugins of another CNI.</summary>
    public bool WritesOpt { get; init; }
}

/// <summary>
/// A machine in Linux namespaces: an isolated node, a worker, or a machine of a lab. It outlives the process that boots it, and its caller
/// connects its network. All its mounts and interfaces end with it.
/// </summary>
/// <param name="folder">The folder for the machine's scripts, log and PID file.</param>
/// <param name="id">Names the machine's cgroup, and must be unique on the host.</param>
/// <param name="hostRoot">For a machine inside another, that one's <see cref="Root"/>. Such a machine can only be looked at.</param>
[SupportedOSPlatform("linux")]
internal sealed class NamespaceMachine(string folder, string id, string executable, TimeProvider time, string? hostRoot = null)
{
    /// <summary>Paths inside a machine, as boot.sh mounts them.</summary>
    public const string Disk = "/run/lab/disk", Programs = "/run/lab/program", Images = "/run/lab/images", ClockFile = "/run/lab/clock";
    private const string LastLineOfBoot = "machine is up";
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2), Pause = TimeSpan.FromMilliseconds(10);

    /// <summary>The unshare process, which is the parent of the machine's init.</summary>
    private readonly Daemon _outer = new("machine", Path.Combine(folder, "boot.log"))
    {
        PidFile = Path.Combine(folder, "pid"),
        Signature = $"\0{Path.Combine(folder, "share.sh")}\0",
        ForeignRoot = hostRoot,
    };

    public ControlGroup Group { get; } = new(ControlGroup.NameOf(id));

    /// <summary>The id of a process in the machine's mount and network namespaces; null if the machine is off.</summary>
    public int? ProcessId => _outer.Find();

    /// <summary>The machine's root folder as this process reaches it; null if the machine is off.</summary>
    public string? Root => ProcessId is { } process ? $"{hostRoot}/proc/{process}/root" : null;

    /// <summary>The words before a command that run it on the machine.</summary>
    public string[] Prefix => ["env", "CGROUPS=" + Groups, "sh", PathOf("enter.sh"), $"{Init}"];

    /// <summary>The path of the executable inside the machine.</summary>
    public string Program => $"{Programs}/{Path.GetFileName(executable)}";

    public string BootLog => Daemon.Read(_outer.LogFile);

    // A user's cgroup is in the scope of the command that has booted the machine. Earlier releases wrote no file.
    private string Groups => File.Exists(PathOf("cgroups")) ? Daemon.Read(PathOf("cgroups")) : string.Join(' ', Group.Folders);

    private int? Init =>
        ProcessId is { } outer && int.TryParse(Daemon.Read($"/proc/{outer}/task/{outer}/children").Split(' ')[0], out int pid) ? pid : null;

    /// <returns>See <see cref="ProcessId"/>.</returns>
    public async Task<int> BootAsync(BootSettings boot, CancellationToken cancellation)
    {
        string empty = Directory.CreateDirectory(PathOf("empty")).FullName;
        Array.ForEach(["share.sh", "boot.sh", "enter.sh"], script => UnsyncedFile.WriteText(PathOf(script), ShellScript.Text(script)));
        File.Delete(_outer.LogFile);
        Group.Make(boot.MemoryBytes);
        UnsyncedFile.WriteText(PathOf("cgroups"), string.Join(' ', Group.Folders));

        // A user namespace may neither uncover what the host has mounted over, nor drop a flag such as nosuid, which a remount keeps.
        string bind = UserNamespace.IsEntered ? "--rbind" : "--bind";
        string[] unshare = boot.Network is null ? ["unshare", "--net"] : ["nsenter", "--net=" + boot.Network, "unshare"];
        using Process outer = _outer.Start(
        [
            .. unshare, "--mount", "--pid", "--uts", "--ipc", "--fork", "--kill-child", "--mount-proc", "--propagation", "private",
            "sh", PathOf("share.sh"), .. boot.Mounts.SelectMany(m => new[] { bind, m.Source, m.Target, m.IsReadOnly ? "ro" : "rw" }),
        ], start =>
        {
            start.WorkingDirectory = "/";
            start.Environment["NAME"] = boot.Name;
            start.Environment["ADDRESS"] = boot.Address;
            start.Environment["DISK"] = MountTable.RealPath(boot.Disk);
            start.Environment["PROGRAM"] = Path.GetDirectoryName(executable);
            start.Environment["IMAGES"] = boot.Images ?? empty;
            start.Environment["LABS"] = boot.Hidden;
            start.Environment["CGROUPS"] = Groups;
            start.Environment["OVERLAYS"] = boot.WritesOpt && Directory.Exists("/opt") ? "opt" : "";
            start.Environment["SHARES"] = boot.OwnRootShares is null ? null : OwnRoot.Shares(boot.OwnRootShares);
        });
        await UntilAsync(() => outer.HasExited || BootLog.EndsWith(LastLineOfBoot, StringComparison.Ordinal), "start", cancellation);
        if (outer.HasExited)
        {
            throw new ProblemException($"machine {boot.Name} did not start: {BootLog}", "a machine needs the right to make namespaces and "
                + $"mounts (in a container: --privileged), and {boot.Disk} on a file system other than overlayfs");
        }

        return outer.Id;
    }

    /// <summary>Runs a <c>kapell</c> command on the machine, and returns its exit code and output.</summary>
    /// <param name="variable">An environment variable as <c>NAME=VALUE</c>, which no command line shows.</param>
    public (int Code, string Said) Run(IEnumerable<string> arguments, string? variable = null) =>
        Tool.Try([.. Prefix, .. ShellScript.Command("with-secret.sh"), Program, .. arguments], variable + "\n");

    /// <summary>Kills all of the machine's processes, if any, and removes its cgroup.</summary>
    public async Task KillAsync(CancellationToken cancellation)
    {
        Check.That(hostRoot is null);
        if (ProcessId is { } outer)
        {
            // The parent of a killed init exits only after all the machine's processes have.
            int[] suspended = SuspendedBeside(outer);
            Signals.Send(Init ?? outer, Signals.Kill);
            Array.ForEach(suspended, pid => Signals.Send(pid, Signals.Continue));
            await UntilAsync(() => !Signals.IsAlive(outer), "stop", cancellation);
        }

        await ControlGroup.DeleteAsync(id, time, cancellation);
    }

    /// <summary>Kills one process, by the PID that it has on the machine.</summary>
    public void Kill(int pid) => Tool.Run([.. Prefix, "sh", "-c", $"kill -KILL {pid}"]);

    /// <summary>
    /// Lists the stopped processes in the machine's mount namespace. nsenter stops itself with its child, and then reaps it only after a
    /// SIGCONT. Until then the machine's init cannot exit.
    /// </summary>
    private static int[] SuspendedBeside(int outer)
    {
        static string? MountsOf(int pid) => new FileInfo($"/proc/{pid}/ns/mnt").LinkTarget;

        return MountsOf(outer) is not { } mounts ? [] : [.. Directory.GetDirectories("/proc")
            .Select(static path => int.TryParse(Path.GetFileName(path), out int pid) ? pid : 0)
            .Where(pid => pid > 0 && Signals.IsSuspended(pid) && MountsOf(pid) == mounts)];
    }

    private string PathOf(string file) => Path.Combine(folder, file);

    private async Task UntilAsync(Func<bool> isDone, string verb, CancellationToken cancellation)
    {
        long began = time.GetTimestamp();
        while (!isDone())
        {
            if (time.GetElapsedTime(began) > Patience)
            {
                throw new ProblemException($"the machine in {folder} did not {verb} in {Patience.TotalSeconds:0} s",
                    "the same command again");
            }

            await Task.Delay(Pause, time, cancellation);
        }
    }
}
