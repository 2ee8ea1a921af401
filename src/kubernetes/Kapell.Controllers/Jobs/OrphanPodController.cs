using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>
/// Removes the job-tracking finalizer from pods that have no owner or whose Job is deleted or finished. Otherwise these pods and their
/// namespace could never be deleted. A Job that adopts such a pod adds the finalizer again.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/job/job_controller.go syncOrphanPod</remarks>
internal sealed class OrphanPodController : IReconciler<ObjectKey>
{
    private readonly KubeClient _client;
    private readonly Informer _jobs;
    private readonly Informer _pods;
    private readonly WorkQueue<ObjectKey> _queue;

    private OrphanPodController(ControllerContext context)
    {
        _client = context.ClientFor("job-controller");
        _jobs = context.Informers.For(Resources.Jobs);
        _pods = context.Informers.For(Resources.Pods);
        _queue = context.Queue();
        _pods.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _pods.AddHandler(new InformerHandler { OnAdded = Consider, OnUpdated = (_, p) => Consider(p) });
        _jobs.AddHandler(new InformerHandler
        {
            OnDeleted = AddPodsOf,
            OnUpdated = (_, job) =>
            {
                if (JobView.FinishedCondition(job) is not null)
                {
                    AddPodsOf(job);
                }
            },
        });
    }

    public string Name => "job-controller";

    public static IController Create(ControllerContext context)
    {
        OrphanPodController c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, 1, [c._jobs, c._pods], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_pods.Get(key) is not { } pod || !pod.HasTracking() || !IsOrphan(pod, _jobs))
        {
            return ReconcileResult.Done;
        }

        // With the resourceVersion, a concurrent adoption by a Job causes a conflict and a retry.
        JsonObject patch = new()
        {
            ["metadata"] = new JsonObject
            {
                ["uid"] = pod.Uid, ["resourceVersion"] = pod.ResourceVersion,
                ["$deleteFromPrimitiveList/finalizers"] = new JsonArray(JobView.TrackingFinalizer),
            },
        };
        try
        {
            await _client.PatchAsync(Resources.Pods, key, PatchKind.Strategic, patch, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // A deleted pod has no finalizer to remove.
        }

        return ReconcileResult.Done;
    }

    private static bool IsOrphan(KubeObject pod, Informer jobs)
    {
        if (Owners.ControllerOf(pod) is not { } owner)
        {
            return true;
        }

        if (owner.Kind != "Job" || owner.ApiVersion != "batch/v1")
        {
            return false;
        }

        KubeObject? job = jobs.Get(new ObjectKey(pod.Namespace, owner.Name));
        return job is null || job.Uid != owner.Uid || (JobView.FinishedCondition(job) is not null && !job.IsManagedElsewhere());
    }

    private void Consider(KubeObject pod)
    {
        if (pod.HasTracking() && (pod.IsDeleting || Owners.ControllerOf(pod) is null or { Kind: "Job" }))
        {
            _queue.Add(pod.Key);
        }
    }

    private void AddPodsOf(KubeObject job)
    {
        foreach (KubeObject pod in _pods.Store.ByIndex(Owners.ControllerIndexName, job.Uid))
        {
            Consider(pod);
        }
    }
}
