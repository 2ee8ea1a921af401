using System.Collections.Concurrent;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authorization;

/// <summary>
/// Objects that belong to a node: its VolumeAttachments, ResourceSlices and PodCertificateRequests, and the PVs bound to its pods' claims.
/// Updated by watches; reads are thread-safe.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/auth/authorizer/node/graph.go</remarks>
/// <param name="pods">Knows which claims a node's pods use.</param>
internal sealed class NodeObjects(NodeGraph pods)
{
    public const string Volumes = "persistentvolumes";

    /// <summary>The secret references of a PV that kubelets read. Secrets for attaching and resizing are for controllers only.</summary>
    private static readonly (string Source, string Field)[] SecretFields =
    [
        ("csi", "nodePublishSecretRef"), ("csi", "nodeStageSecretRef"), ("csi", "nodeExpandSecretRef"), ("flexVolume", "secretRef"),
        ("rbd", "secretRef"),
        ("cephfs", "secretRef"), ("cinder", "secretRef"), ("iscsi", "secretRef"), ("scaleIO", "secretRef"), ("storageos", "secretRef"),
    ];

    private readonly ConcurrentDictionary<string, BoundVolume> _volumes = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<(string Resource, ObjectKey Key), string> _nodeOf = new();

    /// <param name="resource">persistentvolumes, volumeattachments, resourceslices or podcertificaterequests.</param>
    public void Set(string resource, KubeObject o)
    {
        if (resource != Volumes)
        {
            _nodeOf[(resource, o.Key)] = o.Spec.Text("nodeName");
        }
        else if (o.Spec.Get("claimRef") is { ValueKind: JsonValueKind.Object } claim)
        {
            _volumes[o.Name] = new BoundVolume(new ObjectKey(claim.Text("namespace"), claim.Text("name")),
                [.. SecretsOf(o.Spec, claim.Text("namespace"))]);
        }
        else
        {
            _volumes.TryRemove(o.Name, out _);
        }
    }

    public void Remove(string resource, ObjectKey key)
    {
        if (resource == Volumes)
        {
            _volumes.TryRemove(key.Name, out _);
        }
        else
        {
            _nodeOf.TryRemove((resource, key), out _);
        }
    }

    public bool IsOf(string node, string resource, string name, string space = "") => resource == Volumes
        ? _volumes.TryGetValue(name, out BoundVolume? volume) && Uses(node, volume)
        : _nodeOf.TryGetValue((resource, new ObjectKey(space, name)), out string? owner) && owner == node;

    /// <summary>True if a volume of the node's pods needs the secret.</summary>
    public bool NeedSecret(string node, ObjectKey secret) => _volumes.Values.Any(v => v.Secrets.Contains(secret) && Uses(node, v));

    private bool Uses(string node, BoundVolume volume) =>
        pods.Refers(node, "persistentvolumeclaims", volume.Claim.Namespace, volume.Claim.Name);

    private static IEnumerable<ObjectKey> SecretsOf(JsonElement spec, string claimNamespace)
    {
        foreach ((string source, string field) in SecretFields)
        {
            if (spec.Get(source, field) is { ValueKind: JsonValueKind.Object } secret && secret.Text("name") is { Length: > 0 } name)
            {
                yield return new ObjectKey(secret.Text("namespace") is { Length: > 0 } own ? own : claimNamespace, name);
            }
        }

        if (spec.Get("azureFile") is { ValueKind: JsonValueKind.Object } azure && azure.Text("secretName") is { Length: > 0 } azureSecret)
        {
            yield return new ObjectKey(azure.Text("secretNamespace") is { Length: > 0 } own ? own : claimNamespace, azureSecret);
        }
    }

    private sealed record BoundVolume(ObjectKey Claim, IReadOnlyList<ObjectKey> Secrets);
}
