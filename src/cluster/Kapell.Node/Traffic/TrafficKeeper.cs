using System.Diagnostics;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Traffic;

/// <summary>
/// Runs a traffic process under a shell, which starts it again after a crash, also while no server runs. A process without a server prints
/// a line now and then. The shell then ends it if the cluster is gone, or if a release without traffic processes is back.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class TrafficKeeper(ClusterLayout layout, string part, TimeProvider time)
{
    /// <summary>The variable that a process repeats in its identity.</summary>
    public const string IdentityVariable = "KAPELL_TRAFFIC_IDENTITY";

    private const long LogBytesMax = 8 << 20;
    private static readonly TimeSpan StopMax = TimeSpan.FromSeconds(5), LookEvery = TimeSpan.FromMilliseconds(25);
    private static readonly string Script = $$"""
        first=$1 again=$2 table=$3 ready=$4; shift 4
        ulimit -n "$(ulimit -Hn)"
        exec 9<"$first"
        wanted() {
          [ -e "$table" ] && [ -d "${ready%/*}" ] || return 1
          grep -qs '"{{TrafficProcesses.ReadyField}}":' "$ready"; [ $? != 1 ] || return 1
          [ "$again" -ef /proc/self/fd/9 ] || ! "$again" traffic --help 2>&1 </dev/null | grep -q '{{TrafficProcesses.Unknown}}'
        }
        {
          "$first" "$@" --replace
          case $? in 0|{{TrafficCommand.StartFailed}}|126|127) exit;; esac
          while wanted; do "$again" "$@" && exit; sleep 0.2; done
        } | while read -r _; do wanted || kill 0; done

        """;

    /// <summary>The server's variables that the process gets. Others may hold a bucket's keys, or the recovery phrase.</summary>
    private static readonly string[] Passed = ["PATH", "LD_LIBRARY_PATH", "DOTNET_ROOT", "DOTNET_ROLL_FORWARD", "SSL_CERT_", "OPENSSL_"];

    public TrafficFolder Folder { get; } = TrafficFolder.Of(layout, part);

    public string LogFile => Path.Combine(layout.Logs, part + "-traffic.log");

    /// <summary>True while an upgrade may still fall back to the former program.</summary>
    public bool IsOnTrial => Environment.ProcessPath != ProgramTrial.Installed && !File.Exists(layout.ReadyFile);

    private string FolderFlag => "--folder=" + Folder.Root;

    /// <summary>Ends a cluster's traffic processes, and forgets their tables.</summary>
    public static Task StopAllAsync(ClusterLayout layout, TimeProvider time, CancellationToken cancellation) => Task.WhenAll(
        new TrafficKeeper(layout, TrafficFolder.Ingress, time).StopAsync(cancellation),
        new TrafficKeeper(layout, TrafficFolder.Router, time).StopAsync(cancellation));

    /// <returns>The shell, which leads a process group.</returns>
    public Task<Process> StartAsync(IReadOnlyList<string> flags, long memoryBytes, string identity)
    {
        TrafficAccount.KeepOutOf(layout.DataDir);
        UnsyncedFile.Replace(Folder.Keeper, Encoding.UTF8.GetBytes(Script));
        if (new FileInfo(LogFile) is { Exists: true, Length: > LogBytesMax })
        {
            UnsyncedFile.Rename(LogFile, LogFile + ".1");
        }

        // A program on trial has another path once it is installed. A full disk may have no room for the log.
        string program = File.Exists(Environment.ProcessPath) ? Environment.ProcessPath : ProgramTrial.Installed;
        string[] assembly = Path.GetFileName(program) == "dotnet" ? [Environment.GetCommandLineArgs()[0]] : [];
        ProcessStartInfo start = new("/bin/sh",
        [
            "-c", "log=$0; true >>\"$log\" || log=/dev/null; exec setsid /bin/sh \"$@\" </dev/null >>\"$log\" 2>&1", LogFile,
            Folder.Keeper, program, ProgramTrial.Installed, Folder.Table, layout.ReadyFile,
            .. assembly, "traffic", part, FolderFlag, .. flags,
        ])
        {
            WorkingDirectory = "/",
        };
        foreach (string name in start.Environment.Keys.Where(static name => !IsPassed(name)).ToArray())
        {
            start.Environment.Remove(name);
        }

        start.Environment[IdentityVariable] = identity;
        start.Environment["HOME"] = "/nonexistent";
        start.Environment["DOTNET_GCHeapHardLimit"] = $"{memoryBytes:x}";
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        start.Environment["DOTNET_SYSTEM_NET_HTTP_SOCKETSHTTPHANDLER_FLOWCONTROL_MAXSTREAMWINDOWSIZE"] = $"{128 << 10}"; // else 16 MiB each
        return TrafficAccount.StartWithoutNewPrivilegesAsync(start);
    }

    /// <summary>Lists the shells and processes, also those that drain.</summary>
    public int[] FindRunning() => [.. Directory.GetDirectories("/proc").Select(Path.GetFileName)
        .Select(static name => int.TryParse(name, out int pid) ? pid : 0).Where(pid => pid > 0 && IsOurs(pid))];

    public async Task StopAsync(CancellationToken cancellation)
    {
        if (!Directory.Exists(Folder.Root))
        {
            return;
        }

        File.Delete(Folder.Table); // first, so that no shell starts a process again
        await EndAsync(Signals.Terminate, cancellation);
        await EndAsync(Signals.Kill, cancellation);
        FolderTree.Delete(Folder.Root);
    }

    /// <summary>Signals all shells and processes, and waits briefly for their end.</summary>
    public async Task EndAsync(int signal, CancellationToken cancellation)
    {
        int[] running = FindRunning();
        Array.ForEach(running, pid => Signals.Send(pid, signal));
        for (long began = time.GetTimestamp(); running.Any(Signals.IsAlive) && time.GetElapsedTime(began) < StopMax;)
        {
            await time.DelayAsync(LookEvery, cancellation);
        }
    }

    private static bool IsPassed(string variable) => Passed.Any(prefix => variable.StartsWith(prefix, StringComparison.Ordinal));

    private bool IsOurs(int pid)
    {
        try
        {
            return File.ReadAllText($"/proc/{pid}/cmdline").Contains($"\0traffic\0{part}\0{FolderFlag}\0", StringComparison.Ordinal)
                && ClusterMark.IsOf(layout, pid);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
