using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Node;

/// <summary>Renews the node's Lease, the heartbeat that tells the control plane that this kubelet is running.</summary>
internal sealed class NodeLease(KubeClient client, KubeletOptions options, TimeProvider time, Prng random, ILogger log)
{
    
    private static readonly TimeSpan RetryMin = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan RetryMax = TimeSpan.FromSeconds(3);
    private readonly ObjectKey _key = new("kube-node-lease", options.NodeName);

    public async Task RunAsync(CancellationToken cancellation)
    {
        KubeObject? held = null;
        TimeSpan retry = RetryMin;
        while (true)
        {
            // Add up to 4 % jitter, as upstream does, so that the nodes' heartbeats do not synchronize.
            TimeSpan wait = options.LeaseInterval * (1 + (0.04 * random.NextDouble()));
            try
            {
                held = await RenewAsync(held, cancellation);
                retry = RetryMin;
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.TaskFailed(log, "renewing the node's lease", Log.Text(e));
                held = null;
                wait = retry;
                retry = retry * 2 < RetryMax ? retry * 2 : RetryMax;
            }

            await time.DelayAsync(wait, cancellation);
        }
    }

    private async Task<KubeObject> RenewAsync(KubeObject? held, CancellationToken cancellation)
    {
        if (held is null)
        {
            try
            {
                held = await client.GetAsync(Resources.Leases, _key, cancellation);
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                return await client.CreateAsync(Resources.Leases, _key.Namespace, await LeaseAsync(null, cancellation), cancellation);
            }
        }

        return await client.UpdateAsync(Resources.Leases, _key, await LeaseAsync(held, cancellation), cancellation);
    }

    private async Task<JsonObject> LeaseAsync(KubeObject? held, CancellationToken cancellation)
    {
        JsonObject lease = held?.ToNode() ?? new JsonObject
        {
            ["apiVersion"] = "coordination.k8s.io/v1", ["kind"] = "Lease",
            ["metadata"] = new JsonObject { ["name"] = _key.Name, ["namespace"] = _key.Namespace },
        };
        JsonObject metadata = (JsonObject)lease["metadata"]!;
        if (metadata["ownerReferences"] is null && await NodeUidAsync(cancellation) is { Length: > 0 } uid)
        {
            metadata["ownerReferences"] = new JsonArray(
                (JsonNode)new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Node", ["name"] = options.NodeName, ["uid"] = uid });
        }

        lease["spec"] = new JsonObject
        {
            ["holderIdentity"] = options.NodeName, ["leaseDurationSeconds"] = (int)Math.Round(options.LeaseInterval.TotalSeconds * 4),
            ["renewTime"] = KubeTime.FormatMicro(time.GetUtcNow()),
        };
        return lease;
    }

    private async Task<string> NodeUidAsync(CancellationToken cancellation)
    {
        try
        {
            return (await client.GetAsync(Resources.Nodes, new ObjectKey("", options.NodeName), cancellation)).Uid;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return "";
        }
    }
}
