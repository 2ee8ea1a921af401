using System.Globalization;
using System.Runtime.Versioning;
using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Builds a container's environment variables.</summary>
/// <remarks>Kubernetes: pkg/kubelet/kubelet_pods.go makeEnvironmentVariables, pkg/kubelet/envvars</remarks>
[SupportedOSPlatform("linux")]
internal sealed class EnvironmentBuilder(IObjectSource objects, KubeletOptions options, Func<string, decimal> allocatable)
{
    private const string ConfigError = "CreateContainerConfigError";

    public async Task<IReadOnlyDictionary<string, string>> BuildAsync(
        Pod pod, ContainerSpec spec, IReadOnlyList<string> podIps, CancellationToken cancellation)
    {
        Dictionary<string, string> result = new(StringComparer.Ordinal);
        ProcessLimits limits = new();
        SourceData sources = new(objects, pod.Namespace);
        foreach (JsonElement from in spec.Json.Items("envFrom"))
        {
            await AddAllAsync(sources, from, result, limits, cancellation);
        }

        IReadOnlyDictionary<string, string> services = ServiceVariables.For(
            pod.Namespace, await (pod.IsStatic ? objects.KnownServicesAsync(cancellation) : objects.ServicesAsync(cancellation)),
            pod.Spec.Bool("enableServiceLinks", absent: true));
        // Values for $(NAME): env overrides envFrom, which overrides service variables.
        Dictionary<string, string> known = new(services, StringComparer.Ordinal);
        foreach ((string name, string value) in result)
        {
            known[name] = value;
        }

        foreach (JsonElement variable in spec.Json.Items("env"))
        {
            string name = variable.Text("name");
            string? value = variable.Has("valueFrom")
                ? await ValueFromAsync(pod, spec, variable.Get("valueFrom"), podIps, sources, cancellation)
                : Expansion.Expand("the variable " + name, variable.Text("value"), known);
            if (value is not null)
            {
                result[name] = limits.Add("the variable " + name, value);
                known[name] = value;
            }
        }

        foreach ((string name, string value) in services)
        {
            result.TryAdd(name, value);
        }

        return result;
    }

    private async Task<string?> ValueFromAsync(
        Pod pod, ContainerSpec spec, JsonElement from, IReadOnlyList<string> podIps, SourceData sources, CancellationToken cancellation)
    {
        if (from.Has("fieldRef"))
        {
            return Downward.Field(pod, from.Get("fieldRef").Text("fieldPath"), podIps, options);
        }

        if (from.Has("resourceFieldRef"))
        {
            return Downward.Resource(pod, from.Get("resourceFieldRef"), spec.Name, allocatable);
        }

        if (from.Has("fileKeyRef"))
        {
            return EnvFile.Read(pod, from.Get("fileKeyRef"), options);
        }

        bool secret = from.Has("secretKeyRef");
        JsonElement reference = from.Get(secret ? "secretKeyRef" : "configMapKeyRef");
        IReadOnlyDictionary<string, byte[]>? source = await sources.GetAsync(secret, reference.Text("name"), cancellation);
        bool optional = reference.Bool("optional");
        string kind = secret ? "secret" : "configmap";
        if (source is null)
        {
            return optional ? null : throw new StartException(ConfigError, $"{kind} \"{reference.Text("name")}\" not found");
        }

        string key = reference.Text("key");
        string? value = source.TryGetValue(key, out byte[]? bytes) ? Encoding.UTF8.GetString(bytes) : null;
        return value is not null || optional
            ? value
            : throw new StartException(ConfigError,
                $"couldn't find key {key} in {(secret ? "Secret" : "ConfigMap")} {pod.Namespace}/{reference.Text("name")}");
    }

    private static async Task AddAllAsync(
        SourceData sources, JsonElement from, Dictionary<string, string> result, ProcessLimits limits, CancellationToken cancellation)
    {
        bool secret = from.Has("secretRef");
        JsonElement reference = from.Get(secret ? "secretRef" : "configMapRef");
        string name = reference.Text("name");
        IReadOnlyDictionary<string, byte[]>? source = await sources.GetAsync(secret, name, cancellation);
        if (source is null)
        {
            if (!reference.Bool("optional"))
            {
                throw new StartException(ConfigError, $"{(secret ? "secret" : "configmap")} \"{name}\" not found");
            }

            return;
        }

        string prefix = from.Text("prefix");
        foreach ((string key, byte[] value) in source)
        {
            string what = $"the variable for the key {key}";
            result[limits.Add(what, prefix + key)] = limits.Add(what, Encoding.UTF8.GetString(value));
        }
    }
}

/// <summary>Builds the service environment variables (<c>NAME_SERVICE_HOST</c>, ...) in the style of Docker links.</summary>
internal static class ServiceVariables
{
    public static IReadOnlyDictionary<string, string> For(string ns, IReadOnlyList<KubeObject> services, bool links)
    {
        SortedDictionary<string, string> result = new(StringComparer.Ordinal);
        Dictionary<string, KubeObject> byName = new(StringComparer.Ordinal);
        foreach (KubeObject service in services)
        {
            // A linked service called kubernetes replaces the API server's.
            if (service.Namespace == "default" && service.Name == "kubernetes")
            {
                byName.TryAdd(service.Name, service);
            }
            else if (links && service.Namespace == ns && service.Spec.Text("clusterIP") is not ("" or "None"))
            {
                byName[service.Name] = service;
            }
        }

        foreach (KubeObject service in byName.Values)
        {
            Add(service, result);
        }

        return result;
    }

    private static void Add(KubeObject service, SortedDictionary<string, string> result)
    {
        string ip = service.Spec.Text("clusterIP");
        JsonElement[] ports = [.. service.Spec.Items("ports")];
        if (ip.Length == 0 || ip == "None" || ports.Length == 0)
        {
            return;
        }

        string prefix = Upper(service.Name);
        string host = ip.Contains(':', StringComparison.Ordinal) ? $"[{ip}]" : ip;
        result[prefix + "_SERVICE_HOST"] = ip;
        result[prefix + "_SERVICE_PORT"] = Number(ports[0]);
        for (int i = 0; i < ports.Length; i++)
        {
            string protocol = ports[i].Text("protocol") is { Length: > 0 } p ? p : "TCP";
            string number = Number(ports[i]);
            string url = $"{protocol.ToLowerInvariant()}://{host}:{number}";
            if (ports[i].Text("name") is { Length: > 0 } name)
            {
                result[$"{prefix}_SERVICE_PORT_{Upper(name)}"] = number;
            }

            if (i == 0)
            {
                result[prefix + "_PORT"] = url;
            }

            string port = $"{prefix}_PORT_{number}_{protocol}";
            result[port] = url;
            result[port + "_PROTO"] = protocol.ToLowerInvariant();
            result[port + "_PORT"] = number;
            result[port + "_ADDR"] = ip;
        }
    }

    private static string Number(JsonElement port) => port.Long("port").ToString(CultureInfo.InvariantCulture);

    private static string Upper(string name) => name.ToUpperInvariant().Replace('-', '_');
}

/// <summary>Extension methods that read JSON string maps, such as the data of a ConfigMap or Secret.</summary>
internal static class DataMaps
{
    public static IReadOnlyDictionary<string, string> TextMap2(this JsonElement map)
    {
        SortedDictionary<string, string> result = new(StringComparer.Ordinal);
        if (map.ValueKind == JsonValueKind.Object)
        {
            foreach (JsonProperty p in map.EnumerateObject().Where(p => p.Value.ValueKind == JsonValueKind.String))
            {
                result[p.Name] = p.Value.GetString()!;
            }
        }

        return result;
    }
}
