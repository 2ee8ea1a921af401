using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary>Registers the simulated nodes and renews their leases, spread evenly over a real kubelet's renewal interval.</summary>
internal sealed class FleetNodes(KubeClient client, FleetOptions options, TimeProvider time, ILogger log)
{
    private const string LeaseNamespace = "kube-node-lease";
    private const int AtOnce = 256; // high, because real kubelets send their requests independently
    private const int LeaseSeconds = 40;
    private const int StatusEveryRounds = 30;
    private static readonly TimeSpan Round = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);
    private static readonly IReadOnlySet<string> NoPressure = new HashSet<string>();
    private static readonly RuntimeHealth Health = new(true, "", "simulated", "1");
    private readonly RuntimeAbilities _abilities = new();
    private readonly Channel<int> _new = Channel.CreateBounded<int>(FleetOptions.NodesMax);

    public FleetMembers Members { get; } = new();

    /// <summary>Determines the initial set of nodes. Must complete before pods are simulated.</summary>
    public async Task BeginAsync(CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                await TakeOverAsync(stopping);
                return;
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                Log.TaskFailed(log, "simulated nodes", Log.Text(e)); // the API server may be starting
                await time.DelayAsync(Patience, stopping);
            }
        }
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        await EachAsync(Members.All(), (_, number, token) => RegisterAsync(number, token), stopping);
        Log.FleetReady(log, Members.Count);
        await Supervisor.RunAsync([KeepAsync, RegisterNewAsync], stopping);
    }

    /// <summary>Adds nodes, which register at once.</summary>
    public void Grow(int by)
    {
        foreach (int number in Members.Grow(by))
        {
            _new.Writer.TryWrite(number); // cannot fail: the channel holds NodesMax entries
        }
    }

    /// <summary>Deletes a node and its lease. Pods that are still on the node are left to the pod garbage collector.</summary>
    public async Task RemoveAsync(int number, CancellationToken cancellation)
    {
        if (!Members.Remove(number))
        {
            throw new ArgumentException("no such node is simulated");
        }

        string name = options.NameOf(number);
        await DeleteAsync(Resources.Nodes, new ObjectKey("", name), cancellation);
        await DeleteAsync(Resources.Leases, new ObjectKey(LeaseNamespace, name), cancellation);
    }

    /// <summary>Builds the Node object that a simulated node registers.</summary>
    public JsonObject Describe(int number)
    {
        (KubeletOptions kubelet, MachineInfo machine) = About(number);
        JsonObject node = NodeObject.New(kubelet, machine);
        string range = FleetOptions.Text(FleetOptions.PodsOf(number)) + "/24";
        JsonObject spec = (JsonObject)node["spec"]!;
        (spec["podCIDR"], spec["podCIDRs"], spec["providerID"]) = (range, new JsonArray(range), options.ProviderIdOf(number));
        node["status"] = Status(kubelet, machine);
        return node;
    }

    private async Task RegisterNewAsync(CancellationToken stopping)
    {
        await foreach (int first in _new.Reader.ReadAllAsync(stopping))
        {
            List<int> numbers = [first];
            while (_new.Reader.TryRead(out int next))
            {
                numbers.Add(next);
            }

            await EachAsync([.. numbers], (_, number, token) => RegisterAsync(number, token), stopping);
        }
    }

    private async Task KeepAsync(CancellationToken stopping)
    {
        for (int round = 1; ; round++)
        {
            DateTimeOffset began = time.GetSteadyNow();
            int current = round;
            int[] numbers = Members.All();
            Lazy<Task<HashSet<int>>> registered = new(() => ListRegisteredAsync(stopping));
            await EachAsync(numbers, async (place, number, token) =>
            {
                TimeSpan early = began + (Round * ((double)place / numbers.Length)) - time.GetSteadyNow();
                if (early > TimeSpan.FromMilliseconds(1))
                {
                    await time.DelayAsync(early, token);
                }

                if (Members.Has(number))
                {
                    await RenewAsync(number, token);

                    // The status also registers a deleted node again. Until then, a group's autoscaler takes it for one that starts.
                    if (current % StatusEveryRounds == number % StatusEveryRounds
                        || (options.Group.Length > 0 && !(await registered.Value).Contains(number)))
                    {
                        await SendStatusAsync(number, token);
                    }
                }
            }, stopping);
            TimeSpan rest = began + Round - time.GetSteadyNow();
            if (rest > TimeSpan.Zero)
            {
                await time.DelayAsync(rest, stopping);
            }
        }
    }

    private async Task<HashSet<int>> ListRegisteredAsync(CancellationToken cancellation) =>
        [.. (await client.ListAsync(Resources.Nodes, "", new ListOptions { MetadataOnly = true }, cancellation)).Items
            .Select(node => options.NumberOf(node.Name))];

    /// <param name="work">Receives the index in the list and the node's number.</param>
    private async Task EachAsync(int[] numbers, Func<int, int, CancellationToken, Task> work, CancellationToken stopping) =>
        await Parallel.ForAsync(0, numbers.Length, new ParallelOptions { MaxDegreeOfParallelism = AtOnce, CancellationToken = stopping },
            async (i, token) =>
        {
            try
            {
                await work(i, numbers[i], token);
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                Log.TaskFailed(log, "simulated node " + options.NameOf(numbers[i]), Log.Text(e)); // The next round retries.
            }
        });

    private async Task RegisterAsync(int number, CancellationToken cancellation)
    {
        try
        {
            await (options.Copies is null ? client.CreateAsync(Resources.Nodes, "", Describe(number), cancellation)
                : SendStatusAsync(number, cancellation));
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            await SendStatusAsync(number, cancellation);
        }

        await RenewAsync(number, cancellation);
    }

    private async Task RenewAsync(int number, CancellationToken cancellation)
    {
        string name = options.NameOf(number);
        JsonObject spec = new()
        {
            ["holderIdentity"] = name, ["leaseDurationSeconds"] = LeaseSeconds,
            ["renewTime"] = KubeTime.FormatMicro(time.GetUtcNow()),
        };
        ObjectKey key = new(LeaseNamespace, name);
        try
        {
            await client.PatchAsync(Resources.Leases, key, PatchKind.Merge, new JsonObject { ["spec"] = spec }, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            await client.CreateAsync(Resources.Leases, key.Namespace, new JsonObject
            {
                ["apiVersion"] = "coordination.k8s.io/v1", ["kind"] = "Lease",
                ["metadata"] = new JsonObject { ["name"] = name, ["namespace"] = key.Namespace },
                ["spec"] = spec.DeepClone(),
            }, cancellation);
        }
    }

    private async Task SendStatusAsync(int number, CancellationToken cancellation)
    {
        (KubeletOptions kubelet, MachineInfo machine) = About(number);
        JsonObject status = Status(kubelet, machine);
        JsonObject patch = new() { ["status"] = options.Copies is null ? status
            : new JsonObject { ["conditions"] = status["conditions"]?.DeepClone() } };
        try
        {
            await client.PatchAsync(Resources.Nodes, new ObjectKey("", kubelet.NodeName), PatchKind.Strategic, patch,
                RequestOptions.For("status"), cancellation);
        }
        catch (StatusException e) when (e.IsNotFound && options.Copies is not null)
        {
            Members.Remove(number);
        }
        catch (StatusException e) when (e.IsNotFound && Members.Has(number))
        {
            await RegisterAsync(number, cancellation);
        }
    }

    /// <summary>Adopts the nodes of an earlier run and deletes the surplus. With an autoscaler, nodes up to its limit are kept.</summary>
    private async Task TakeOverAsync(CancellationToken cancellation)
    {
        if (options.Alone.Length > 0 || options.Copies is not null)
        {
            Array.ForEach(options.Copies ?? [options.Alone], name => Members.Add(options.NumberOf(name)));
            return;
        }

        KubeList all = await client.ListAsync(Resources.Nodes, "", new ListOptions { LabelSelector = FleetOptions.Label }, cancellation);
        int limit = Math.Max(options.Nodes, options.NodesLimit);
        foreach (KubeObject node in all.Items)
        {
            if (options.NumberOf(node.Name) is >= 0 and int number && number < limit)
            {
                Members.Add(number);
            }
            else
            {
                await client.DeleteAsync(Resources.Nodes, node.Key, new DeleteOptions { PreconditionUid = node.Uid }, cancellation);
            }
        }

        Members.Grow(Math.Max(0, options.Nodes - Members.Count));
    }

    private async Task DeleteAsync(GroupVersionResource resource, ObjectKey key, CancellationToken cancellation)
    {
        try
        {
            await client.DeleteAsync(resource, key, DeleteOptions.None, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The object was already deleted.
        }
    }

    private JsonObject Status(KubeletOptions kubelet, MachineInfo machine) =>
        NodeObject.Status(kubelet, machine, Health, _abilities, [], NoPressure, default, time.GetUtcNow());

    private (KubeletOptions Kubelet, MachineInfo Machine) About(int number)
    {
        string name = options.NameOf(number);
        Dictionary<string, string> group = options.Group.Length > 0 ? new() { ["kapell.io/node-group"] = options.Group } : [];
        KubeletOptions kubelet = new()
        {
            NodeName = name, NodeIps = [FleetOptions.AddressOf(number)], RootDir = "", PodLogsDir = "", RuntimeEndpoint = "",
            MaxPods = options.PodsPerNode,
            Taints = options.Alone.Length + options.Group.Length > 0 ? [] : [(FleetOptions.Label, "true", "NoSchedule")],
            NodeLabels = options.Alone.Length > 0 ? group : new Dictionary<string, string>(group)
            {
                [FleetOptions.Label] = "true", ["topology.kubernetes.io/region"] = "simulated",
                ["topology.kubernetes.io/zone"] = $"simulated-{(char)('a' + (number % options.Zones))}",
            },
        };
        MachineInfo machine = new()
        {
            Cpus = options.Cpus, MemoryBytes = options.MemoryBytes, StorageBytes = 1L << 40, OomScoreMin = -1000, MachineId = name,
            BootId = name,
            KernelVersion = Health.Name, OsImage = Health.Name,
        };
        return (kubelet, machine);
    }
}
