using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Compares the nodes' clocks with this machine's, by the times in their heartbeats.</summary>
internal sealed class NodeClocks(KubeClient client, TimeProvider time)
{
    private const string Namespace = "kube-node-lease";

    /// <summary>Longer than the ten seconds between a kubelet's lease renewals.</summary>
    private static readonly TimeSpan BeatsWithin = TimeSpan.FromSeconds(12);

    /// <summary>Longer than a silent node stays Ready.</summary>
    private static readonly TimeSpan AgeMax = TimeSpan.FromMinutes(1);

    /// <summary>Returns how far each Ready node's clock is ahead, for those whose clocks differ noticeably.</summary>
    public async Task<IReadOnlyDictionary<string, TimeSpan>> ReadSkewAsync(IReadOnlySet<string> ready, CancellationToken stopping)
    {
        Dictionary<string, DateTimeOffset> beats = await ReadBeatsAsync(ready, stopping);
        DateTimeOffset now = time.GetUtcNow();
        Dictionary<string, TimeSpan> skew = beats.Where(b => b.Value - now > BeatsWithin).ToDictionary(b => b.Key, b => b.Value - now);

        // An old heartbeat shows a slow clock only if the next one is as old. Otherwise the node has stopped, or was stalled.
        HashSet<string> suspects = [.. beats.Keys.Where(node => now - beats[node] > AgeMax)];
        long began = time.GetTimestamp();
        while (suspects.Count > 0 && time.GetElapsedTime(began) < BeatsWithin)
        {
            await time.DelayAsync(TimeSpan.FromMilliseconds(500), stopping);
            foreach ((string node, DateTimeOffset beat) in (await ReadBeatsAsync(suspects, stopping)).Where(b => b.Value != beats[b.Key]))
            {
                suspects.Remove(node);
                if (time.GetUtcNow() - beat > BeatsWithin)
                {
                    skew[node] = beat - time.GetUtcNow();
                }
            }
        }

        return skew;
    }

    private async Task<Dictionary<string, DateTimeOffset>> ReadBeatsAsync(IReadOnlySet<string> nodes, CancellationToken stopping)
    {
        Dictionary<string, DateTimeOffset> beats = [];
        foreach (KubeObject lease in (await client.ListAsync(Resources.Leases, Namespace, stopping)).Items)
        {
            if (nodes.Contains(lease.Name) && KubeTime.TryParse(lease.Spec.Text("renewTime"), out DateTimeOffset beat))
            {
                beats[lease.Name] = beat;
            }
        }

        return beats;
    }
}
