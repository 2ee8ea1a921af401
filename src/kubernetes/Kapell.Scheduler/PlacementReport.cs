using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Framework;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Scheduler;

/// <summary>Explains where a pod could be scheduled, by running the default plugins against every node. Read-only.</summary>
public static class PlacementReport
{
    /// <summary>Returns a verdict for every node: the feasible nodes by descending score, then the rejected ones.</summary>
    public static async Task<IReadOnlyList<NodeVerdict>> OfAsync(KubeClient client, KubeObject pod, TimeProvider time,
        CancellationToken cancellation)
    {
        InformerFactory informers = new(client, time, new Prng(1), NullLoggerFactory.Instance);
        SchedulerCache cache = new();
        PluginSources sources = new(client, informers, cache, time);
        await sources.DiscoverAsync(cancellation);
        PluginSet plugins = PluginSet.Of(ProfileSettings.Default(pod.Spec.Text("schedulerName")), sources);
        Informer nodes = informers.For(Resources.Nodes), pods = informers.For(Resources.Pods);
        using CancellationTokenSource reading = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task feeding = informers.RunAsync(reading.Token);
        try
        {
            await informers.WaitForSyncAsync(cancellation);
            foreach (KubeObject node in nodes.List())
            {
                cache.SetNode(node);
            }

            foreach (PodInfo other in pods.List().Where(p => p.Uid != pod.Uid).Select(static p => new PodInfo(p))
                .Where(static p => !p.IsTerminal && p.NodeName.Length > 0))
            {
                cache.SetPod(other);
            }

            return Examine(plugins, new PodInfo(pod), cache.Nodes);
        }
        finally
        {
            await reading.CancelAsync();
            await feeding.ContinueWith(static _ => { }, CancellationToken.None, TaskContinuationOptions.None, TaskScheduler.Default);
        }
    }

    private static IReadOnlyList<NodeVerdict> Examine(PluginSet plugins, PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        foreach (ICyclePlugin plugin in plugins.Filters.OfType<ICyclePlugin>().Union(plugins.Scores.OfType<ICyclePlugin>()))
        {
            plugin.Begin(pod, nodes);
        }

        List<NodeVerdict> verdicts = [];
        List<NodeInfo> fitting = [];
        foreach (NodeInfo node in nodes.Where(static n => n.Node is not null).OrderBy(static n => n.Name, StringComparer.Ordinal))
        {
            (IFilterPlugin? by, FilterResult result) = plugins.Filters.Select(f => ((IFilterPlugin?)f, f.Filter(pod, node)))
                .FirstOrDefault(static r => !r.Item2.IsFit);
            if (by is null)
            {
                fitting.Add(node);
            }
            else
            {
                verdicts.Add(new NodeVerdict(node.Name, by.Name, result.Reasons!, []));
            }
        }

        List<(string, long)>[] points = [.. fitting.Select(static _ => new List<(string, long)>())];
        foreach (IScorePlugin plugin in plugins.Scores)
        {
            if (!plugin.BeginScore(pod, fitting))
            {
                continue;
            }

            long[] scores = [.. fitting.Select(n => plugin.Score(pod, n))];
            plugin.Normalize(scores);
            for (int i = 0; i < scores.Length; i++)
            {
                points[i].Add((plugin.Name, scores[i] * plugin.Weight));
            }
        }

        return [.. fitting.Select((n, i) => new NodeVerdict(n.Name, "", [], points[i])).OrderByDescending(static v => v.Total),
            .. verdicts];
    }
}
