using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Autoscaling;

/// <summary>The inputs for evaluating one metric of an autoscaler.</summary>
/// <param name="Current">The scale target's spec.replicas.</param>
/// <param name="Running">The scale target's status.replicas.</param>
internal sealed record MetricQuery(string Namespace, string Selector, IReadOnlyList<KubeObject> Pods, long Current, long Running,
    Tolerance Tolerance, DateTimeOffset Now, AutoscalingOptions Options);

/// <summary>The replica count that one metric proposes.</summary>
/// <param name="Status">The metric's entry for <c>status.currentMetrics</c>.</param>
internal sealed record MetricResult(long Replicas, string Name, JsonObject Status);

/// <summary>Computes a replica count from each type of HorizontalPodAutoscaler metric.</summary>
internal sealed class MetricValues(MetricReader reader, ScaleTargets targets)
{
    /// <exception cref="MetricException">The metric is currently unavailable.</exception>
    public Task<MetricResult> AskAsync(JsonElement metric, MetricQuery question, CancellationToken cancellation) =>
        metric.Text("type") switch
    {
        "Resource" => ResourceAsync("resource", metric.Get("resource"), question, cancellation),
        "ContainerResource" => ResourceAsync("containerResource", metric.Get("containerResource"), question, cancellation),
        "Pods" => PodsAsync(metric.Get("pods"), question, cancellation),
        "Object" => ObjectAsync(metric.Get("object"), question, cancellation),
        "External" => ExternalAsync(metric.Get("external"), question, cancellation),
        var other => throw new MetricException($"unknown metric source type \"{other}\""),
    };

    private static string Quantity(long milli) => Machinery.Quantity.FromMilliValue(milli, QuantityFormat.DecimalSI).ToString();

    private static string SelectorOf(JsonElement metric) =>
        LabelSelector.TryFromJson(metric.Get("selector"), out LabelSelector selector, out _) && metric.Has("selector")
            ? selector.ToString() ?? "" : "";

    private async Task<MetricResult> ResourceAsync(string field, JsonElement source, MetricQuery question,
        CancellationToken cancellation)
    {
        string name = source.Text("name"), container = source.Text("container");
        JsonElement target = source.Get("target");
        Dictionary<string, PodMetric> metrics = await reader.ResourceAsync(question.Namespace, question.Selector, name, container,
            cancellation);
        bool isNumber = target.Has("averageValue");
        Proposal proposal = ReplicaProposal.For(
            question.Current, question.Pods, metrics,
            isNumber ? MetricReader.Milli(target.Text("averageValue")) : target.Long("averageUtilization"),
            isNumber ? null : Requests(question.Pods, name, container), name == "cpu", question.Tolerance, question.Now, question.Options);
        JsonObject current = new() { ["averageValue"] = Quantity(proposal.MilliValue) };
        if (proposal.Percent is { } percent)
        {
            current["averageUtilization"] = percent;
        }

        JsonObject status = new() { ["name"] = name, ["current"] = current };
        if (container.Length > 0)
        {
            status["container"] = container;
        }

        string what = isNumber ? $"{name} resource"
            : $"{name} {(container.Length > 0 ? "container " : "")}resource utilization (percentage of request)";
        return new MetricResult(proposal.Replicas, what,
            new JsonObject { ["type"] = char.ToUpperInvariant(field[0]) + field[1..], [field] = status });
    }

