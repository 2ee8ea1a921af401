using System.Diagnostics;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Storage;
using Kapell.Transport.Traffic;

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

    private static readonly TimeSpan StopMax = TimeSpan.FromSeconds(5);
    private static readonly string Script = ShellScript.Text("traffic-keeper.sh").Replace("@READY_FIELD@", TrafficProcesses.ReadyField)
        .Replace("@UNKNOWN@", TrafficProcesses.Unknown).Replace("@START_FAILED@", $"{TrafficCommand.StartFailed}");

    /// <summary>The server's variables that the process gets. Others may hold a bucket's keys, or the recovery phrase.</summary>
    private static readonly string[] Passed = ["PATH", "LD_LIBRARY_PATH", "DOTNET_ROOT", "DOTNET_ROLL_FORWARD", "SSL_CERT_", "OPENSSL_"];

    public TrafficFolder Folder { get; } = TrafficFolder.Of(layout, part);

    public Daemon Daemon { get; } = new NodeDaemons(layout).Traffic(part);

    /// <inheritdoc cref="ProgramTrial.IsUnderWay"/>
    public bool IsOnTrial => ProgramTrial.IsUnderWay(layout);

    /// <summary>Ends a cluster's traffic processes, and forgets their tables.</summary>
    public static Task StopAllAsync(ClusterLayout layout, TimeProvider time, CancellationToken cancellation) => Task.WhenAll(
        new TrafficKeeper(layout, TrafficFolder.Ingress, time).StopAsync(cancellation),
        new TrafficKeeper(layout, TrafficFolder.Router, time).StopAsync(cancellation));

    /// <returns>The shell, which leads a process group.</returns>
    public Task<Process> StartAsync(IReadOnlyList<string> flags, long memoryBytes, string identity)
    {
        TrafficAccount.KeepOutOf(layout.DataDir);
        UnsyncedFile.Replace(Folder.Keeper, Encoding.UTF8.GetBytes(Script));

        // A program on trial has another path once it is installed.
        string program = File.Exists(Environment.ProcessPath) ? Environment.ProcessPath : ProgramTrial.Installed;
        string[] assembly = Path.GetFileName(program) == "dotnet" ? [Environment.GetCommandLineArgs()[0]] : [];
        string[] command = ["/bin/sh", Folder.Keeper, program, ProgramTrial.Installed, Folder.Table, layout.ReadyFile,
            .. assembly, "traffic", part, "--folder=" + Folder.Root, .. flags];
        return TrafficAccount.StartWithoutNewPrivilegesAsync(() => Daemon.Start(command, start => Prepare(start, memoryBytes, identity)));
    }

    public async Task StopAsync(CancellationToken cancellation)
    {
        if (!Directory.Exists(Folder.Root))
        {
            return;
        }

        File.Delete(Folder.Table); // first, so that no shell starts a process again
        await Daemon.StopAsync(StopMax, time, cancellation);
        FolderTree.Delete(Folder.Root);
    }

    /// <summary>Kills all shells and processes, and waits briefly for their end.</summary>
    public Task KillAsync(CancellationToken cancellation) => Daemon.EndAsync(Signals.Kill, StopMax, time, cancellation);

    private static bool IsPassed(string variable) => Passed.Any(prefix => variable.StartsWith(prefix, StringComparison.Ordinal));

    private static void Prepare(ProcessStartInfo start, long memoryBytes, string identity)
    {
        start.WorkingDirectory = "/";
        foreach (string name in start.Environment.Keys.Where(static name => !IsPassed(name)).ToArray())
        {
            start.Environment.Remove(name);
        }

        start.Environment[IdentityVariable] = identity;
        start.Environment["HOME"] = "/nonexistent";
        start.Environment["DOTNET_GCHeapHardLimit"] = $"{memoryBytes:x}";
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        start.Environment["DOTNET_SYSTEM_NET_HTTP_SOCKETSHTTPHANDLER_FLOWCONTROL_MAXSTREAMWINDOWSIZE"] = $"{Transfer.WindowBytes}";
    }
}
