using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Operators;
using Kapell.Component;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>
/// Creates a hosted cluster's keys, claim, network policy and kubeconfig. An object of the same name that is not the cluster's own is
/// neither used nor changed, and lost keys or data are never replaced by new ones.
/// </summary>
internal sealed class Provisioning(KubeClient client, HostingSettings settings, TimeProvider time)
{
    private const string IssuedAnnotation = "kapell.io/issued", EndpointAnnotation = "kapell.io/endpoint";
    private static readonly GroupVersionResource Policies = new("networking.k8s.io", "v1", "networkpolicies");
    private static readonly TimeSpan ReissueAfter = TimeSpan.FromDays(120);

    /// <exception cref="HostingException">The object is not the cluster's.</exception>
    public static void DemandOwn(HostedCluster cluster, KubeObject other)
    {
        if (!cluster.Owns(other))
        {
            string user = other.Metadata.Items("ownerReferences").FirstOrDefault(static o => o.Text("kind") == "Cluster").Text("name");
            bool isFormer = user == cluster.Name;
            throw new HostingException($"the {other.Kind} {other.Name} belongs to "
                + (isFormer ? "an earlier Cluster of this name, and is about to go"
                    : user.Length > 0 ? $"the Cluster {user}; choose another volume, or fork that cluster"
                    : "something else; delete it, or choose another name"))
            {
                IsPassing = isFormer || other.IsDeleting,
            };
        }
    }

    /// <param name="hasData">True if the keys must exist already.</param>
    public async Task<TenantKeys> EnsureAsync(HostedCluster cluster, bool hasData, CancellationToken cancellation)
    {
        TenantObjects objects = new(cluster, settings);
        TenantKeys? source = hasData || cluster.Source.Length == 0 ? null : await ReadSourceAsync(cluster, cancellation);
        if (source is not null && cluster.From.Bool("keepKeys"))
        {
            await DemandUnusedAsync(cluster, source, cancellation);
        }

        if (!hasData)
        {
            // A copy runs as its source's user, because it must read that volume.
            TenantKeys Fresh() => source is null ? TenantKeys.New(time) : cluster.From.Bool("keepKeys") ? source
                : TenantKeys.New(time) with { User = source.User };
            await FindOrCreateAsync(Resources.Secrets, cluster.Named(cluster.Volume),
                () => objects.Secret(cluster.Volume, (Fresh() with { Replicas = cluster.Replicas.Length }).ToData()), cancellation);
            await EnsureClaimAsync(cluster, cluster.Volume, mayCreate: true, cancellation);
        }

        TenantKeys keys = TenantKeys.Read(await DemandAsync(Resources.Secrets, cluster.Named(cluster.Volume), cancellation));
        if (keys.Replicas != cluster.Replicas.Length)
        {
            throw new HostingException($"the volume {cluster.Volume} needs spec.replicas: {keys.Replicas}; create this Cluster again");
        }

        DemandOwn(cluster, await FindOrCreateAsync(Policies, cluster.Named(cluster.Volume), objects.Policy, cancellation));
        await WriteSecretAsync(cluster, HostedCluster.KubeconfigOf(cluster.Name), IsCurrent,
            () => new JsonObject { [HostedCluster.KubeconfigKey] = keys.Kubeconfig(cluster, settings.Endpoint, time) }, cancellation);
        return keys;
    }

    /// <param name="mayCreate">True if an empty claim loses nothing: the cluster is new, or its other replicas have a quorum.</param>
    public async Task EnsureClaimAsync(HostedCluster cluster, string name, bool mayCreate, CancellationToken cancellation)
    {
        await (!mayCreate ? Task.CompletedTask : FindOrCreateAsync(Resources.PersistentVolumeClaims, cluster.Named(name),
            () => new TenantObjects(cluster, settings).Claim(name), cancellation));
        await DemandAsync(Resources.PersistentVolumeClaims, cluster.Named(name), cancellation);
    }

