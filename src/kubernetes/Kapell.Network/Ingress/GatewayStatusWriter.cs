using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary>Writes the status of each object from its own queue, so that slow or refused writes do not delay the routing table.</summary>
internal sealed class GatewayStatusWriter : IReconciler<(string Kind, ObjectKey Key)>
{
    /// <summary>Another server may have written from a newer plan. An answer at once would make both undo each other's writes.</summary>
    private static readonly TimeSpan CatchUp = TimeSpan.FromSeconds(1);
    private readonly KubeClient _client;
    private readonly GatewayWatch _watch;
    private readonly WorkQueue<(string Kind, ObjectKey Key)> _queue;
    private volatile Snapshot? _newest;

    public GatewayStatusWriter(KubeClient client, GatewayWatch watch, TimeProvider time)
    {
        (_client, _watch, _queue) = (client, watch, new(time));
        watch.Touched += o => _queue.AddAfter((o.Kind, o.Key), CatchUp);
    }

    public string Name => "gateway-status";

    public Task RunAsync(ILogger log, CancellationToken stopping) =>
        new ReconcilerHost<(string Kind, ObjectKey Key)>(this, _queue, log).RunAsync(2, stopping);

    /// <param name="objects">The objects from which the plan of <paramref name="status"/> was computed.</param>
    public void Publish(GatewayStatus status, IReadOnlyList<KubeObject> objects)
    {
        Snapshot? old = _newest;
        _newest = new Snapshot(status, [.. objects.Select(static o => (o.Uid, o.Generation))]);
        bool IsUnchanged(KubeObject o) => old?.Seen.Contains((o.Uid, o.Generation)) == true
            && old.Status.OfRoute(o) is { } before && status.OfRoute(o)?.SequenceEqual(before) == true;
        foreach (KubeObject o in objects.Where(o => !IsUnchanged(o)))
        {
            _queue.Add((o.Kind, o.Key));
        }
    }

    public async Task<ReconcileResult> ReconcileAsync((string Kind, ObjectKey Key) key, CancellationToken cancellation)
    {
        // An object that has changed since gets a new plan, which queues it again.
        if (_newest is { } newest && _watch.Of(key.Kind) is { } cache && cache.Get(key.Key) is { } o
            && newest.Seen.Contains((o.Uid, o.Generation)) && newest.Status.Of(o) is { } status)
        {
            JsonObject json = o.ToNode();
            json["status"] = status;
            await _client.UpdateStatusAsync(cache.Resource, o.Key, json, cancellation);
        }

        return ReconcileResult.Done;
    }

    private sealed record Snapshot(GatewayStatus Status, HashSet<(string Uid, long Generation)> Seen);
}
