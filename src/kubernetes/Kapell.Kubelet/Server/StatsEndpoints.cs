using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Component.Metrics;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.Kubelet.Server;

/// <summary>Serves <c>/stats/summary</c>, <c>/metrics</c> and the endpoints below <c>/metrics</c>.</summary>
[SupportedOSPlatform("linux")]
internal sealed class StatsEndpoints(UsageReader usage, NodeReadings readings, PodServices services, ServerExtras extras) : IDisposable
{
    private readonly MeterText _registry = new(services.Meters);

    public void Dispose() => _registry.Dispose();

    public Task ProbesAsync(HttpContext context) => SendAsync(context, text => ProbeTally.Write(text, services.Probes.Tallies));

    public async Task SummaryAsync(HttpContext context)
    {
        IReadOnlyList<ContainerUsage> all = await usage.ContainersAsync(context.RequestAborted);
        NodeUsage node = services.NodeUsage(all);
        string now = PodStatusBuilder.Time(services.Time.GetUtcNow());
        JsonArray pods = [];
        foreach (IGrouping<string, ContainerUsage> pod in all.GroupBy(c => c.PodUid))
        {
            JsonArray containers = [];
            foreach (ContainerUsage one in pod)
            {
                JsonObject container = new() { ["name"] = one.Name, ["cpu"] = Cpu(one.CpuSeconds, one.Stats.Cpu, now),
                    ["memory"] = Memory(one.WorkingSetBytes, now) };
                if (one.StartedAt > DateTimeOffset.UnixEpoch)
                {
                    container["startTime"] = PodStatusBuilder.Time(one.StartedAt);
                }

                one.Stalls.AddTo(container, now);
                containers.Add((JsonNode)container);
            }

            ContainerUsage first = pod.First();
            pods.Add((JsonNode)new JsonObject
            {
                ["podRef"] = new JsonObject { ["name"] = first.Pod, ["namespace"] = first.Namespace, ["uid"] = pod.Key },
                ["containers"] = containers,
                ["cpu"] = Cpu(pod.Sum(c => c.CpuSeconds), null, now), ["memory"] = Memory(pod.Sum(c => c.WorkingSetBytes), now),
            });
        }

        JsonObject memory = Memory(node.WorkingSetBytes, now);
        memory["availableBytes"] = (long)node.AvailableBytes;
        JsonObject summary = new()
        {
            ["node"] = new JsonObject { ["nodeName"] = services.Options.NodeName, ["cpu"] = Cpu(node.CpuSeconds, null, now),
                ["memory"] = memory }, ["pods"] = pods,
        };
        node.Stalls.AddTo(summary.ObjectOrNew("node"), now);
        if (context.Request.Query["only_cpu_and_memory"] is not ["true", ..])
        {
            await new SummaryDetails(usage, readings, services, now).AddAsync(summary, all, context.RequestAborted);
        }

        context.Response.ContentType = "application/json";
        await context.Response.Body.WriteAsync(JsonBytes.Of(summary), context.RequestAborted);
    }

    /// <summary>Serves <c>/metrics</c>, the kubelet's own metrics.</summary>
    public async Task KubeletAsync(HttpContext context)
    {
        IReadOnlyList<ContainerUsage> all = await usage.ContainersAsync(context.RequestAborted);
        IReadOnlyList<ClaimUsage> claims = await readings.ClaimsAsync(context.RequestAborted);
        await SendAsync(context, text =>
        {
            text.Add("kubelet_node_name", "gauge", "Always 1; the label names the node.",
                [(MetricsText.Labels(("node", services.Options.NodeName)), 1)]);
            text.Add("kubelet_running_containers", "gauge", "Containers that run now.",
                [(MetricsText.Labels(("container_state", "running")), all.Count)]);
            text.Add("kubelet_running_pods", "gauge", "Pods with a running container.",
                all.Select(c => c.PodUid).Distinct().Count());
            KubeletMetrics.WriteVolumes(text, claims, readings.Workers);
            KubeletMetrics.WriteEvictions(text, services.Meters);
            KubeletMetrics.WriteCertificate(text, "client", extras.Client, services.Time.GetUtcNow());
            KubeletMetrics.WriteCertificate(text, "server", extras.Serving, services.Time.GetUtcNow());
        });
        await context.Response.WriteAsync(_registry.Write(), context.RequestAborted);
    }

    public async Task ResourceAsync(HttpContext context)
    {
        IReadOnlyList<ContainerUsage> all = await usage.ContainersAsync(context.RequestAborted);
        await SendAsync(context, text => ResourceMetrics.Write(text, services.NodeUsage(all), all));
    }

    public async Task CadvisorAsync(HttpContext context)
    {
        IReadOnlyList<ContainerUsage> all = await usage.ContainersAsync(context.RequestAborted);
        IReadOnlyList<SandboxUsage> sandboxes = await usage.SandboxesAsync(context.RequestAborted);
        await SendAsync(context,
            text => new CadvisorMetrics(services.Machine, usage.Cgroups).Write(text, all, sandboxes, services.Time.GetUtcNow()));
    }

    private static async Task SendAsync(HttpContext context, Action<MetricsText> write)
    {
        context.Response.ContentType = MetricsText.ContentType;
        write(new MetricsText(context.Response.BodyWriter));
        await context.Response.BodyWriter.FlushAsync(context.RequestAborted);
    }

    private static JsonObject Cpu(double seconds, CpuUsage? usage, string now)
    {
        JsonObject cpu = new() { ["time"] = now, ["usageCoreNanoSeconds"] = (long)(seconds * 1e9) };
        if (usage?.UsageNanoCores is { } cores)
        {
            cpu["usageNanoCores"] = (long)cores.Value;
        }

        return cpu;
    }

    private static JsonObject Memory(double workingSet, string now) => new() { ["time"] = now, ["workingSetBytes"] = (long)workingSet };
}
