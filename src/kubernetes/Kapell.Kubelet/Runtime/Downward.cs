using System.Globalization;
using System.Text.Json;
using Kapell.Base;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>The downward API: formats a pod's own fields and resources as text.</summary>
/// <remarks>Kubernetes: pkg/fieldpath, pkg/kubelet podFieldSelectorRuntimeValue</remarks>
internal static class Downward
{
    public static string Field(Pod pod, string path, IReadOnlyList<string> podIps, KubeletOptions options)
    {
        (string name, string? subscript) = Split(path);
        return (name, subscript) switch
        {
            ("metadata.name", null) => pod.Name,
            ("metadata.namespace", null) => pod.Namespace,
            ("metadata.uid", null) => pod.Uid,
            ("metadata.labels", null) => Map(pod.Object.Labels),
            ("metadata.annotations", null) => Map(pod.Object.Annotations),
            ("metadata.labels", string key) => pod.Object.Labels.GetValueOrDefault(key, ""),
            ("metadata.annotations", string key) => pod.Object.Annotations.GetValueOrDefault(key, ""),
            ("spec.nodeName" or "spec.host", null) => pod.Spec.Text("nodeName") is { Length: > 0 } node ? node : options.NodeName,
            ("spec.serviceAccountName", null) => pod.Spec.Text("serviceAccountName"),
            ("status.hostIP", null) => options.NodeIps.Count > 0 ? options.NodeIps[0] : "",
            ("status.hostIPs", null) => string.Join(',', options.NodeIps),
            ("status.podIP", null) => podIps.Count > 0 ? podIps[0] : "",
            ("status.podIPs", null) => string.Join(',', podIps),
            _ => throw new StartException("CreateContainerConfigError", $"unsupported fieldPath: {path}"),
        };
    }

    public static string Resource(Pod pod, JsonElement selector, string container, Func<string, decimal> allocatable)
    {
        string name = selector.Text("containerName") is { Length: > 0 } given ? given : container;
        ContainerSpec spec = pod.Find(name) ?? throw new StartException("CreateContainerConfigError", $"container {name} not found");
        string resource = selector.Text("resource");
        int dot = resource.IndexOf('.', StringComparison.Ordinal);
        if (dot < 0)
        {
            throw new StartException("CreateContainerConfigError", $"unsupported container resource : {resource}");
        }

        string list = resource[..dot];
        string what = resource[(dot + 1)..];
        decimal amount = ResourceAmounts.Of(spec.Json.Get("resources", list), what);
        if (amount == 0 && list == "limits" && what is "cpu" or "memory" or "ephemeral-storage")
        {
            amount = ResourceAmounts.Of(pod.Spec.Get("resources", list), what) is > 0 and var ofPod ? ofPod : allocatable(what);
        }

        decimal divisor = ResourceAmounts.Of(selector, "divisor");
        return Math.Ceiling(amount / (divisor == 0 ? 1 : divisor)).ToString("0", CultureInfo.InvariantCulture);
    }

    private static (string Name, string? Subscript) Split(string path)
    {
        int open = path.IndexOf("['", StringComparison.Ordinal);
        return open > 0 && path.EndsWith("']", StringComparison.Ordinal) ? (path[..open], path[(open + 2)..^2]) : (path, null);
    }

    // One key="value" line per entry, sorted by key, with the value quoted as in Go.
    // Kubernetes: pkg/fieldpath FormatMap
    private static string Map(IReadOnlyDictionary<string, string> map) =>
        string.Join('\n', map.OrderBy(static p => p.Key, StringComparer.Ordinal).Select(static p => $"{p.Key}={GoQuote.Of(p.Value)}"));
}
