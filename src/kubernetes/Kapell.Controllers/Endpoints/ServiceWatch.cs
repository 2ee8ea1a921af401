using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>Enqueues a Service when it changes, or a pod that it selects or selected does. Used by both endpoint controllers.</summary>
internal sealed class ServiceWatch
{
    private const string NamespaceIndex = "namespace";

    private readonly TimeSpan _batchPeriod;

    /// <param name="batchPeriod">How long a service waits in the queue after a change of one of its pods.</param>
    public ServiceWatch(InformerFactory informers, WorkQueue<ObjectKey> queue, TimeSpan batchPeriod)
    {
        _batchPeriod = batchPeriod;
        Services = informers.For(Resources.Services);
        Pods = informers.For(Resources.Pods);
        Services.AddIndex(NamespaceIndex, s => [s.Namespace]);
        Pods.AddIndex(NamespaceIndex, p => [p.Namespace]);
        Services.AddHandler(InformerHandler.ForAll(s => queue.Add(s.Key)));
        Pods.AddHandler(new InformerHandler
        {
            OnAdded = p => AddServices(queue, p, p),
            OnDeleted = p => AddServices(queue, p, p),
            OnUpdated = (old, now) =>
            {
                if (Matters(old, now))
                {
                    AddServices(queue, old, now);
                }
                else if (old.IsFinished() != now.IsFinished())
                {
                    // Upstream lists an unready pod that has ended until the next change. That is safe unless it gets traffic.
                    AddServices(queue, old, now, service => now.IsReady() || service.Spec.Bool("publishNotReadyAddresses"));
                }
            },
        });
    }

    public Informer Services { get; }

    public Informer Pods { get; }

    /// <summary>Returns the pods that a Service selects; null if it has no selector or is of type ExternalName.</summary>
    public IReadOnlyList<KubeObject>? PodsOf(KubeObject service)
    {
        IReadOnlyDictionary<string, string> selector = service.Spec.TextMap("selector");
        if (selector.Count == 0 || service.Spec.Text("type") == "ExternalName")
        {
            return null;
        }

        LabelMatch match = LabelMatch.OfMap(selector);
        return [.. Pods.Store.ByIndex(NamespaceIndex, service.Namespace).Where(p => match.Matches(p.Labels))];
    }

    public void AddServices(WorkQueue<ObjectKey> queue, KubeObject old, KubeObject now, Predicate<KubeObject>? only = null)
    {
        foreach (KubeObject service in Services.Store.ByIndex(NamespaceIndex, now.Namespace).Where(s => only?.Invoke(s) != false))
        {
            IReadOnlyDictionary<string, string> selector = service.Spec.TextMap("selector");
            if (selector.Count > 0 && (LabelMatch.OfMap(selector).Matches(now.Labels) || LabelMatch.OfMap(selector).Matches(old.Labels)))
            {
                queue.AddAfter(service.Key, _batchPeriod);
            }
        }
    }

    // Most pod status updates do not affect endpoints and are ignored. Every update of a terminating pod counts, as upstream.
    // Kubernetes: staging/src/k8s.io/endpointslice/util/controller_utils.go podEndpointsChanged
    private static bool Matters(KubeObject old, KubeObject now) =>
        old.IsDeleting || now.IsDeleting || old.IsReady() != now.IsReady()
        || old.NodeName() != now.NodeName() || old.Status.Text("podIP") != now.Status.Text("podIP")
        || old.Status.Get("podIPs").ToString() != now.Status.Get("podIPs").ToString()
        || old.Metadata.Get("labels").ToString() != now.Metadata.Get("labels").ToString();
}
