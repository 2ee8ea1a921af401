using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Component;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary><c>kapell simulated-nodes</c>: nodes without machines, for trying out large clusters.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class SimulatedNodesCommand
{
    private const int ZonesUsual = 3;

    /// <summary>Runs the simulated nodes until <paramref name="stopping"/> is cancelled.</summary>
    /// <returns>The exit code; 2 if the command could not start.</returns>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell simulated-nodes",
            "Registers nodes that exist only as data, and simulates the pods scheduled to them: they start, become ready, run and end by "
                + "rules.\n" +
            $"What a pod does follows from its annotation {SimulationRules.Annotation} (such as after=30s,exit=1), the rule for its image, "
                + $"or its command.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Path of the kubeconfig for the API server.");
        FlagValue<int> nodes = flags.Int("nodes", 1, $"Number of nodes; at most {FleetOptions.NodesMax}.");
        FlagValue<string> cpu = flags.String("node-cpu", "32", "CPUs per node.");
        FlagValue<string> memory = flags.String("node-memory", "128Gi", "Memory per node.");
        FlagValue<int> pods = flags.Int("node-pods", 110, "Pods per node; at most 250.");
        FlagValue<int> limit = flags.Int("max-nodes", 0, "The most nodes an autoscaler may scale to; 0: same as --nodes.");
        FlagValue<string> provider = flags.String("provider-address", "",
            "Where an autoscaler can add and remove nodes: unix:///PATH or 127.0.0.1:PORT, with upstream's externalgrpc protocol; empty "
                + "for nowhere.");
        FlagValue<string> rules = flags.String("rules", "",
            "File with a line for each image: its name, a space, and what its containers do.");
        FlagValue<string> group = flags.String("node-group", "",
            "The value of the nodes' label kapell.io/node-group. With it they have no taint, and take the pods of any namespace.");
        FlagValue<bool> copies = flags.Bool("copies", false,
            $"Register no nodes; simulate the existing ones with the label {FleetOptions.CopyLabel}, as a fork of a cluster has them.");
        FlagValue<bool> claims = flags.Bool("bind-claims", false, "Give the local-path claims of their pods volumes without files.");
        flags.Examples.Add("kapell simulated-nodes --kubeconfig=/etc/kubernetes/admin.conf --nodes=100");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            if (kubeconfig.Value.Length == 0)
            {
                throw new FlagException("--kubeconfig is needed: the API server to register with");
            }

            FleetOptions options = new()
            {
                Nodes = InRange("nodes", nodes.Value, FleetOptions.NodesMax, provider.Value.Length > 0 ? 0 : 1),
                NodesLimit = provider.Value.Length > 0 ? InRange("max-nodes", Math.Max(nodes.Value, limit.Value), FleetOptions.NodesMax)
                    : 0,
                PodsPerNode = InRange("node-pods", pods.Value, 250), Cpus = Amount("node-cpu", cpu.Value),
                // The nodes of an autoscaler's node group must be identical, so they share one zone.
                MemoryBytes = Amount("node-memory", memory.Value), Zones = provider.Value.Length > 0 ? 1 : ZonesUsual,
                BindsClaims = claims.Value,
                Group = Names.IsLabelValue(group.Value).Count == 0 ? group.Value
                    : throw new FlagException("--node-group is no label's value"),
            };
            RestConfig config = Kubeconfig.LoadRestConfig(kubeconfig.Value);
            options = !copies.Value ? options : provider.Value.Length > 0 ? throw new FlagException("--copies cannot have a provider")
                : options with { Copies = await ListCopiesAsync(config, time, stopping) };
            await RunAsync(options, provider.Value, ReadRules(rules.Value), config, time, seed, logs, stopping);
        });
    }

    private static async Task<string[]> ListCopiesAsync(RestConfig config, TimeProvider time, CancellationToken stopping)
    {
        using KubeClient client = new(config, time);
        KubeList all = await client.ListAsync(Resources.Nodes, "", new ListOptions { LabelSelector = FleetOptions.CopyLabel }, stopping);
        return [.. all.Items.Select(static n => n.Name).Order(StringComparer.Ordinal).Take(FleetOptions.NodesMax / 2)];
    }

    /// <param name="providerAddress">The address of the externalgrpc server; empty to serve no autoscaler.</param>
    internal static async Task RunAsync(
        FleetOptions options, string providerAddress, SimulationRules rules, RestConfig config, TimeProvider time, ulong seed,
        ILoggerFactory logs, CancellationToken stopping)
    {
        using KubeClient client = new(config.WithUserAgent("kapell-simulated-nodes"), time, logs);
        InformerFactory informers = new(client, time, new Prng(seed), logs);
        ILogger log = logs.CreateLogger("Kapell.SimulatedNodes");
        FleetNodes nodes = new(client, options, time, log);
        FleetPods pods = new(client, informers, options, nodes.Members, rules, time, log);
        List<Func<CancellationToken, Task>> loops = [informers.RunAsync, pods.RunAsync, nodes.RunAsync];
        if (options.BindsClaims)
        {
            loops.Add(new FleetVolumes(client, informers, node => nodes.Members.Has(options.NumberOf(node)), time, log).RunAsync);
        }

        await using FleetProvider? provider = providerAddress.Length > 0
            ? await FleetProvider.StartAsync(providerAddress, nodes, options, stopping) : null;
        try
        {
            await nodes.BeginAsync(stopping);
            await Supervisor.RunAsync(loops, stopping);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Cancellation is the normal result of a requested stop.
        }
    }

    private static SimulationRules ReadRules(string path)
    {
        SimulationRules rules = new();
        foreach (string line in path.Length > 0 ? File.ReadAllLines(path) : [])
        {
            string[] parts = line.Split((char[]?)null, 2, StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
            if (parts.Length == 0 || parts[0].StartsWith('#'))
            {
                continue;
            }

            try
            {
                rules.ForImage(parts[0], parts.Length > 1 ? parts[1] : "");
            }
            catch (FormatException e)
            {
                throw new FlagException($"--rules {path}: image {parts[0]}: {e.Message}");
            }
        }

        return rules;
    }

    private static int InRange(string flag, int value, int max, int min = 1) =>
        value >= min && value <= max ? value : throw new FlagException($"--{flag}={value}: must be from {min} to {max}");

    private static decimal Amount(string flag, string text) =>
        Quantity.TryParse(text, out Quantity amount) && amount.Sign > 0 ? amount.MilliValue / 1000m
            : throw new FlagException($"--{flag}={text}: not an amount such as 8 or 64Gi");
}
