using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Core.Devices;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Writes the allocation and the reservation for a pod into a ResourceClaim's status.</summary>
internal sealed class ClaimWriter(KubeClient client)
{
    private const int TriesMax = 5;
    private const int UsersMax = 256;
    private static readonly RequestOptions Status = RequestOptions.For("status");

    /// <param name="allocation">Null if the claim is already allocated.</param>
    /// <returns>The updated claim.</returns>
    /// <exception cref="DeviceException">The claim changed concurrently or cannot be reserved for more pods.</exception>
    public async Task<KubeObject> WriteAsync(KubeObject claim, JsonObject? allocation, KubeObject pod, CancellationToken stopping)
    {
        for (int tries = 1; ; tries++)
        {
            try
            {
                // Add the finalizer first, so that an allocated claim cannot be deleted.
                KubeObject held = allocation is null ? claim : await HoldAsync(claim, stopping);
                return await client.UpdateAsync(DeviceApi.Claims, claim.Key, WithUser(held, allocation, pod), Status, stopping);
            }
            catch (StatusException e) when (e.IsConflict && tries < TriesMax)
            {
                KubeObject now = await client.GetAsync(DeviceApi.Claims, claim.Key, stopping);
                if (allocation is not null && IsSame(allocation, now))
                {
                    allocation = null; // another pod of the PodGroup has written the shared allocation
                }

                if (now.Uid != claim.Uid || now.IsDeleting || now.Status.Has("allocation") != allocation is null)
                {
                    throw new DeviceException($"claim {claim.Key} was modified concurrently");
                }

                claim = now;
            }
        }
    }

    /// <summary>Removes a pod from the claim's consumers, and deallocates the claim if it was the last.</summary>
    public async Task WithdrawAsync(ObjectKey key, KubeObject pod, CancellationToken stopping)
    {
        for (int tries = 1; ; tries++)
        {
            JsonObject changed = (await client.GetAsync(DeviceApi.Claims, key, stopping)).ToNode();
            JsonObject status = changed.ObjectOrNew("status");
            JsonArray users = status.Array("reservedFor") ?? [];
            users.RemoveAll(u => u.Text("uid") == pod.Uid);
            if (users.Count == 0)
            {
                status.Clear();
            }

            try
            {
                await client.UpdateAsync(DeviceApi.Claims, key, changed, Status, stopping);
                return;
            }
            catch (StatusException e) when (e.IsConflict && tries < TriesMax)
            {
                // The driver or another consumer has changed the claim: read it again.
            }
        }
    }

    private static bool IsSame(JsonObject allocation, KubeObject claim)
    {
        static string Text(JsonElement result) =>
            $"{result.Text("request")} {result.Text("driver")} {result.Text("pool")} {result.Text("device")}";
        return claim.Status.Has("allocation") && Allocation.ResultsOf(claim.Status.Get("allocation")).Select(Text)
            .SequenceEqual(Allocation.ResultsOf(KubeObject.From(allocation).Root).Select(Text));
    }

    private async Task<KubeObject> HoldAsync(KubeObject claim, CancellationToken stopping)
    {
        if (claim.Metadata.Items("finalizers").Any(static f => f.GetString() == ClaimMarks.Finalizer))
        {
            return claim;
        }

        JsonObject held = claim.ToNode();
        JsonObject metadata = held.ObjectOrNew("metadata");
        JsonArray finalizers = metadata.Array("finalizers") ?? [];
        finalizers.Add((JsonNode)ClaimMarks.Finalizer);
        metadata["finalizers"] = finalizers.Parent is null ? finalizers : finalizers.DeepClone();
        return await client.UpdateAsync(DeviceApi.Claims, claim.Key, held, stopping);
    }

    private static JsonObject WithUser(KubeObject claim, JsonObject? allocation, KubeObject pod)
    {
        JsonObject changed = claim.ToNode();
        JsonObject status = changed.ObjectOrNew("status");
        JsonArray users = status.Array("reservedFor") ?? [];
        if (!users.Any(u => u.Text("uid") == pod.Uid))
        {
            if (users.Count >= UsersMax)
            {
                throw new DeviceException($"claim {claim.Key} has {UsersMax} users already");
            }

            users.Add((JsonNode)new JsonObject { ["resource"] = "pods", ["name"] = pod.Name, ["uid"] = pod.Uid });
        }

        status["reservedFor"] = users.Parent is null ? users : users.DeepClone();
        if (allocation is not null)
        {
            status["allocation"] = allocation.DeepClone();
        }

        return changed;
    }
}
