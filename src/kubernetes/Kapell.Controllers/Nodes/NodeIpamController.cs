using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Machinery;

namespace Kapell.Controllers.Nodes;

/// <summary>
/// Allocates to each node one pod CIDR from each cluster CIDR. It runs a single worker, which treats the CIDRs of cached nodes and its own
/// recent allocations as used.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/nodeipam</remarks>
internal sealed class NodeIpamController : IReconciler<ObjectKey>
{
    private readonly KubeClient _client;
    private readonly EventRecorder _events;
    private readonly Informer _nodes;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly CidrBlocks[] _blocks;
    // Allocations not yet in the cache; used only by the worker.
    private readonly Dictionary<string, string[]> _given = new(StringComparer.Ordinal);

    private NodeIpamController(ControllerContext context, CidrBlocks[] blocks)
    {
        _client = context.ClientFor("node-controller");
        _events = context.RecorderFor("cidrAllocator", _client);
        _blocks = blocks;
        _nodes = context.Informers.For(Resources.Nodes);
        _queue = context.Queue();
        _nodes.AddHandler(InformerHandler.ForAll(n => _queue.Add(n.Key)));
    }

    public string Name => "node-ipam-controller";

    public static IController? Create(ControllerContext context)
    {
        static bool IsIpv6(string range) => range.Contains(':', StringComparison.Ordinal);
        string[] ranges = context.Options.ClusterCidr.Split(',', StringSplitOptions.TrimEntries);
        if (ranges.DistinctBy(IsIpv6).Count() < ranges.Length)
        {
            throw new Base.FlagException($"--cluster-cidr={context.Options.ClusterCidr}: give one range, or one of IPv4 and one of IPv6");
        }

        CidrBlocks[] blocks = Array.ConvertAll(ranges, range =>
        {
            int mask = IsIpv6(range) ? context.Options.NodeCidrMaskSizeIpv6 : context.Options.NodeCidrMaskSize;
            return CidrBlocks.Parse(range, mask)
                ?? throw new Base.FlagException($"--cluster-cidr={range}: no range that can be cut into blocks of /{mask}");
        });
        NodeIpamController c = new(context, blocks);
        return new QueueController<ObjectKey>(c, c._queue, 1, [c._nodes], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_nodes.Get(key) is not { } node)
        {
            _given.Remove(key.Name);
            return ReconcileResult.Done;
        }

        if (node.Spec.Text("podCIDR").Length > 0)
        {
            _given.Remove(key.Name);
            return ReconcileResult.Done;
        }

        HashSet<string> taken = [.. _nodes.List().Select(n => n.Spec.Text("podCIDR")), .. _given.Values.SelectMany(static g => g),
            .. _nodes.List().SelectMany(static n => n.Spec.Items("podCIDRs")).Select(static c => c.GetString() ?? "")];
        string[] blocks = _given.GetValueOrDefault(key.Name) ?? [.. _blocks.Select(b => b.FirstFree(taken)).OfType<string>()];
        if (blocks.Length < _blocks.Length) // podCIDRs is immutable, so a node gets all families at once
        {
            _events.Normal(node, "CIDRNotAvailable", $"Node {node.Name} status is now: CIDRNotAvailable");
            return ReconcileResult.After(TimeSpan.FromSeconds(30));
        }

        _given[key.Name] = blocks;
        JsonObject patch = new()
        {
            ["metadata"] = new JsonObject { ["uid"] = node.Uid },
            ["spec"] = new JsonObject
            {
                ["podCIDR"] = blocks[0], ["podCIDRs"] = new JsonArray([.. blocks.Select(static b => (JsonNode?)b)]),
            },
        };
        try
        {
            await _client.PatchAsync(Resources.Nodes, key, PatchKind.Strategic, patch, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            _given.Remove(key.Name);
        }

        return ReconcileResult.Done;
    }
}
