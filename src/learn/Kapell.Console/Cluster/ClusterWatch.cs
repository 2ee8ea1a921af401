using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.Diagnosis;
using Kapell.WebConsole.Live;

namespace Kapell.WebConsole.Cluster;

/// <summary>Watches nodes and pods, polls leases, and provides the page's live views of them.</summary>
internal sealed class ClusterWatch(KubeClient client, TimeProvider time)
{
    private const int NamedNodesMax = 24, NamedPodsMax = 300;
    private readonly Follower<NodeSummary> _nodes = new(client, Resources.Nodes, NodeSummary.Of, time);
    private readonly Follower<PodSummary> _pods = new(client, Resources.Pods, PodSummary.Of, time);
    private LiveAnswer? _pulse;

    public IReadOnlyList<ILiveView> Views =>
    [
        // Node names are a view separate from node states: with thousands of nodes they are large and rarely change.
        new LiveAnswer("names", TimeSpan.FromSeconds(2), time, WhenListed(Names)),
        new LiveAnswer("nodes", TimeSpan.FromSeconds(2), time, WhenListed(Nodes)),
        new LiveAnswer("placed", TimeSpan.FromSeconds(2), time, WhenListed(Placed)),
        new LiveAnswer("overview", TimeSpan.FromSeconds(2), time, WhenListed(Overview)),
        new LiveAnswer("leaders", TimeSpan.FromSeconds(2), time, LeadersAsync),
        new LiveAnswer("hosted", TimeSpan.FromSeconds(5), time, HostedAsync),
    ];

    /// <summary>One probe for all views.</summary>
    private LiveAnswer Pulse =>
        LazyInitializer.EnsureInitialized(ref _pulse, () => new("pulse", TimeSpan.FromSeconds(2), time, PulseAsync));

    public Task RunAsync(CancellationToken stopping) => Task.WhenAll(_nodes.RunAsync(stopping), _pods.RunAsync(stopping));

    /// <summary>
    /// Encodes one character per node: 0 to 9 for pod capacity used (ninths, rounded up), c cordoned, p pressure, x not ready.
    /// </summary>
    private byte[] Nodes()
    {
        Dictionary<string, int> pods = _pods.All.GroupBy(static p => p.Node).ToDictionary(static g => g.Key, static g => g.Count());
        IReadOnlyList<NodeSummary> nodes = _nodes.All;
        string cells = string.Concat(nodes.Select(n => n.State != ' ' ? n.State
            : (char)('0' + Math.Min(9, Math.Ceiling(pods.GetValueOrDefault(n.Name) * 9.0 / Math.Max(1, n.Capacity))))));
        return JsonSerializer.SerializeToUtf8Bytes(cells, ClusterJson.Default.String);
    }

    private byte[] Names()
    {
        return JsonSerializer.SerializeToUtf8Bytes([.. _nodes.All.Select(static n => n.Name)], ClusterJson.Default.IReadOnlyListString);
    }

    private byte[] Overview()
    {
        IReadOnlyList<PodSummary> pods = _pods.All;
        IReadOnlyList<NodeSummary> nodes = _nodes.All;
        OverviewView view = new(nodes.Count, nodes.Count(static n => n.State != 'x'),
            pods.GroupBy(static p => p.Phase).ToDictionary(static g => g.Key, static g => g.Count()));
        return JsonSerializer.SerializeToUtf8Bytes(view, ClusterJson.Default.OverviewView);
    }

    /// <summary>The nodes of a small cluster with their pods, and the pods without a node under an empty name. Else no rows.</summary>
    private byte[] Placed()
    {
        (IReadOnlyList<NodeSummary> nodes, IReadOnlyList<PodSummary> pods) = (_nodes.All, _pods.All);
        PlacedView[] rows = nodes.Count > NamedNodesMax || pods.Count > NamedPodsMax ? []
            : [.. nodes.Append(new NodeSummary("", ' ', 0))
                .Select(n => new PlacedView(n.Name, $"{n.State}".Trim(), [.. pods.Where(p => p.Node == n.Name)]))
                .Where(static row => row.Node.Length > 0 || row.Pods.Count > 0)];
        return JsonSerializer.SerializeToUtf8Bytes(rows, ClusterJson.Default.IReadOnlyListPlacedView);
    }

    private async ValueTask<byte[]> LeadersAsync(CancellationToken cancellation)
    {
        KubeList leases = await Freshness.AskAsync(token => client.ListAsync(Resources.Leases, "kube-system", token), time, cancellation);
        LeaderView[] leaders =
        [
            .. leases.Items.Select(static l => new LeaderView(l.Name, l.Spec.Text("holderIdentity"), l.Spec.Time("acquireTime"),
                l.Spec.Time("renewTime"), l.Spec.Long("leaseDurationSeconds"), l.Spec.Long("leaseTransitions"))),
        ];
        return JsonSerializer.SerializeToUtf8Bytes(leaders, ClusterJson.Default.IReadOnlyListLeaderView);
    }

    private async ValueTask<byte[]> HostedAsync(CancellationToken cancellation)
    {
        HostedSummary[] clusters = await Freshness.AskAsync<HostedSummary[]>(async token =>
        {
            try
            {
                return [.. (await client.ListAsync(HostedSummary.Resource, "", token)).Items.Select(HostedSummary.Of)];
            }
            catch (StatusException e) when (e.Code is 403 or 404)
            {
                return []; // Hosting is not installed, or not for this user: the page has no such section.
            }
        }, time, cancellation);
        return JsonSerializer.SerializeToUtf8Bytes(clusters, ClusterJson.Default.IReadOnlyListHostedSummary);
    }

    /// <summary>Reads through to the store, because the watches of a frozen cluster are as silent as those of an idle one.</summary>
    private async ValueTask<byte[]> PulseAsync(CancellationToken cancellation)
    {
        await Freshness.AskAsync(token => client.ListPageAsync(Resources.Nodes, "", new ListOptions { Limit = 1 }, token), time,
            cancellation);
        return [];
    }

    private Func<CancellationToken, ValueTask<byte[]>> WhenListed(Func<byte[]> view) => async cancellation =>
    {
        await Pulse.ReadAsync(cancellation);
        await Task.WhenAll(_nodes.Tried, _pods.Tried).WaitAsync(cancellation);
        return (_nodes.Trouble ?? _pods.Trouble) is { } trouble ? throw new RefusedException(trouble, "kapell status") : view();
    };
}
