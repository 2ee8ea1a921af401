using System.Collections.Concurrent;
using System.Text.Json;
using Kapell.Client;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Disruptions;

/// <summary>Reads the replica counts of workloads that have no informer here, such as custom resources. Thread-safe.</summary>
internal sealed class WorkloadScales(KubeClient client)
{
    private readonly ConcurrentDictionary<(string ApiVersion, string Kind), GroupVersionResource> _scalable = new();

    /// <summary>Returns the owner's resource; null if it is not served or has no scale subresource.</summary>
    public async Task<GroupVersionResource?> FindAsync(OwnerReference owner, CancellationToken cancellation)
    {
        if (_scalable.TryGetValue((owner.ApiVersion, owner.Kind), out GroupVersionResource known))
        {
            return known;
        }

        if (owner.ApiVersion.Split('/') is not [string group, string version])
        {
            return null; // the only scalable kind of the core group, ReplicationController, has an informer
        }

        JsonElement[] served;
        try
        {
            string path = $"/apis/{Uri.EscapeDataString(group)}/{Uri.EscapeDataString(version)}";
            served = [.. (await client.GetPathAsync(path, cancellation)).Root.Items("resources")];
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }

        string? plural = served.Where(r => r.Text("kind") == owner.Kind).Select(static r => r.Text("name"))
            .FirstOrDefault(name => Array.Exists(served, r => r.Text("name") == name + "/scale"));
        return plural is null ? null : _scalable[(owner.ApiVersion, owner.Kind)] = new GroupVersionResource(group, version, plural);
    }

    /// <summary>Returns spec.replicas of the owner's scale; null if the owner was deleted or recreated.</summary>
    public async Task<long?> ReplicasAsync(GroupVersionResource resource, string ns, OwnerReference owner, CancellationToken cancellation)
    {
        try
        {
            KubeObject scale = await client.GetAsync(resource, new ObjectKey(ns, owner.Name), RequestOptions.For("scale"), cancellation);
            return scale.Uid == owner.Uid ? scale.Spec.Long("replicas") : null;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The CRD may have lost its scale subresource, which must not be read as a deleted owner.
            _scalable.TryRemove((owner.ApiVersion, owner.Kind), out _);
            if (await FindAsync(owner, cancellation) is null)
            {
                throw;
            }

            return null;
        }
    }
}
