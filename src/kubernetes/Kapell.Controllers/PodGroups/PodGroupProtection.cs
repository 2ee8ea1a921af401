using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.PodGroups;

/// <summary>Keeps a finalizer on each PodGroup, and removes it from a deleted group once all its pods are terminal or deleted.</summary>
/// <remarks>Kubernetes: pkg/controller/scheduling/podgroupprotection</remarks>
internal sealed class PodGroupProtection(KubeClient client, Informer groups, Informer pods) : IReconciler<ObjectKey>
{
    public const string ControllerName = "podgroup-protection-controller";
    private const string Finalizer = "scheduling.k8s.io/podgroup-protection";
    private const string ByGroup = "podgroup";
    private readonly ProtectionFinalizer _finalizer = new(client, groups.Resource, Finalizer);

    public string Name => ControllerName;

    public static IController Create(ControllerContext context)
    {
        KubeClient client = context.ClientFor(ControllerName);
        return new OptionalController(client, [Resources.PodGroups], context.Time, context.LogFor(ControllerName), resource =>
        {
            WorkQueue<ObjectKey> queue = context.Queue();
            Informer groups = context.Informers.For(resource), pods = context.Informers.For(Resources.Pods);
            pods.AddIndex(ByGroup, static p => GroupOf(p) is { } group ? [group.ToString()] : []);
            groups.AddHandler(InformerHandler.ForAll(g => queue.Add(g.Key)));
            pods.AddHandler(InformerHandler.ForAll(p =>
            {
                if (GroupOf(p) is { } group && groups.Get(group) is { IsDeleting: true })
                {
                    queue.Add(group);
                }
            }));
            return new QueueController<ObjectKey>(new PodGroupProtection(client, groups, pods), queue, 1, [groups, pods],
                context.LogFor(ControllerName));
        });
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        Task<bool> IsUsed() => Task.FromResult(pods.Store.ByIndex(ByGroup, key.ToString()).Any(static p => !p.IsFinished()));

        if (groups.Get(key) is { } group)
        {
            await _finalizer.SyncAsync(group, IsUsed, cancellation);
        }

        return ReconcileResult.Done;
    }

    private static ObjectKey? GroupOf(KubeObject pod) =>
        pod.Spec.Get("schedulingGroup").Text("podGroupName") is { Length: > 0 } name ? new ObjectKey(pod.Namespace, name) : null;
}
