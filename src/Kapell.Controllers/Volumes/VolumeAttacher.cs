using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Volumes;

/// <summary>
/// Creates VolumeAttachments for the CSI volumes of a node's pods, and deletes them when no pod on the node needs them. The queue keys are
/// nodes.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/volume/attachdetach</remarks>
internal sealed class VolumeAttacher : IReconciler<ObjectKey>
{
    private const string ByNode = "node"; // this pod index is shared with other controllers
    private static readonly GroupVersionResource Attachments = new("storage.k8s.io", "v1", "volumeattachments");
    private static readonly GroupVersionResource Drivers = new("storage.k8s.io", "v1", "csidrivers");
    private static readonly TimeSpan Again = TimeSpan.FromSeconds(5);
    private readonly KubeClient _client;
    private readonly Informer _pods, _nodes, _claims, _volumes, _attachments, _drivers;

    private VolumeAttacher(ControllerContext context, WorkQueue<ObjectKey> queue)
    {
        _client = context.ClientFor("attachdetach-controller");
        _pods = context.Informers.For(Resources.Pods);
        _nodes = context.Informers.For(Resources.Nodes);
        _claims = context.Informers.For(Resources.PersistentVolumeClaims);
        _volumes = context.Informers.For(Resources.PersistentVolumes);
        _attachments = context.Informers.For(Attachments);
        _drivers = context.Informers.For(Drivers);
        void AddNode(string name)
        {
            if (name.Length > 0)
            {
                queue.Add(new ObjectKey("", name));
            }
        }

        _pods.AddIndex(ByNode, static p => [p.NodeName()]);
        _pods.AddHandler(new InformerHandler
        {
            OnAdded = p => AddNode(p.NodeName()), OnDeleted = p => AddNode(p.NodeName()),
            OnUpdated = (old, now) =>
            {
                if (old.NodeName() != now.NodeName())
                {
                    AddNode(now.NodeName());
                }
            },
        });
        _attachments.AddHandler(InformerHandler.ForAll(a => AddNode(a.Spec.Text("nodeName"))));
    }

    public string Name => "persistentvolume-attach-detach-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        VolumeAttacher c = new(context, queue);
        return new QueueController<ObjectKey>(c, queue, 2, [c._pods, c._nodes, c._claims, c._volumes, c._attachments, c._drivers],
            context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        Dictionary<string, KubeObject> wanted = new(StringComparer.Ordinal);
        bool isWaiting = false;
        foreach (KubeObject pod in _pods.Store.ByIndex(ByNode, key.Name))
        {
            foreach (PodReference reference in PodReferences.Of(pod).Where(static r => r.Resource == "persistentvolumeclaims"))
            {
                KubeObject? claim = _claims.Get(new ObjectKey(pod.Namespace, reference.Name));
                KubeObject? volume = claim?.Spec.Text("volumeName") is { Length: > 0 } name ? _volumes.Get(new ObjectKey("", name)) : null;
                isWaiting |= volume is null;
                if (volume is not null && volume.Spec.Has("csi") && NeedsAttaching(volume.Spec.Get("csi").Text("driver")))
                {
                    wanted[NameOf(volume, key.Name)] = volume;
                }
            }
        }

        KubeObject[] there = [.. _attachments.List()
            .Where(a => a.Spec.Text("nodeName") == key.Name && a.Name.StartsWith("csi-", StringComparison.Ordinal))];
        foreach ((string name, KubeObject volume) in wanted.Where(w => there.All(a => a.Name != w.Key)))
        {
            await AttachAsync(name, volume, key.Name, cancellation);
        }

        HashSet<string> mounted = [.. _nodes.Get(key)?.Status.Items("volumesInUse").Select(static v => v.GetString() ?? "") ?? []];
        foreach (KubeObject left in there.Where(a => !wanted.ContainsKey(a.Name) && !a.IsDeleting))
        {
            string volume = left.Spec.Get("source").Text("persistentVolumeName");
            string handle = _volumes.Get(new ObjectKey("", volume))?.Spec.Get("csi").Text("volumeHandle") ?? "";
            if (mounted.Contains($"kubernetes.io/csi/{left.Spec.Text("attacher")}^{handle}"))
            {
                isWaiting = true; // The node still reports the volume in volumesInUse.
                continue;
            }

            await DetachAsync(left, cancellation);
        }

        return isWaiting ? ReconcileResult.After(Again) : ReconcileResult.Done;
    }

    /// <summary>Returns the VolumeAttachment name that the kubelet expects.</summary>
    /// <remarks>Kubernetes: pkg/volume/csi/csi_attacher.go getAttachmentName</remarks>
    private static string NameOf(KubeObject volume, string node)
    {
        JsonElement csi = volume.Spec.Get("csi");
        return "csi-" + Convert.ToHexStringLower(
            SHA256.HashData(Encoding.UTF8.GetBytes(csi.Text("volumeHandle") + csi.Text("driver") + node)));
    }

    private bool NeedsAttaching(string driver) =>
        _drivers.Get(new ObjectKey("", driver)) is not { } rules || rules.Spec.Bool("attachRequired");

    private async Task AttachAsync(string name, KubeObject volume, string node, CancellationToken cancellation)
    {
        try
        {
            await _client.CreateAsync(Attachments, "", new JsonObject
            {
                ["metadata"] = new JsonObject { ["name"] = name },
                ["spec"] = new JsonObject
                {
                    ["attacher"] = volume.Spec.Get("csi").Text("driver"), ["nodeName"] = node,
                    ["source"] = new JsonObject { ["persistentVolumeName"] = volume.Name },
                },
            }, cancellation);
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // The VolumeAttachment exists but is not in the cache yet.
        }
    }

    private async Task DetachAsync(KubeObject attachment, CancellationToken cancellation)
    {
        try
        {
            await _client.DeleteAsync(Attachments, attachment.Key, new DeleteOptions { PreconditionUid = attachment.Uid }, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The VolumeAttachment was already deleted or recreated.
        }
    }
}
