using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The rules for a volume's Secret: no two Clusters share keys, and lost keys are never replaced by new ones.</summary>
internal static class VolumeKeys
{
    /// <summary>Without a step and an obstacle, the cluster has its keys and may use them.</summary>
    public static ManagerStep? Ensure(Situation now)
    {
        HostedCluster cluster = now.Cluster;
        if (now.Facts.Find(ObjectKind.Secret, cluster.Volume) is not { } secret)
        {
            return cluster.HasServed || now.Replicas.Any(static r => r.Claim is not null) ? PutBack(now) : Create(now);
        }

        if (!HostedCluster.IsLasting(secret))
        {
            return now.Block(Missing("Secret", cluster.Volume));
        }

        if (!now.HasKeys || (cluster.Authority.Length > 0 && cluster.Authority != now.Keys.Authority))
        {
            return now.Block($"the Secret {cluster.Volume} is damaged: it lacks an entry, or has another CA; put it back from a copy");
        }

        if (cluster.AwaitsKeys)
        {
            return Inherit(now, now.Keys);
        }

        TenantKeys current = WithSpec(now, now.Keys) with { HasData = now.HasData || now.Active is not null };
        if (current == now.Keys)
        {
            return Relabel(now);
        }

        string advice = $"keep a copy of {TenantKeys.PhraseName} from the Secret {cluster.Volume}: nothing else opens the bucket's backups";
        return now.Require(Save(now, "spec", current) with { Event = cluster.HasBucket ? ("KeepRecoveryPhrase", advice) : null });
    }

    public static PatchObject Save(Situation now, string purpose, TenantKeys keys) =>
        new(ObjectKind.Secret, now.Facts.Objects[(ObjectKind.Secret, now.Cluster.Volume)], purpose, new() { ["data"] = keys.ToData() });

    /// <summary>Writes <see cref="HostedCluster.VolumeAnnotation"/> once the cluster has served.</summary>
    public static ManagerStep? NameVolume(Situation now)
    {
        KubeObject cluster = now.Cluster.Object;
        if (now.Cluster.Version.Length == 0 || cluster.Annotations.GetValueOrDefault(HostedCluster.VolumeAnnotation) == now.Cluster.Volume)
        {
            return null;
        }

        JsonObject patch = [];
        patch.ObjectOrNew("metadata").ObjectOrNew("annotations")[HostedCluster.VolumeAnnotation] = now.Cluster.Volume;
        return now.Once(new PatchObject(ObjectKind.Cluster, cluster, "volume", patch));
    }

    public static string Missing(string kind, string name) =>
        $"the {kind} {name} is missing, is being deleted, or lacks the label {HostedCluster.Label}; put it back, or delete this Cluster";

    /// <summary>Gives a volume the name of its present Cluster, under which commands look for it after a deletion.</summary>
    private static ManagerStep? Relabel(Situation now)
    {
        IEnumerable<string> ofNodes = NodeClaims.All(now).Select(static c => c.Name);
        IEnumerable<string> claims = now.Members.Select(static r => r.Name).Concat(ofNodes);
        (ObjectKind, string)[] parts = [(ObjectKind.Secret, now.Cluster.Volume), .. claims.Select(static c => (ObjectKind.Claim, c))];
        foreach ((ObjectKind kind, string name) in parts)
        {
            if (now.Facts.Find(kind, name) is { } part && HostedCluster.IsLasting(part)
                && part.Labels[HostedCluster.Label] != now.Cluster.Name)
            {
                JsonObject patch = [];
                patch.ObjectOrNew("metadata").ObjectOrNew("labels")[HostedCluster.Label] = now.Cluster.Name;
                return now.Try(new PatchObject(kind, part, "label", patch), $"the label of {name}");
            }
        }

        return null;
    }

    private static TenantKeys WithSpec(Situation now, TenantKeys keys)
    {
        // An older volume does not know the rotations that a later one with the same CA has seen.
        HostedCluster cluster = now.Cluster;
        IEnumerable<TenantKeys> relatives =
            now.Facts.Secrets.Select(TenantKeys.Find).OfType<TenantKeys>().Where(other => other.Authority == keys.Authority);
        long generation = Math.Max(relatives.Append(keys).Max(static k => k.Generation), cluster.Object.Spec.Long("credentialsGeneration"));
        JsonObject spec = KubeObject.From(cluster.Object.Spec).ToNode();
        spec.Remove("from");
        spec.Remove("volume");
        if (generation > 0)
        {
            spec["credentialsGeneration"] = generation;
        }

        return keys with { Generation = generation, Spec = spec.ToJsonString() };
    }