    /// <summary>Sums each pod's requests. A utilization target needs a pod-level request, or one on every container.</summary>
    private static Dictionary<string, long> Requests(IReadOnlyList<KubeObject> pods, string resource, string only)
    {
        Dictionary<string, long> requests = new(StringComparer.Ordinal);
        foreach (KubeObject pod in pods)
        {
            if (only.Length == 0 && pod.Spec.Get("resources", "requests").Text(resource) is { Length: > 0 } whole)
            {
                requests[pod.Name] = MetricReader.Milli(whole) + MetricReader.Milli(pod.Spec.Get("overhead").Text(resource));
                continue;
            }

            long sum = 0;
            IEnumerable<JsonElement> sidecars = pod.Spec.Items("initContainers").Where(static c => c.Text("restartPolicy") == "Always");
            foreach (JsonElement container in pod.Spec.Items("containers").Concat(sidecars)
                .Where(c => only.Length == 0 || c.Text("name") == only))
            {
                string request = container.Get("resources", "requests").Text(resource);
                sum += request.Length > 0 ? MetricReader.Milli(request)
                    : throw new MetricException($"missing request for {resource} in container {container.Text("name")} of Pod {pod.Name}");
            }

            requests[pod.Name] = sum;
        }

        return requests;
    }

    private async Task<MetricResult> PodsAsync(JsonElement source, MetricQuery question, CancellationToken cancellation)
    {
        JsonElement metric = source.Get("metric");
        Dictionary<string, PodMetric> metrics = await reader.PodsAsync(question.Namespace, question.Selector, metric.Text("name"),
            SelectorOf(metric), cancellation);
        Proposal proposal = ReplicaProposal.For(
            question.Current, question.Pods, metrics, MetricReader.Milli(source.Get("target").Text("averageValue")), null, isCpu: false,
            question.Tolerance, question.Now, question.Options);
        return new MetricResult(proposal.Replicas, "pods metric " + metric.Text("name"), new JsonObject
        {
            ["type"] = "Pods", ["pods"] = new JsonObject { ["metric"] = metric.Node(),
                ["current"] = new JsonObject { ["averageValue"] = Quantity(proposal.MilliValue) } },
        });
    }

    private async Task<MetricResult> ObjectAsync(JsonElement source, MetricQuery question, CancellationToken cancellation)
    {
        JsonElement metric = source.Get("metric"), about = source.Get("describedObject");
        ScaleTarget found = await targets.FindAsync(about, cancellation);
        string resource = found.Resource.Group.Length == 0 ? found.Resource.Resource : $"{found.Resource.Resource}.{found.Resource.Group}";
        long value = await reader.ObjectAsync(question.Namespace, resource, found.Name, metric.Text("name"), SelectorOf(metric),
            cancellation);
        (long replicas, JsonObject current) = Total(source.Get("target"), value, question);
        return new MetricResult(replicas, $"{about.Text("kind")} metric {metric.Text("name")}", new JsonObject
        {
            ["type"] = "Object", ["object"] = new JsonObject { ["describedObject"] = about.Node(), ["metric"] = metric.Node(),
                ["current"] = current },
        });
    }

    private async Task<MetricResult> ExternalAsync(JsonElement source, MetricQuery question, CancellationToken cancellation)
    {
        JsonElement metric = source.Get("metric");
        long value = await reader.ExternalAsync(question.Namespace, metric.Text("name"), SelectorOf(metric), cancellation);
        (long replicas, JsonObject current) = Total(source.Get("target"), value, question);
        return new MetricResult(replicas, "external metric " + metric.Text("name"), new JsonObject
        {
            ["type"] = "External", ["external"] = new JsonObject { ["metric"] = metric.Node(), ["current"] = current },
        });
    }

    private static (long Replicas, JsonObject Current) Total(JsonElement target, long value, MetricQuery question)
    {
        if (target.Has("averageValue"))
        {
            long share = value / Math.Max(1, question.Running);
            return (ReplicaProposal.ForShare(question.Running, value, MetricReader.Milli(target.Text("averageValue")), question.Tolerance),
                new JsonObject { ["averageValue"] = Quantity(share) });
        }

        long ready = question.Pods.Count(static p => p.Phase() == "Running" && p.IsReady());
        return (ReplicaProposal.ForTotal(question.Current, ready, value, MetricReader.Milli(target.Text("value")), question.Tolerance),
            new JsonObject { ["value"] = Quantity(value) });
    }
}
