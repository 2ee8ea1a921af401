using System.Net.Sockets;
using Kapell.Autoscaler.Groups;
using Kapell.Autoscaler.ScaleDown;
using Kapell.Autoscaler.ScaleUp;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Election;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component.Metrics;
using Kapell.Component.Ports;
using Kapell.Scheduler;
using Microsoft.Extensions.Logging;

namespace Kapell.Autoscaler;

/// <summary><c>kapell cluster-autoscaler</c>, with upstream's flags.</summary>
public static class AutoscalerCommand
{
    /// <summary>Runs the autoscaler until <paramref name="stopping"/> is cancelled.</summary>
    /// <returns>The exit code: 0 after a normal stop, 1 if the leader lease was lost, 2 if it could not start.</returns>
    public static Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping) =>
        RunAsync(null, args, time, seed, logs, output, stopping);

    /// <param name="own">A provider in this process; null for that of <c>--cloud-config</c>.</param>
    internal static async Task<int> RunAsync(INodeProvider? own,
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        AutoscalerFlags flags = new();
        try
        {
            AutoscalerSettings settings = flags.Parse(args, hasProvider: own is not null);
            if (settings.Provider is null && own is null)
            {
                output.Write(flags.Help());
                return 0;
            }

            using KubeClient client = new(Kubeconfig.LoadRestConfig(flags.Kubeconfig.Value).WithUserAgent("cluster-autoscaler"), time,
                logs);
            using MeterText metrics = new();
            await using StatusServer? port = settings.Address is null ? null
                : await StatusServer.StartAsync(settings.Address, path => path switch
            {
                "/health-check" => (200, "text/plain; charset=utf-8", "OK"),
                "/metrics" => (200, MetricsText.ContentType, metrics.Write()),
                _ => null,
            }, stopping);
            using ExternalProvider? provider = settings.Provider is null ? null : new(settings.Provider);
            return await RunAsync(client, own ?? provider!, settings, flags, new Prng(seed), time, logs, output, stopping);
        }
        catch (Exception e) when (e is FlagException or KubeconfigException or IOException or SocketException)
        {
            output.WriteLine($"kapell cluster-autoscaler: {e.Message}\n  next: kapell cluster-autoscaler --help");
            return 2;
        }
    }

    private static async Task<int> RunAsync(
        KubeClient client, INodeProvider provider, AutoscalerSettings settings, AutoscalerFlags flags, Prng random, TimeProvider time,
        ILoggerFactory logs, TextWriter output,
        CancellationToken stopping)
    {
        ILogger log = logs.CreateLogger("Kapell.Autoscaler");
        EventRecorder events = new(client, "cluster-autoscaler", Environment.MachineName, time, log);
        async Task Lead(CancellationToken leading)
        {
            InformerFactory informers = new(client, time, random.Split(), logs);
            ClusterView view = new(informers);
            PlacementTrial trial = await PlacementTrial.CreateAsync(client, informers, time, leading);
            ScaleUpPlanner up = new(trial, new Expander(flags.Expander.Value, random.Split()), flags.NodesMax.Value);
            ScaleDownPlanner down = new(trial, settings.Rules, flags.BusyMax.Value)
            {
                Volumes = informers.For(Resources.PersistentVolumes).List,
            };
            await Supervisor.RunAsync([events.RunAsync, informers.RunAsync, async running =>
            {
                await informers.WaitForSyncAsync(running);
                await new ScalingLoop(settings.Options, provider, view, trial, up, down, settings.Watch, client, events, time, log)
                    .RunAsync(running);
            }], leading);
        }

        bool kept = true;
        if (flags.Elects.Value)
        {
            LeaderElectionOptions election = settings.Election with { Identity = $"{Environment.MachineName}_{random.NextUInt64():x16}" };
            kept = await new LeaderElector(client, election, time, random.Split(), logs.CreateLogger("Kapell.Client.Election")).RunAsync(
                Lead, stopping);
        }
        else
        {
            await Lead(stopping);
        }

        if (!kept)
        {
            output.WriteLine(
                "kapell cluster-autoscaler: the lease was lost to another or could not be renewed\n  next: is the API server reachable? "
                    + "Start it again");
        }

        return kept ? 0 : 1;
    }
}