    private static CreateObject NewSecret(Situation now, TenantKeys keys) =>
        new(ObjectKind.Secret, new TenantObjects(now.Cluster).Secret(now.Cluster.Volume, keys.ToData()));

    private static ManagerStep? PutBack(Situation now)
    {
        if (now.Facts.RememberedKeys is not { } keys || keys.Authority != now.Cluster.Authority)
        {
            return now.Block(Missing("Secret", now.Cluster.Volume));
        }

        return now.Require(NewSecret(now, keys) with { Event = ("KeysRestored", $"the Secret {now.Cluster.Volume} was deleted") });
    }

    private static ManagerStep? Create(Situation now)
    {
        HostedCluster cluster = now.Cluster;
        if (now.Facts.NewKeys is not { } generated)
        {
            return now.Require(new MakeKeys());
        }

        if (FromSource(now, generated with { RequiresNodeClaims = true }) is not { } keys)
        {
            return null;
        }

        if (cluster.AwaitsKeys)
        {
            return Inherit(now, keys);
        }

        return now.Require(NewSecret(now, WithSpec(now, keys) with { Replicas = cluster.Replicas }));
    }

    /// <summary>Combines new keys with the parts that <c>spec.from</c> passes on; null after an obstacle.</summary>
    private static TenantKeys? FromSource(Situation now, TenantKeys generated)
    {
        HostedCluster cluster = now.Cluster;
        if (cluster.Source.Length == 0)
        {
            return cluster.KeepsKeys ? FromBackup(now, generated) : generated;
        }

        if (!HostedCluster.IsLasting(now.Facts.Find(ObjectKind.Claim, cluster.SourceClaim)))
        {
            now.Block(Missing("claim", cluster.SourceClaim));
            return null;
        }

        KubeObject? secret = now.Facts.Find(ObjectKind.Secret, cluster.Source);
        if (!HostedCluster.IsLasting(secret) || TenantKeys.Find(secret) is not { } source)
        {
            now.Block(Missing("Secret", cluster.Source));
            return null;
        }

        // A copy runs as its source's user, because it must read that volume.
        return cluster.KeepsKeys ? source with { HasData = false, IsShrinking = false } : generated with { User = source.User };
    }

    private static TenantKeys? FromBackup(Situation now, TenantKeys generated)
    {
        string name = now.Cluster.From.Text("secret");
        string Entry(string entry) => now.Facts.Find(ObjectKind.Secret, name) is { } secret ? TenantKeys.EntryOf(secret, entry) : "";
        TenantKeys keys = generated with
        {
            Certificate = Entry(TenantKeys.CertificateName),
            Key = Entry(TenantKeys.KeyName),
            Phrase = Entry(TenantKeys.BackupPhraseName),
        };
        if (keys.IsComplete)
        {
            return keys;
        }

        now.Block($"the Secret {name} lacks the backup's CA or phrase; use kapell cluster restore --from");
        return null;
    }

    /// <summary>
    /// Records in the status that this Cluster holds existing keys. Keys that another Cluster has are refused, because a kubeconfig of one
    /// would administer both.
    /// </summary>
    private static ManagerStep? Inherit(Situation now, TenantKeys keys)
    {
        HostedCluster cluster = now.Cluster;
        foreach (HostedCluster other in now.Facts.Neighbours.Where(static n => !n.AwaitsKeys))
        {
            KubeObject? secret = now.Facts.Secrets.FirstOrDefault(s => s.Name == other.Volume);
            if (other.Volume == cluster.Volume || other.Authority == keys.Authority || TenantKeys.Find(secret)?.Authority == keys.Authority)
            {
                return now.Block($"the Cluster {other.Name} uses the keys; delete it first, or fork it", other.Object.IsDeleting);
            }
        }

        JsonObject patch = new() { ["status"] = new JsonObject { ["authority"] = keys.Authority, ["volume"] = cluster.Volume } };
        return now.Require(new PatchObject(ObjectKind.Cluster, cluster.Object, "authority", patch) { Subresource = "status" })
            ?? now.Block("the definition of the kind Cluster is outdated; apply kapell cluster manifest");
    }
}
