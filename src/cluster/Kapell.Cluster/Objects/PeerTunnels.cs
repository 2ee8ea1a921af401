using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>A worker's check that it reaches the other workers' pods. No server notices if two workers lose only each other.</summary>
internal sealed class PeerTunnels(string own, TunnelCheck check, TimeProvider time)
{
    public static readonly TimeSpan Every = TimeSpan.FromSeconds(30);

    /// <summary>A node that has died is still Ready for up to 50 s.</summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(90);
    private static readonly ListOptions Workers =
        new() { LabelSelector = "!kapell.io/simulated,!node-role.kubernetes.io/control-plane", Limit = 100 };

    private Dictionary<string, long> _silentSince = [];

    /// <exception cref="UpException">The pods of a Ready worker have been silent for long.</exception>
    public async Task CheckAsync(KubeClient client, CancellationToken stopping)
    {
        string[] silent;
        try
        {
            KubeObject[] peers = [.. (await client.ListPageAsync(Resources.Nodes, "", Workers, stopping)).Items
                .Where(node => node.Name != own && node.IsReady())];
            bool[] areSilent = await Task.WhenAll(peers.Select(peer => IsSilentAsync(client, peer, stopping)));
            silent = [.. peers.Where((_, i) => areSilent[i]).Select(static peer => peer.Name)];
        }
        catch (Exception e) when (e is StatusException || Polling.IsTransient(e, stopping))
        {
            silent = []; // Status finds by itself that the cluster does not answer.
        }

        _silentSince = silent.ToDictionary(static name => name, name => _silentSince.GetValueOrDefault(name, time.GetTimestamp()));
        if (Array.FindAll(silent, name => time.GetElapsedTime(_silentSince[name]) >= SilenceMax) is [_, ..] lost)
        {
            throw new UpException(VisibleText.Line($"the pods of {string.Join(", ", lost)} cannot be reached from {own}"),
                "mend the route between these machines, and open UDP port 8472; kapell status on each names its own firewall's rules");
        }
    }

    private async Task<bool> IsSilentAsync(KubeClient client, KubeObject peer, CancellationToken stopping)
    {
        if (!await check.IsSilentAsync(peer, pods: []))
        {
            return false;
        }

        ListOptions ofPeer = new() { FieldSelector = $"spec.nodeName={peer.Name}" };
        KubeObject[] pods = [.. (await client.ListAsync(Resources.Pods, "", ofPeer, stopping)).Items.Where(TunnelCheck.IsBehindTunnel)];
        return pods.Length > 0 && await check.IsSilentAsync(peer, pods);
    }
}
