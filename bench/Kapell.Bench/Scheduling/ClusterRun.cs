using System.Diagnostics;
using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Bench.Measuring;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Bench.Scheduling;

/// <summary>One component's CPU time per pod and its resident memory.</summary>
internal sealed record ComponentCost(string Name, double CpuMicroseconds, double Megabytes);

/// <summary>One run of the cluster command: starts simulated nodes, creates deployments and measures each component.</summary>
internal sealed class ClusterRun(SchedulingCluster cluster, string kapell, int nodes, int pods, CancellationToken cancellation)
{
    private const int ReplicasMax = 500;
    private static readonly GroupVersionResource Deployments = new("apps", "v1", "deployments");
    private static readonly TimeSpan Idle = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(2);

    public async Task<IReadOnlyList<ComponentCost>> RunAsync(TextWriter output)
    {
        cluster.StartScheduler(kapell + " kube-scheduler");
        cluster.Start("controllers", kapell + " kube-controller-manager", "--leader-elect=false", "--secure-port=0");
        cluster.Start("simulated nodes", kapell + " simulated-nodes", $"--nodes={nodes}");
        await UntilAsync(async () =>
            (await cluster.Client.ListAsync(Resources.Nodes, "", new ListOptions { MetadataOnly = true },
                cancellation)).Items.Count == nodes);

        // Measure the idle cost of the nodes. It is scaled by lease renewals, not by time, because a busy machine renews fewer leases.
        await Task.Delay(Idle, cancellation);
        (Dictionary<string, ServerUsage> before, long first) = (cluster.Usage(), await RenewalsAsync());
        await Task.Delay(Idle, cancellation);
        (Dictionary<string, ServerUsage> began, long second) = (cluster.Usage(), await RenewalsAsync());
        await output.WriteLineAsync("an idle node, CPU µs for each lease renewal: " + string.Join(", ", began.Select(b => string.Create(
            CultureInfo.InvariantCulture, $"{b.Key} {(b.Value.Cpu - before[b.Key].Cpu).TotalMicroseconds / (second - first):F0}"))));
        long start = Stopwatch.GetTimestamp();
        int deployments = (pods + ReplicasMax - 1) / ReplicasMax;
        for (int i = 0; i < deployments; i++)
        {
            await cluster.Client.CreatePatientlyAsync(Deployments, "default",
                Deployment(i, Math.Min(ReplicasMax, pods - (i * ReplicasMax))), cancellation);
        }

        await UntilAsync(async () =>
            (await cluster.Client.ListAsync(Deployments, "default", cancellation)).Items.Sum(
                static d => d.Status.Long("readyReplicas")) == pods);
        TimeSpan took = Stopwatch.GetElapsedTime(start);
        Dictionary<string, ServerUsage> ended = cluster.Usage();
        double idles = (double)(await RenewalsAsync() - second) / Math.Max(1, second - first);
        string leases = await LeasesAsync();
        await output.WriteLineAsync(
            string.Create(CultureInfo.InvariantCulture, $"{nodes} nodes: {pods} pods were ready after {took.TotalSeconds:F0} s; {leases}"));
        return
        [
            .. ended.Select(e => new ComponentCost(
                e.Key, (e.Value.Cpu - began[e.Key].Cpu - ((began[e.Key].Cpu - before[e.Key].Cpu) * idles)).TotalMicroseconds / pods,
                e.Value.ResidentBytes / 1e6)),
        ];
    }

    /// <summary>Reads the number of lease renewals from the API server's request metrics.</summary>
    private async Task<long> RenewalsAsync()
    {
        using HttpRequestMessage request = new(HttpMethod.Get, "metrics");
        using HttpResponseMessage answer = await cluster.Client.SendAsync(request, cancellation);
        string[] lines = (await answer.Content.ReadAsStringAsync(cancellation)).Split('\n');
        return lines.Where(static l => l.StartsWith("apiserver_request_total{", StringComparison.Ordinal)
            && l.Contains("\"leases\"", StringComparison.Ordinal) && l.Contains("\"PATCH\"", StringComparison.Ordinal))
            .Sum(static l => (long)double.Parse(l[(l.LastIndexOf(' ') + 1)..], CultureInfo.InvariantCulture));
    }

    private async Task<string> LeasesAsync()
    {
        KubeList leases = await cluster.Client.ListAsync(Resources.Leases, "kube-node-lease", cancellation);
        DateTimeOffset oldest = leases.Items.Min(static l => DateTimeOffset.Parse(l.Spec.Text("renewTime"), CultureInfo.InvariantCulture));
        return string.Create(CultureInfo.InvariantCulture,
            $"the oldest of {leases.Items.Count} leases was renewed {(DateTimeOffset.UtcNow - oldest).TotalSeconds:F0} s ago");
    }

    private async Task UntilAsync(Func<Task<bool>> holds)
    {
        while (!await holds())
        {
            cluster.ThrowIfSchedulerEnded();
            await Task.Delay(Pause, cancellation);
        }
    }

    private static JsonObject Deployment(int number, int replicas)
    {
        string name = "web-" + number.ToString(CultureInfo.InvariantCulture);
        JsonObject labels = new() { ["app"] = name };
        JsonObject template = new PodShape(Spec: """{"tolerations":[{"key":"kapell.io/simulated","operator":"Exists"}]}""").Create("", "");
        return new JsonObject
        {
            ["apiVersion"] = "apps/v1", ["kind"] = "Deployment", ["metadata"] = new JsonObject { ["name"] = name },
            ["spec"] = new JsonObject
            {
                ["replicas"] = replicas, ["selector"] = new JsonObject { ["matchLabels"] = labels },
                ["template"] = new JsonObject { ["metadata"] = new JsonObject { ["labels"] = labels.DeepClone() },
                    ["spec"] = template["spec"]!.DeepClone() },
            },
        };
    }
}
