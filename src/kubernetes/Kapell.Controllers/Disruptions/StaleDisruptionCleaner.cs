using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Disruptions;

/// <summary>
/// Resets the DisruptionTarget condition of a pod whose deletion did not follow. A Job's failure policy would otherwise take the pod's own
/// failure for a disruption.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/disruption/disruption.go syncStalePodDisruption</remarks>
internal sealed class StaleDisruptionCleaner(KubeClient client, Informer pods, TimeProvider time) : IReconciler<ObjectKey>
{
    private const string Type = "DisruptionTarget";
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    public string Name => "stale-pod-disruption";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        Informer pods = context.Informers.For(Resources.Pods);
        pods.AddHandler(InformerHandler.ForAll(pod =>
        {
            if (AwaitsDeletion(pod))
            {
                queue.Add(pod.Key);
            }
        }));
        StaleDisruptionCleaner cleaner = new(context.ClientFor("disruption-controller"), pods, context.Time);
        return new QueueController<ObjectKey>(cleaner, queue, 1, [pods], context.LogFor(cleaner.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (pods.Get(key) is not { } pod || !AwaitsDeletion(pod))
        {
            return ReconcileResult.Done;
        }

        DateTimeOffset now = time.GetUtcNow();
        if (Times.TryParse(pod.Condition(Type).Text("lastTransitionTime"), out DateTimeOffset since) && now - since < Patience)
        {
            return ReconcileResult.After(Patience - (now - since));
        }

        JsonObject json = pod.ToNode();
        Conditions.Replace(json.Child("status"), Type, "False", "", "", now, withUpdateTime: false);
        await client.UpdateStatusAsync(Resources.Pods, key, json, cancellation);
        return ReconcileResult.Done;
    }

    private static bool AwaitsDeletion(KubeObject pod)
    {
        JsonElement condition = pod.Condition(Type);
        return condition.Text("status") == "True" && condition.Text("reason") != "TerminationByKubelet" && !pod.IsDeleting
            && !pod.IsFinished();
    }
}
