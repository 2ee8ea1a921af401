using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary>Writes each Ingress's addresses from a queue, so that a slow or refused write delays nothing else.</summary>
internal sealed class IngressStatusWriter(KubeClient client, Informer ingresses, TimeProvider time) : IReconciler<ObjectKey>
{
    private readonly WorkQueue<ObjectKey> _queue = new(time);
    private volatile Dictionary<ObjectKey, (KubeObject Ingress, IReadOnlyList<string> Addresses)> _due = [];

    public string Name => "ingress-status";

    public Task RunAsync(ILogger log, CancellationToken stopping) => new ReconcilerHost<ObjectKey>(this, _queue, log).RunAsync(2, stopping);

    public void Publish(IEnumerable<KubeObject> ours, PublishedAddresses addresses, bool isServed)
    {
        Dictionary<ObjectKey, (KubeObject Ingress, IReadOnlyList<string> Addresses)> before = _due, due = [];
        foreach (KubeObject ingress in ours)
        {
            string[] shown = PublishedAddresses.ShownBy(ingress);
            IReadOnlyList<string> wanted = addresses.Wanted(isServed, shown);
            if (!shown.SequenceEqual(wanted))
            {
                due[ingress.Key] = (ingress, wanted);
            }
        }

        // A write that is due already keeps its back-off.
        _due = due;
        foreach (ObjectKey key in due.Keys.Where(key => before.GetValueOrDefault(key).Ingress != due[key].Ingress))
        {
            _queue.Add(key);
        }
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_due.TryGetValue(key, out var due))
        {
            JsonObject json = due.Ingress.ToNode();
            json["status"] = new JsonObject { ["loadBalancer"] = PublishedAddresses.StatusOf(due.Addresses) };
            await client.UpdateStatusAsync(ingresses.Resource, key, json, cancellation);
        }

        return ReconcileResult.Done;
    }
}
