using System.Text.Json.Nodes;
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
        if (groups.Get(key) is not { } group)
        {
            return ReconcileResult.Done;
        }

        string?[] finalizers = [.. group.Metadata.Items("finalizers").Select(static f => f.GetString())];
        bool isProtected = finalizers.Contains(Finalizer);
        bool adds = !group.IsDeleting && !isProtected;
        bool removes = group.IsDeleting && isProtected && pods.Store.ByIndex(ByGroup, key.ToString()).All(static p => p.IsFinished());
        if (!adds && !removes)
        {
            return ReconcileResult.Done;
        }

        JsonObject json = group.ToNode();
        IEnumerable<string?> wanted = adds ? finalizers.Append(Finalizer) : finalizers.Where(static f => f != Finalizer);
        json.Child("metadata")["finalizers"] = new JsonArray([.. wanted.Select(static f => (JsonNode?)f)]);
        try
        {
            await client.UpdateAsync(groups.Resource, key, json, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The cache does not show the deletion yet.
        }

        return ReconcileResult.Done;
    }

    private static ObjectKey? GroupOf(KubeObject pod) =>
        pod.Spec.Get("schedulingGroup").Text("podGroupName") is { Length: > 0 } name ? new ObjectKey(pod.Namespace, name) : null;
}
