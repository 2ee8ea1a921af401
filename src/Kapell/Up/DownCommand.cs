using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.Lifecycle;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Node.Status;
using Kapell.Node.Traffic;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary><c>kapell down</c>: stops the cluster of a data folder, its containers included; the data stays.</summary>
internal static class DownCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        FlagSet flags = new("kapell down",
            "Stops the cluster of a data folder and its containers. The data stays: kapell up brings everything back.");
        ClusterFlags dataDir = new(flags, "The cluster's folder.");
        FlagValue<bool> keep = flags.Bool("keep-containers", false,
            "Leave the containers and the ingress running; the next kapell up takes them over.");
        FlagValue<bool> now = flags.Bool("now", false, "Kill the containers at once, without preStop hooks and grace periods.");
        FlagValue<TimeSpan> grace = flags.Duration("grace-max", TimeSpan.Zero, "The longest grace period of a pod; 0 gives each its own.");
        FlagValue<bool> force = flags.Bool("force", false, "Stop this server even if the store loses its quorum.");
        FlagValue<TimeSpan> timeout = flags.Duration("timeout", TimeSpan.FromSeconds(60),
            "How long the components may take to stop before they are killed.");
        flags.Examples.Add("kapell down --data-dir /tmp/one");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (now.Value && keep.Value)
        {
            throw new FlagException("--now kills the containers and --keep-containers leaves them running: choose one");
        }

        ClusterLayout layout = dataDir.Layout();
        if (!Directory.Exists(layout.DataDir))
        {
            throw new UpException($"{layout.DataDir} holds no cluster", "name its folder with --data-dir");
        }

        await NodeChoice.RefuseForeignAsync(layout);
        ClusterFlags.Announce(layout);
        int? holder = InstanceLock.Holder(layout);
        if (holder is > 0 && !force.Value && await WhyNotAsync(layout, time) is { } why)
        {
            throw new UpException(why,
                $"stop the other servers last, or all: kapell down --force --data-dir {ShellText.Quote(layout.DataDir)}");
        }

        if (holder is > 0)
        {
            await ServerProcess.StopAsync(holder.Value, layout, timeout.Value, time, output);
        }
        else if (!layout.IsInNode)
        {
            output.WriteLine($"no kapell runs on {layout.DataDir}");
        }

        if (Platform.IsLinux && !keep.Value && layout.IsIsolated)
        {
            await new IsolatedNode(layout, time).StopAsync([now.Value ? "--now" : $"--grace-max={GoDuration.Format(grace.Value)}"], output);
        }
        else if (Platform.IsLinux && !keep.Value && !NodeChoice.HasSimulatedNode(layout)
            && (Environment.IsPrivilegedProcess || FolderNames.Find(layout.DataDir, "containerd").Length > 0))
        {
            await StopContainersAsync(layout, now.Value ? null : grace.Value, time, output);
        }

        return 0;
    }

    /// <summary>Stops the containers of a cluster that is not isolated, and whose server has ended.</summary>
    /// <param name="graceMax">Zero gives each pod its own grace period, and null gives none.</param>
    [SupportedOSPlatform("linux")]
    public static async Task StopContainersAsync(ClusterLayout layout, TimeSpan? graceMax, TimeProvider time, TextWriter output)
    {
        NodePath.RefuseIfMovedWhileRunning(layout);
        layout = NodeCleaner.AsStarted(layout);
        if (graceMax is { } grace)
        {
            await NodeCleaner.TerminatePodsAsync(layout, grace > TimeSpan.Zero ? grace : TimeSpan.MaxValue, time, output,
                CancellationToken.None); // while DNS still answers
        }

        int stopped = 0;
        if (NamedCluster.In(layout) is { } named)
        {
            stopped = Worker.Of(named).Sum(worker => PodsOf(worker, time));
            await new Teardown(named, time, output).StopWorkersAsync(graceMax, CancellationToken.None);
        }

        new DnsStandby(layout).Stop();
        await TrafficKeeper.StopAllAsync(layout, time, CancellationToken.None);
        stopped += await NodeCleaner.StopContainersAsync(layout, time, output, CancellationToken.None);
        output.WriteLine($"{CountedNoun.Of(stopped, "pod")} stopped");
    }

    /// <summary>True if this machine runs pods of a cluster that is not isolated.</summary>
    [SupportedOSPlatform("linux")]
    public static bool HasPods(ClusterLayout layout, TimeProvider time) => NodePath.HasPods(layout)
        || (Environment.IsPrivilegedProcess && NodeCleaner.HasPods(layout))
        || (NamedCluster.In(layout) is { } named && Worker.Of(named).Any(worker => PodsOf(worker, time) > 0));

    /// <summary>Counts the sockets of a worker's containerd shims, one for each pod. That needs no answer from its runtime.</summary>
    private static int PodsOf(Worker worker, TimeProvider time)
    {
        string? sockets = Platform.IsLinux && worker.Machine(time).Root is { } root ? root + "/run/containerd/s" : null;
        return Directory.Exists(sockets) ? Directory.GetFiles(sockets).Length : 0;
    }

    /// <summary>
    /// Returns a refusal if stopping this server would lose the etcd quorum. Signals and service managers bypass this check.
    /// </summary>
    private static async Task<string?> WhyNotAsync(ClusterLayout layout, TimeProvider time)
    {
        if (ReadyState.Read(layout.ReadyFile) is not { Server: null } ready)
        {
            return null; // a worker node, or a server that has not come up
        }

        Facts facts = await RunningServer.Runner(layout, ready, time, static _ => { }).ObserveAsync(new ClusterStatus(withApi: false),
            default);
        return ServerReport.Of(facts).WhyNotStop(facts.Name);
    }
}
