using System.Diagnostics;
using System.Globalization;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Base;
using Kapell.Lab.Processes;
using Kapell.Storage;

namespace Kapell.Lab.Machines;

/// <summary>
/// A lab machine without a keeper. It outlives the process that boots it, its disk is a folder that outlives the machine, and its caller
/// connects its network. All its mounts and interfaces end with it.
/// </summary>
/// <param name="folder">The folder for the machine's scripts, log and PID file.</param>
/// <param name="id">Names the machine's cgroup. It must be unique on the host, and no valid name of a lab.</param>
[SupportedOSPlatform("linux")]
internal sealed class DetachedMachine(string folder, string id, string executable, TimeProvider time)
{
    /// <summary>The path of the disk inside a machine.</summary>
    public const string DiskInside = "/run/lab/disk";
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2), Pause = TimeSpan.FromMilliseconds(20);
    private readonly ControlGroup _group = new(ControlGroup.NameOf(id));

    /// <summary>The id of a process in the machine's mount and network namespaces; null if the machine is off.</summary>
    /// <remarks>The command line proves the process: a start time would seem to change when a laptop sleeps.</remarks>
    public int? ProcessId => int.TryParse(Read(PathOf("pid")), CultureInfo.InvariantCulture, out int pid)
        && Read($"{HostRoot}/proc/{pid}/cmdline").Split('\0').Contains(PathOf("share.sh")) ? pid : null;

    /// <summary>For a machine inside another, that one's <see cref="Root"/>. Such a machine can only be looked at.</summary>
    public string HostRoot { get; init; } = "";

    /// <summary>The machine's root folder as this process reaches it; null if the machine is off.</summary>
    public string? Root => ProcessId is { } process ? $"{HostRoot}/proc/{process}/root" : null;

    /// <summary>The words before a command that run it on the machine.</summary>
    public string[] Prefix => ["env", "CGROUPS=" + Groups, "sh", PathOf("enter.sh"), Init()];

    /// <summary>The path of the executable inside the machine.</summary>
    public string Program => $"{BootScript.Programs}/{Path.GetFileName(executable)}";

    // A user's cgroup is in the scope of the command that has booted the machine. Earlier releases wrote no file.
    private string Groups => File.Exists(PathOf("cgroups")) ? Read(PathOf("cgroups")) : string.Join(' ', _group.Folders);

    /// <param name="shares">Folders or files of the host, each with the existing path on the disk where it is mounted.</param>
    /// <param name="hidden">A folder of the host that the machine must not see.</param>
    /// <param name="ofOwnRoot">See <see cref="OwnRoot.Shares"/>; null for a machine on the host's root.</param>
    /// <returns>See <see cref="ProcessId"/>.</returns>
    public async Task<int> BootAsync(string name, string address, string disk,
        IEnumerable<(string Source, string Target, bool IsReadOnly)> shares, string hidden,
        IEnumerable<(string Source, string Target)>? ofOwnRoot, CancellationToken cancellation)
    {
        StringBuilder script = new("set -e\nmount --bind \"$DISK\" \"$DISK\"\n");
        foreach ((string source, string target, bool isReadOnly) in shares)
        {
            // A user namespace may neither uncover what the host has mounted over, nor drop a flag such as nosuid, which a remount keeps.
            script.Append($"mount --{(UserNamespace.IsEntered ? "rbind" : "bind")} {ShellText.Quote(source)} {ShellText.Quote(target)}\n");
            script.Append(isReadOnly ? $"mount -o remount,bind,ro {ShellText.Quote(target)}\n" : "");
        }

        UnsyncedFile.WriteText(PathOf("share.sh"), $"{script}exec sh {ShellText.Quote(PathOf("boot.sh"))}\n");
        UnsyncedFile.WriteText(PathOf("boot.sh"), BootScript.Boot);
        UnsyncedFile.WriteText(PathOf("enter.sh"), BootScript.Enter);
        File.Delete(PathOf("boot.log"));
        _group.Make(memoryBytes: 0);
        UnsyncedFile.WriteText(PathOf("cgroups"), string.Join(' ', _group.Folders));

        // The shell records its own id, so no machine runs unrecorded if this process is killed.
        ProcessStartInfo start = new("/bin/sh",
        [
            "-c", "echo $$ >\"$0/pid\" && exec setsid \"$@\" >\"$0/boot.log\" 2>&1 </dev/null", folder, "unshare", "--net", "--mount",
            "--pid", "--uts", "--ipc", "--fork", "--kill-child", "--mount-proc", "--propagation", "private", "sh", PathOf("share.sh"),
        ])
        {
            WorkingDirectory = "/",
            Environment =
            {
                ["NAME"] = name,
                ["ADDRESS"] = address,
                ["DISK"] = MountTable.RealPath(disk),
                ["PROGRAM"] = Path.GetDirectoryName(executable),
                ["IMAGES"] = Directory.CreateDirectory(PathOf("empty")).FullName,
                ["LABS"] = hidden,
                ["CGROUPS"] = Groups,
                ["OVERLAYS"] = Directory.Exists("/opt") ? "opt" : "", // for the plugins of another CNI
                ["SHARES"] = ofOwnRoot is null ? null : OwnRoot.Shares(ofOwnRoot),
            },
        };
        using Process outer = ChildProcess.Start(start);
        await UntilAsync(() => outer.HasExited || Read(PathOf("boot.log")).EndsWith(BootScript.Ready, StringComparison.Ordinal), "start",
            cancellation);
        if (outer.HasExited)
        {
            throw new LabException($"machine {name} did not start: {Read(PathOf("boot.log"))}",
                $"a machine needs the right to make namespaces and mounts, and {folder} on a file system other than overlayfs");
        }

        return outer.Id;
    }

    /// <summary>Runs a <c>kapell</c> command on the machine, and returns its exit code and output.</summary>
    /// <param name="secret">An environment variable as <c>NAME=VALUE</c>, which no command line shows.</param>
    public (int Code, string Said) Kapell(IEnumerable<string> arguments, string secret = "") => Tool.Try(
    [
        .. Prefix, "sh", "-c", "read -r secret; [ -z \"$secret\" ] || export \"$secret\"; exec \"$0\" \"$@\"", Program, .. arguments,
    ], secret + "\n");

    /// <summary>Kills all of the machine's processes, if any, and removes its cgroup.</summary>
    public async Task KillAsync(CancellationToken cancellation)
    {
        if (ProcessId is { } outer)
        {
            // The parent of a killed init exits only after all the machine's processes have.
            Tool.Try(["sh", "-c", "kill -9 $0", Init() is { Length: > 0 } init ? init : $"{outer}"]);
            await UntilAsync(() => ProcessId is null, "stop", cancellation);
        }

        await ControlGroup.DeleteLabAsync(id, time, cancellation);
    }

    private static string Read(string file)
    {
        try
        {
            return File.ReadAllText(file).Trim();
        }
        catch (IOException)
        {
            return ""; // the machine has not started, or has ended
        }
    }

    private string Init() => ProcessId is { } outer ? Read($"/proc/{outer}/task/{outer}/children").Split(' ')[0] : "";

    private string PathOf(string file) => Path.Combine(folder, file);

    private async Task UntilAsync(Func<bool> isDone, string verb, CancellationToken cancellation)
    {
        long began = time.GetTimestamp();
        while (!isDone())
        {
            if (time.GetElapsedTime(began) > Patience)
            {
                throw new LabException($"the machine in {folder} did not {verb} in {Patience.TotalSeconds:0} s", "the same command again");
            }

            await Task.Delay(Pause, time, cancellation);
        }
    }
}
