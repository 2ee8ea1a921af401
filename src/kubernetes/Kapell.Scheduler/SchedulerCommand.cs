using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Election;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component.Ports;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Extenders;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Queue;
using Microsoft.Extensions.Logging;

namespace Kapell.Scheduler;

/// <summary><c>kapell scheduler</c>, with kube-scheduler's flags.</summary>
public static class SchedulerCommand
{
    /// <summary>Runs the scheduler until <paramref name="stopping"/> is cancelled.</summary>
    /// <returns>The exit code: 0 after a normal stop, 1 if the leader lease was lost, 2 for invalid flags or configuration.</returns>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        SchedulerFlags flags = new();
        try
        {
            SchedulerSettings settings = flags.Parse(args);
            if (flags.Common.Answer is { } answer)
            {
                output.Write(answer);
                return 0;
            }

            if (flags.Written.IsWanted)
            {
                flags.Written.Write(flags.Describe(settings));
                return 0;
            }

            flags.Common.Start(logs);
            RestConfig server = flags.Connection.Load(settings.Kubeconfig)
                .WithUserAgent($"kube-scheduler/{KubernetesVersion.Plain} (linux/amd64) kapell");
            using KubeClient client = new(server with { Qps = Math.Max(0, settings.Qps), Burst = settings.Burst }, time, logs);
            ComponentPages pages = new("kube-scheduler", flags.Set, flags.Common.Version, SecurePort.Paths, time)
            {
                Configuration = ("componentconfig", SchedulerDocument.WithoutKeys(flags.Describe(settings))),
            };
            return await RunAsync(client, settings, flags.Port.Options(pages), new Prng(seed), time, logs, output, stopping);
        }
        catch (SettingsException e)
        {
            output.WriteLine($"kapell scheduler: --config: {e.Message}\n  next: {e.Next}");
            return 2;
        }
        catch (Exception e) when (e is FlagException or KubeconfigException)
        {
            output.WriteLine($"kapell scheduler: {e.Message}\n  next: kapell scheduler --help");
            return 2;
        }
    }

    internal static async Task<int> RunAsync(
        KubeClient client, SchedulerSettings settings, SecurePortOptions? portOptions, Prng random, TimeProvider time, ILoggerFactory logs,
        TextWriter output, CancellationToken stopping)
    {
        ILogger log = logs.CreateLogger("Kapell.Scheduler");
        LeaderElector? elector = null;
        await using SecurePort? port = await SecurePort.StartAsync(portOptions, client, () => elector?.Trouble, time, log, stopping);
        string host = Environment.MachineName;
        LeaderElectionOptions election = settings.Election.Identity.Length > 0 ? settings.Election
            : settings.Election with { Identity = $"{host}_{random.NextUInt64():x16}" };
        Dictionary<string, EventRecorder> events = settings.Profiles.ToDictionary(static p => p.SchedulerName,
            p => new EventRecorder(client, p.SchedulerName, host, time, log));
        Prng lots = random.Split();
        Prng jitter = random.Split();
        async Task Lead(CancellationToken leading)
        {
            InformerFactory informers = new(client, time, jitter, logs);
            PluginSources sources = new(client, informers, new SchedulerCache(), time)
            {
                OwnedByOthers = [.. settings.Extenders.SelectMany(static e => e.OwnResources)],
            };
            await sources.DiscoverAsync(leading);
            await sources.PodGroups.ProbeAsync(leading);
            Promises promises = new();
            Dictionary<string, PodProfile> profiles = settings.Profiles.ToDictionary(static p => p.SchedulerName,
                p => Profile(p, sources, promises, lots.Split(), events[p.SchedulerName]));
            using ExtenderSet extenders = new(
                [.. settings.Extenders.Select(e => new Extender(e, KubeClient.OpenTransport(e.Server), time))],
                why => Log.ExtenderIgnored(log, why));
            SchedulingQueue queue = new(settings.BackoffInitial, settings.BackoffMax) { UnschedulableMax = settings.UnschedulableMax };
            using SchedulerLoop loop = new(sources, profiles, promises, queue, extenders, log);
            IEnumerable<Func<CancellationToken, Task>> recorders =
                events.Values.Select(static e => new Func<CancellationToken, Task>(e.RunAsync));
            await Supervisor.RunAsync([.. recorders, loop.RunAsync], leading);
        }

        bool kept = true;
        if (settings.Elects)
        {
            elector = new LeaderElector(client, election, time, random.Split(), logs.CreateLogger("Kapell.Client.Election"));
            kept = await elector.RunAsync(Lead, stopping);
        }
        else
        {
            await Lead(stopping);
        }

        if (!kept)
        {
            output.WriteLine(
                $"kapell scheduler: the lease {election.Namespace}/{election.Name} was lost to another or could not be renewed\n" +
                "  next: is the API server reachable? Start the scheduler again");
        }

        return kept ? 0 : 1;
    }

    private static PodProfile Profile(ProfileSettings settings, PluginSources sources, Promises promises, Prng lots, EventRecorder events)
    {
        PluginSet plugins = PluginSet.Of(settings, sources);
        SchedulingAlgorithm algorithm = new(plugins.Filters, plugins.Scores, lots) { Promises = promises,
            Percentage = settings.Percentage };
        return new PodProfile(
            algorithm, plugins.Reserves, settings.Plugins.Has("preEnqueue", "SchedulingGates"),
            settings.Plugins.Has("postFilter", "DefaultPreemption") ? settings.Arguments.Preemption : null, events)
        {
            KeepsGangs = settings.Plugins.Has("permit", "GangScheduling"),
            GangPreemption = settings.Plugins.Has("podGroupPostFilter", "DefaultPreemption") ? settings.Arguments.Preemption : null,
        };
    }
}
