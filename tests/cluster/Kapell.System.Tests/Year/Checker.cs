using System.Diagnostics;
using System.Net.Http.Headers;
using Kapell.SystemTests.Ageing;
using Kapell.SystemTests.Drills;
using Kapell.SystemTests.Year.Cluster;
using Kapell.TestKit;

namespace Kapell.SystemTests.Year;

/// <summary>Judges a cluster by the ledger and by probes of its own, and <c>kapell status</c> by them.</summary>
internal sealed class Checker(YearCluster cluster)
{
    private const int SamplesMin = 12;
    private static readonly TimeSpan EpisodeMin = TimeSpan.FromSeconds(10);

    // The ledger fills the first three. A node keeps the images of each pod that it has run, and a server its last damaged store.
    // Backups expire after a week of steady time, so the year's jumps expire none.
    private static readonly string[] MayGrow =
        ["memory-KiB", "/kapell/volumes/", "/kapell/consul/", "/kapell/containerd/", "/kapell/etcd.damaged-", "/kapell/backups/"];

    private readonly List<Dictionary<string, long>> _samples = [];
    private readonly Dictionary<Machine, Canary> _canaries = [];

    private Owner Owner => cluster.Owner;

    /// <summary>
    /// Asserts that a crashed container restarts on each machine that the steps leave alone, with or without a server. If the only step
    /// harms one of three servers, the others must take writes.
    /// </summary>
    public async Task DuringEpisodeAsync(Step[] steps)
    {
        Stopwatch lasted = Stopwatch.StartNew();
        await Task.WhenAll(cluster.Machines.ExceptBy(steps.SelectMany(static step => step.Harmed), static m => m.Name).Select(async node =>
        {
            Exception? failure = await Owner.FailureAsync(() => _canaries[node].ProbeRestartAsync(node), Wait.Deadline / 2);
            Assert.True(failure is null, $"During the episode, a crashed container does not restart on {node.Name}: {failure?.Message}");
        }));
        if (steps is [{ Harmed: [string harmed] }] && cluster.Servers.Length > 1 && cluster.Servers.Contains(cluster[harmed]))
        {
            await cluster.Ledger.AssertObjectsAreWrittenAsync();
        }

        await Wait.UntilAsync(() => lasted.Elapsed >= EpisodeMin);
    }

    public async Task AfterEpisodeAsync()
    {
        await Owner.DemandAsync("the application serves", () => Application.ProbeAsync(cluster));
        await cluster.Ledger.CheckAsync(Owner);
        await CheckNodesAsync();
        await OnEachAsync(cluster.Machines, "no daemon is dead or frozen", static machine =>
            machine.RunAsync("! ps -eo stat,args | grep ^T && grep -q . /proc/$(head -1 /var/lib/kapell/dns/standby.pid)/cmdline"));
        await OnEachAsync(cluster.Servers, "a backup can be saved", static server =>
            server.RunAsync("rm -f /tmp/probe.backup; kapell backup save /tmp/probe.backup"));
        await OnEachAsync(cluster.Machines, "kapell status is healthy, as the cluster is", static async machine =>
        {
            ServerStatus status = await ServerStatus.ReadAsync(machine.Shell);
            Assert.True(status.IsHealthy, $"{machine.Name}: {status}");
        });
        await CheckGrowthAsync();
        cluster.Journal.Write("all is right");
    }

    /// <summary>Probes first the pods that have lived through the episode, and then replaces them.</summary>
    private async Task CheckNodesAsync()
    {
        Machine[] nodes = cluster.Machines;
        Machine server = cluster.Servers[0];
        string setting = $"check-{_samples.Count}";
        await Owner.DemandAsync("a ConfigMap can be changed", () => server.RunAsync(Canary.Configure(setting)));
        await OnEachAsync(nodes, "a mounted ConfigMap follows its change", node => ReadCanaryAsync(node, setting));
        await OnEachAsync(nodes, "a pod's token is accepted", ProbeTokenAsync);
        await OnEachAsync(nodes, "a crashed container restarts", node => _canaries[node].ProbeRestartAsync(node));

        string[] former = [.. _canaries.Values.Select(static canary => canary.Pod)];
        await Owner.DemandAsync("pods can be deleted", () =>
            server.RunAsync($"kubectl delete pod {string.Join(' ', former)} --ignore-not-found --wait=false"));
        await OnEachAsync(nodes, "a new pod starts", async node =>
            Assert.DoesNotContain((await ReadCanaryAsync(node, setting)).Pod, former));
    }

    private async Task<Canary> ReadCanaryAsync(Machine node, string setting)
    {
        Canary canary = await Canary.ReadAsync(node);
        Assert.True(canary.Setting == setting, $"{canary.Pod} on {node.Name} reads {canary.Setting}, not {setting}");
        lock (_canaries)
        {
            return _canaries[node] = canary;
        }
    }

    private async Task ProbeTokenAsync(Machine node)
    {
        Canary canary = await Canary.ReadAsync(node);
        foreach (Machine server in cluster.Servers)
        {
            using HttpRequestMessage request = new(HttpMethod.Get, new Uri(ServerLink.ApiServer, "/api"));
            request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", canary.Token);
            using HttpResponseMessage response = await cluster.LinkTo(server).Http.SendAsync(request);
            Assert.True(response.IsSuccessStatusCode, $"the token of {canary.Pod} on {node.Name}: {response.StatusCode} at {server.Name}");
        }
    }

    private async Task CheckGrowthAsync()
    {
        Dictionary<string, long>[] machines = await Task.WhenAll(cluster.Machines.Select(static m => Gauges.SampleMachineAsync(m.Shell)));

        // A sum over the machines does not change when a pod moves.
        _samples.Add(machines.SelectMany(static gauges => gauges)
            .Where(static gauge => !MayGrow.Any(word => gauge.Key.Contains(word, StringComparison.Ordinal)))
            .GroupBy(static gauge => gauge.Key).ToDictionary(static same => same.Key, static same => same.Sum(static g => g.Value)));
        cluster.Journal.WriteSample(_samples[^1]);
        string[] grown = _samples.Count < SamplesMin ? [] : [.. Growth.FindDespiteFaults(_samples)];
        Assert.True(grown.Length == 0, $"In {_samples.Count - 1} episodes, {string.Join("; ", grown)}");
    }

    private Task OnEachAsync(Machine[] machines, string claim, Func<Machine, Task> probe) =>
        Owner.DemandAsync(claim, () => Task.WhenAll(machines.Select(probe)));
}
