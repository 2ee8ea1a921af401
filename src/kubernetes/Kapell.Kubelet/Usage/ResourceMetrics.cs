using Kapell.Base;

namespace Kapell.Kubelet.Usage;

/// <summary>Writes <c>/metrics/resource</c>, the metrics that metrics-server reads.</summary>
/// <remarks>Kubernetes: pkg/kubelet/metrics/collectors/resource_metrics.go</remarks>
internal static class ResourceMetrics
{
    public static void Write(MetricsText text, NodeUsage node, IReadOnlyList<ContainerUsage> containers)
    {
        text.Add("node_cpu_usage_seconds_total", "counter", "CPU seconds that the node has used.", node.CpuSeconds);
        text.Add("node_memory_working_set_bytes", "gauge", "The node's memory without inactive file pages.", node.WorkingSetBytes);
        void Container(string name, string kind, string help, Func<ContainerUsage, double> value) => text.Add(
            name, kind, help, containers.Select(
                c => (MetricsText.Labels(("container", c.Name), ("namespace", c.Namespace), ("pod", c.Pod)), value(c))));
        Container("container_start_time_seconds", "gauge", "When the container started, in Unix seconds.",
            c => c.StartedAt.ToUnixTimeSeconds());
        Container("container_cpu_usage_seconds_total", "counter", "CPU seconds that the container has used.",
            c => c.CpuSeconds);
        Container("container_memory_working_set_bytes", "gauge",
            "The container's memory without inactive file pages.", c => c.WorkingSetBytes);
        void Pod(string name, string kind, string help, Func<ContainerUsage, double> value) => text.Add(
            name, kind, help, containers.GroupBy(c => (c.Namespace, c.Pod))
                .Select(p => (MetricsText.Labels(("namespace", p.Key.Namespace), ("pod", p.Key.Pod)), p.Sum(value))));
        Pod("pod_cpu_usage_seconds_total", "counter", "CPU seconds that the pod has used.", c => c.CpuSeconds);
        Pod("pod_memory_working_set_bytes", "gauge", "The pod's memory without inactive file pages.", c => c.WorkingSetBytes);
        text.Add("resource_scrape_error", "gauge", "0 if the containers' usage was read.", 0);
    }
}
