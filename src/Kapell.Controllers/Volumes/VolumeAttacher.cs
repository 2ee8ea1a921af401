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
/// Creates VolumeAttachments for the CSI volumes of a node's pods, and deletes them when no pod on the node needs them. It lists the
/// attached ones in the node's <c>status.volumesAttached</c>. The queue keys are nodes.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/volume/attachdetach</remarks>
internal sealed class VolumeAttacher : IReconciler<ObjectKey>
{
    private const string ByNode = "node"; // this pod index is shared with other controllers
    private const string CsiPrefix = "kubernetes.io/csi/";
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

        _attachments.AddIndex(ByNode, static a => [a.Spec.Text("nodeName")]);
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
        _nodes.AddHandler(new InformerHandler
        {
            // A node may have registered again, or lists a volume that was detached while no controller ran.
            OnAdded = n => AddNode(Listed(n).Count > 0 || _attachments.Store.ByIndex(ByNode, n.Name).Any() ? n.Name : ""),
            OnUpdated = (old, now) => AddNode(Listed(old).SetEquals(Listed(now)) ? "" : now.Name),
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

        KubeObject[] there = [.. _attachments.Store.ByIndex(ByNode, key.Name)
            .Where(static a => a.Name.StartsWith("csi-", StringComparison.Ordinal))];
        foreach ((string name, KubeObject volume) in wanted.Where(w => there.All(a => a.Name != w.Key)))
        {
            await AttachAsync(name, volume, key.Name, cancellation);
        }

        KubeObject? node = _nodes.Get(key);
        HashSet<string> mounted = [.. node?.Status.Items("volumesInUse").Select(static v => v.GetString() ?? "") ?? []];
        KubeObject[] unwanted = [.. there.Where(a => !wanted.ContainsKey(a.Name) && !a.IsDeleting)];
        KubeObject[] unused = [.. unwanted.Where(a => !mounted.Contains(UniqueName(a)))];

        // A volume leaves the list before it is detached, so that the kubelet does not mount it meanwhile.
        if (node is not null)
        {
            await ListAsync(node, [.. there.Except(unused).Where(static a => a.Status.Bool("attached") && !a.IsDeleting)
                .Select(UniqueName)],
                cancellation);
        }

        foreach (KubeObject attachment in unused)
        {
            await DetachAsync(attachment, cancellation);
        }

        return isWaiting || unused.Length < unwanted.Length ? ReconcileResult.After(Again) : ReconcileResult.Done;
    }

    private static HashSet<string> Listed(KubeObject node) => [.. node.Status.Items("volumesAttached").Select(static v => v.Text("name"))];

    /// <summary>Returns the name by which a node's status knows an attachment's volume.</summary>
    private string UniqueName(KubeObject attachment)
    {
        KubeObject? volume = _volumes.Get(new ObjectKey("", attachment.Spec.Get("source").Text("persistentVolumeName")));
        return $"{CsiPrefix}{attachment.Spec.Text("attacher")}^{volume?.Spec.Get("csi").Text("volumeHandle")}";
    }

    private async Task ListAsync(KubeObject node, HashSet<string> attached, CancellationToken cancellation)
    {
        if (Listed(node).Where(static name => name.StartsWith(CsiPrefix, StringComparison.Ordinal)).ToHashSet().SetEquals(attached))
        {
            return;
        }

        JsonNode[] volumes =
        [
            .. node.Status.Items("volumesAttached").Where(static v => !v.Text("name").StartsWith(CsiPrefix, StringComparison.Ordinal))
                .Select(static v => v.Object()),
            .. attached.Order(StringComparer.Ordinal).Select(static name => new JsonObject { ["name"] = name, ["devicePath"] = "" }),
        ];
        await _client.PatchAsync(Resources.Nodes, node.Key, PatchKind.Merge,
            new JsonObject { ["status"] = new JsonObject { ["volumesAttached"] = new JsonArray(volumes) } },
            RequestOptions.For("status"), cancellation);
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
