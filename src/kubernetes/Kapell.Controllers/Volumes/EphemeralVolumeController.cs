using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Volumes;

/// <summary>Creates the claims of a pod's generic ephemeral volumes. The pod owns them, so they are deleted with it.</summary>
/// <remarks>Kubernetes: pkg/controller/volume/ephemeral</remarks>
internal sealed class EphemeralVolumeController : IReconciler<ObjectKey>
{
    private const string ClaimIndex = "ephemeral-claim";
    private readonly KubeClient _client;
    private readonly Informer _pods;
    private readonly Informer _claims;
    private readonly EventRecorder _events;

    private EphemeralVolumeController(ControllerContext context, WorkQueue<ObjectKey> queue)
    {
        _client = context.ClientFor("ephemeral-volume-controller");
        _events = context.RecorderFor("ephemeral_volume", _client);
        _claims = context.Informers.For(Resources.PersistentVolumeClaims);
        _pods = context.Informers.For(Resources.Pods);
        _pods.AddHandler(InformerHandler.ForAll(p =>
        {
            if (!p.IsDeleting && Described(p).Any())
            {
                queue.Add(p.Key);
            }
        }));
        _pods.AddIndex(ClaimIndex, static p => Described(p).Select(v => ClaimOf(p, v).ToString()));
        _claims.AddHandler(new InformerHandler
        {
            OnDeleted = claim =>
            {
                foreach (KubeObject pod in _pods.Store.ByIndex(ClaimIndex, claim.Key.ToString()))
                {
                    queue.Add(pod.Key);
                }
            },
        });
    }

    public string Name => "ephemeral-volume-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        EphemeralVolumeController c = new(context, queue);
        return new QueueController<ObjectKey>(c, queue, context.Options.ConcurrentEphemeralVolumeSyncs, [c._pods, c._claims],
            context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_pods.Get(key) is not { IsDeleting: false } pod)
        {
            return ReconcileResult.Done;
        }

        foreach (JsonElement volume in Described(pod))
        {
            ObjectKey name = ClaimOf(pod, volume);
            if (_claims.Get(name) is { } existing)
            {
                if (!Owners.IsControlledBy(existing, pod))
                {
                    _events.Warning(pod, "FailedBinding",
                        $"ephemeral volume {volume.Text("name")}: the claim {name.Name} is not the pod's own");
                }

                continue;
            }

            JsonElement template = volume.Get("ephemeral", "volumeClaimTemplate");
            JsonObject metadata = template.Get("metadata").Object();
            metadata["name"] = name.Name;
            metadata["ownerReferences"] = new JsonArray(Owners.ControllerReference(pod));
            try
            {
                await _client.CreateAsync(Resources.PersistentVolumeClaims, pod.Namespace, new JsonObject
                {
                    ["apiVersion"] = "v1", ["kind"] = "PersistentVolumeClaim", ["metadata"] = metadata,
                    ["spec"] = template.Get("spec").Node(),
                }, cancellation);
            }
            catch (StatusException e) when (e.IsAlreadyExists || PodControl.IsNamespaceTerminating(e))
            {
                // The claim exists but is not in the cache yet, or the namespace is terminating.
            }
            catch (StatusException e)
            {
                _events.Warning(pod, "FailedBinding", $"ephemeral volume {volume.Text("name")}: create PVC {name.Name}: {e.Message}");
                throw;
            }
        }

        return ReconcileResult.Done;
    }

    private static ObjectKey ClaimOf(KubeObject pod, JsonElement volume) => new(pod.Namespace, $"{pod.Name}-{volume.Text("name")}");

    private static IEnumerable<JsonElement> Described(KubeObject pod) => pod.Spec.Items("volumes").Where(static v => v.Has("ephemeral"));
}