    /// <exception cref="HostingException">The keys or a claim would not be there for the next start.</exception>
    public async Task DemandLastingAsync(HostedCluster cluster, CancellationToken cancellation)
    {
        await DemandAsync(Resources.Secrets, cluster.Named(cluster.Volume), cancellation);
        foreach (string claim in cluster.Replicas)
        {
            await DemandAsync(Resources.PersistentVolumeClaims, cluster.Named(claim), cancellation);
        }
    }

    public async Task<TenantKeys> ReadSourceAsync(HostedCluster cluster, CancellationToken cancellation)
    {
        await DemandAsync(Resources.PersistentVolumeClaims, cluster.Named(cluster.Source), cancellation);
        return TenantKeys.Read(await DemandAsync(Resources.Secrets, cluster.Named(cluster.Source), cancellation));
    }

    /// <summary>Creates a Secret that the cluster owns, or replaces its content unless that is current.</summary>
    public async Task WriteSecretAsync(HostedCluster cluster, string name, Func<KubeObject, bool> isCurrent, Func<JsonObject> data,
        CancellationToken cancellation)
    {
        KubeObject? there = await client.FindAsync(Resources.Secrets, cluster.Named(name), cancellation);
        if (there is not null)
        {
            DemandOwn(cluster, there);
            if (isCurrent(there))
            {
                return;
            }
        }

        JsonObject secret = new TenantObjects(cluster, settings).Secret(name, data()).OwnedBy(cluster.Object);
        JsonNode metadata = secret["metadata"]!;
        metadata["annotations"] = new JsonObject
        {
            [IssuedAnnotation] = KubeTime.Format(time.GetUtcNow()),
            [EndpointAnnotation] = settings.Endpoint
        };
        metadata["resourceVersion"] = there?.ResourceVersion;
        await (there is null ? client.CreateAsync(Resources.Secrets, cluster.Object.Namespace, secret, cancellation)
            : client.UpdateAsync(Resources.Secrets, there.Key, secret, cancellation));
    }

    public async Task<KubeObject> FindOrCreateAsync(GroupVersionResource resource, ObjectKey key, Func<JsonObject> make,
        CancellationToken cancellation) =>
        await client.FindAsync(resource, key, cancellation) ?? await client.CreateAsync(resource, key.Namespace, make(), cancellation);

    private bool IsCurrent(KubeObject kubeconfig) => kubeconfig.Annotations.GetValueOrDefault(EndpointAnnotation) == settings.Endpoint
        && KubeTime.TryParse(kubeconfig.Annotations.GetValueOrDefault(IssuedAnnotation), out DateTimeOffset issued)
        && time.GetUtcNow() - issued < ReissueAfter;

    /// <summary>Refuses keys that another Cluster has, because a kubeconfig of this one would administer that one too.</summary>
    private async Task DemandUnusedAsync(HostedCluster cluster, TenantKeys keys, CancellationToken cancellation)
    {
        KubeList all = await client.ListAsync(HostedCluster.Resource, cluster.Object.Namespace, cancellation);
        foreach (KubeObject other in all.Items.Where(c => c.Uid != cluster.Object.Uid))
        {
            KubeObject? secret = await client.FindAsync(Resources.Secrets, cluster.Named(new HostedCluster(other).Volume), cancellation);
            if (secret is not null && TenantKeys.EntryOf(secret, TenantKeys.TokenName) == keys.Token)
            {
                throw new HostingException($"the Cluster {other.Name} uses the keys of {cluster.Source}; delete it first, or fork it")
                {
                    IsPassing = other.IsDeleting,
                };
            }
        }
    }

    /// <summary>Reads a volume's claim or Secret, and checks that a manager made it.</summary>
    private async Task<KubeObject> DemandAsync(GroupVersionResource resource, ObjectKey key, CancellationToken cancellation) =>
        await client.FindAsync(resource, key, cancellation) is { IsDeleting: false } found && found.Labels.ContainsKey(HostedCluster.Label)
            ? found
            : throw new HostingException($"the {(resource == Resources.Secrets ? "Secret" : "claim")} {key.Name} is missing, is being "
                + $"deleted, or lacks the label {HostedCluster.Label}; put it back, or delete this Cluster");
}
