using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.Diagnosis;
using Kapell.WebConsole.Live;

namespace Kapell.WebConsole.Cluster;

/// <summary>Watches nodes and pods, polls leases, and provides the page's live views of them.</summary>
internal sealed class ClusterWatch(KubeClient client, TimeProvider time)
{
    private readonly Follower<NodeSummary> _nodes = new(client, Resources.Nodes, NodeSummary.Of, time);
    private readonly Follower<PodSummary> _pods = new(client, Resources.Pods, PodSummary.Of, time);

    public IReadOnlyList<ILiveView> Views =>
    [
        // Node names are a view separate from node states: with thousands of nodes they are large and rarely change.
        new LiveAnswer("names", TimeSpan.FromSeconds(2), time, WhenListed(Names)),
        new LiveAnswer("nodes", TimeSpan.FromSeconds(2), time, WhenListed(Nodes)),
        new LiveAnswer("overview", TimeSpan.FromSeconds(2), time, WhenListed(Overview)),
        new LiveAnswer("leaders", TimeSpan.FromSeconds(2), time, LeadersAsync),
    ];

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

    private async ValueTask<byte[]> LeadersAsync(CancellationToken cancellation)
    {
        try
        {
            KubeList leases = await client.ListAsync(Resources.Leases, "kube-system", cancellation);
            LeaderView[] leaders =
            [
                .. leases.Items.Select(static l => new LeaderView(l.Name, l.Spec.Text("holderIdentity"),
                    l.Spec.Time("acquireTime"), l.Spec.Time("renewTime"),
                    l.Spec.Long("leaseDurationSeconds"), l.Spec.Long("leaseTransitions"))),
            ];
            return JsonSerializer.SerializeToUtf8Bytes(leaders, ClusterJson.Default.IReadOnlyListLeaderView);
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
        {
            throw new RefusedException(e.GetBaseException().Message, "kapell status");
        }
    }

    private Func<CancellationToken, ValueTask<byte[]>> WhenListed(Func<byte[]> view) => async cancellation =>
    {
        await Task.WhenAll(_nodes.Tried, _pods.Tried).WaitAsync(cancellation);
        return (_nodes.Trouble ?? _pods.Trouble) is { } trouble ? throw new RefusedException(trouble, "kapell status") : view();
    };
}
