using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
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
    private const string ByNode = "node-of-volumes";
    private const string CsiPrefix = "kubernetes.io/csi/";
    private static readonly GroupVersionResource Attachments = AttachmentHolders.Attachments;
    private static readonly GroupVersionResource Drivers = new("storage.k8s.io", "v1", "csidrivers");
    private static readonly TimeSpan Again = TimeSpan.FromSeconds(5), AttachMax = TimeSpan.FromMinutes(2);

    /// <summary>A pod can end before its node has reported the volume in use. After so long, the node has, or is not ready.</summary>
    private static readonly TimeSpan UnmountWait = TimeSpan.FromMinutes(1);
    private readonly Dictionary<string, LastingFacts> _factsByNode = new(StringComparer.Ordinal);
    private readonly AttachmentHolders _holders;
    private readonly EventRecorder _events;
    private readonly TimeProvider _time;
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
        _holders = new AttachmentHolders(_attachments, _volumes, _client);
        _events = context.RecorderFor("attachdetach-controller", _client);
        _time = context.Time;
        void AddNode(string name)
        {
            if (name.Length > 0)
            {
                queue.Add(new ObjectKey("", name));
            }
        }

        _attachments.AddIndex(ByNode, static a => [a.Spec.Text("nodeName")]);
        _pods.AddIndex(ByNode, static p => PodReferences.ClaimsOf(p).Count > 0 ? [p.NodeName()] : []);
        _pods.AddHandler(new InformerHandler
        {
            OnAdded = p => AddNode(p.NodeName()), OnDeleted = p => AddNode(p.NodeName()),
            OnUpdated = (old, now) =>
            {
                if (old.NodeName() != now.NodeName() || old.IsFinished() != now.IsFinished())
                {
                    AddNode(now.NodeName());
                }
            },
        });
        _nodes.AddHandler(new InformerHandler
        {
            // A node may have registered again, or lists a volume that was detached while no controller ran.
            OnAdded = n => AddNode(Listed(n).Count > 0 || _attachments.Store.ByIndex(ByNode, n.Name).Count > 0 ? n.Name : ""),
            OnUpdated = (old, now) => AddNode(Listed(old).SetEquals(Listed(now)) && InUse(old).SetEquals(InUse(now)) ? "" : now.Name),
        });
        _attachments.AddHandler(InformerHandler.ForAll(a => AddNode(a.Spec.Text("nodeName"))));
    }

    public string Name => "persistentvolume-attach-detach-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        VolumeAttacher c = new(context, queue);

        // One worker, because nodes compete for volumes.
        return new QueueController<ObjectKey>(c, queue, 1, [c._pods, c._nodes, c._claims, c._volumes, c._attachments, c._drivers],
            context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        LastingFacts facts = new(_time, _factsByNode.GetValueOrDefault(key.Name));
        Dictionary<string, KubeObject> there = _attachments.Store.ByIndex(ByNode, key.Name)
            .Where(static a => a.Name.StartsWith("csi-", StringComparison.Ordinal)).ToDictionary(static a => a.Name);
        HashSet<string> wanted = [];
        bool isWaiting = false;
        foreach (IGrouping<string, Use> uses in UsesOn(key.Name, ref isWaiting).GroupBy(use => NameOf(use.Volume, key.Name)))
        {
            KubeObject? attachment = there.GetValueOrDefault(uses.Key);
            wanted.Add(uses.Key);
            if (attachment?.Status.Bool("attached") != true)
            {
                isWaiting = true;
                Warn(uses, facts, attachment is null ? await AttachAsync(uses.Key, uses.First().Volume, key.Name, cancellation)
                    : ProblemOf(attachment, facts.Note($"attaching {attachment.Uid}")));
                continue;
            }

            if (facts.HeldBefore($"attaching {attachment.Uid}"))
            {
                foreach ((KubeObject pod, KubeObject volume) in uses)
                {
                    _events.Normal(pod, "SuccessfulAttachVolume", $"AttachVolume.Attach succeeded for volume \"{volume.Name}\"");
                }
            }

            // A node can report the unmount before the end of the pod. That report counts unless another pod has come since.
            string users = $"used {attachment.Uid} by {string.Join(' ', uses.Select(static u => u.Pod.Uid).Order(StringComparer.Ordinal))}";
            facts.Note(users);
            if (facts.HeldBefore(users) && facts.HeldBefore($"mounted {attachment.Uid}"))
            {
                facts.Note($"mounted {attachment.Uid}");
            }
        }

        isWaiting |= !await ReleaseAsync(_nodes.Get(key), [.. there.Values], wanted, facts, cancellation);
        _factsByNode.Remove(key.Name);
        if (!facts.IsEmpty)
        {
            _factsByNode[key.Name] = facts;
        }

        return isWaiting ? ReconcileResult.After(Again) : ReconcileResult.Done;
    }

    private static string Failed(string volume, string why) => $"AttachVolume.Attach failed for volume \"{volume}\" : {why}";

    private static string? ProblemOf(KubeObject attachment, TimeSpan age)
    {
        string volume = AttachmentHolders.VolumeOf(attachment), driver = attachment.Spec.Text("attacher");
        return attachment.Status.Get("attachError").Text("message") is { Length: > 0 } error ? Failed(volume, error)
            : age >= AttachMax ? Failed(volume, $"the attacher of the driver {driver} does not answer; is it running?") : null;
    }

    /// <summary>Tells each pod once.</summary>
    private void Warn(IEnumerable<Use> uses, LastingFacts facts, string? problem)
    {
        if (problem is null)
        {
            return;
        }

        foreach (KubeObject pod in uses.Select(static use => use.Pod))
        {
            facts.Note(pod.Uid + problem);
            if (!facts.HeldBefore(pod.Uid + problem))
            {
                _events.Warning(pod, "FailedAttachVolume", problem);
            }
        }
    }

    /// <summary>Lists the volumes of a node's unfinished pods whose drivers attach them.</summary>
    /// <param name="isWaiting">Set if a claim has no volume yet.</param>
    private List<Use> UsesOn(string node, ref bool isWaiting)
    {
        List<Use> uses = [];
        foreach (KubeObject pod in _pods.Store.ByIndex(ByNode, node).Where(static p => !p.IsFinished()))
        {
            foreach (string claimName in PodReferences.ClaimsOf(pod))
            {
                KubeObject? claim = _claims.Get(new ObjectKey(pod.Namespace, claimName));
                KubeObject? volume = claim?.Spec.Text("volumeName") is { Length: > 0 } name ? _volumes.Get(new ObjectKey("", name)) : null;
                isWaiting |= volume is null;
                if (volume is not null && volume.Spec.Has("csi") && NeedsAttaching(volume.Spec.Get("csi").Text("driver")))
                {
                    uses.Add(new Use(pod, volume));
                }
            }
        }

        return uses;
    }

    /// <summary>Detaches the volumes that are not wanted, and lists the others in the node's status.</summary>
    /// <returns>False if one must stay, because the node may not have unmounted it.</returns>
    private async Task<bool> ReleaseAsync(
        KubeObject? node, KubeObject[] there, HashSet<string> wanted, LastingFacts facts, CancellationToken cancellation)
    {
        HashSet<string> mounted = node is null ? [] : InUse(node);
        foreach (KubeObject attachment in there.Where(a => mounted.Contains(UniqueName(a))))
        {
            facts.Note($"mounted {attachment.Uid}");
        }

        // An attachment may have been created before its CSIDriver said that it needs none.
        bool MayDetach(KubeObject a) => (mounted.Contains(UniqueName(a)), a.Status.Bool("attached")) switch
        {
            (true, true) => false,
            (true, false) => !NeedsAttaching(a.Spec.Text("attacher")),
            (false, true) => facts.HeldBefore($"mounted {a.Uid}")
                || (node?.IsReady() == true && facts.Note($"unwanted {a.Uid}") >= UnmountWait),
            (false, false) => true,
        };
        KubeObject[] unwanted = [.. there.Where(a => !wanted.Contains(a.Name) && !a.IsDeleting)];
        KubeObject[] unused = node is null || node.IsOutOfService() ? unwanted : [.. unwanted.Where(MayDetach)];

        // A volume leaves the list before it is detached, so that the kubelet does not mount it meanwhile.
        if (node is not null)
        {
            await ListAsync(node, [.. there.Except(unused).Where(static a => a.Status.Bool("attached") && !a.IsDeleting)
                .Select(UniqueName)],
                cancellation);
        }

        foreach (KubeObject attachment in unused)
        {
            facts.Note($"mounted {attachment.Uid}"); // A cache that still has it must not get it listed again.
            await DetachAsync(attachment, cancellation);
        }

        return unused.Length == unwanted.Length;
    }

    private static HashSet<string> InUse(KubeObject node) => [.. node.Status.Items("volumesInUse").Select(static v => v.GetString() ?? "")];

    private static HashSet<string> Listed(KubeObject node) => [.. node.Status.Items("volumesAttached").Select(static v => v.Text("name"))];

    /// <summary>Returns the name by which a node's status knows an attachment's volume.</summary>
    private string UniqueName(KubeObject attachment)
    {
        KubeObject? volume = _volumes.Get(new ObjectKey("", AttachmentHolders.VolumeOf(attachment)));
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

    /// <returns>Null, or why the volume cannot be attached now.</returns>
    private async Task<string?> AttachAsync(string name, KubeObject volume, string node, CancellationToken cancellation)
    {
        if (await _holders.ReserveAsync(volume, name, node, cancellation) is { } holder)
        {
            return $"Multi-Attach error for volume \"{volume.Name}\": it is attached to node {holder.Spec.Text("nodeName")} until "
                + (holder.IsDeleting ? $"its driver has detached it; see kubectl describe volumeattachment {holder.Name}"
                : "its pods there have ended; if that node is shut down, give it the taint node.kubernetes.io/out-of-service:NoExecute");
        }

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
        catch (StatusException e)
        {
            return Failed(volume.Name, e.Message);
        }

        return null;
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

    private sealed record Use(KubeObject Pod, KubeObject Volume);
}
