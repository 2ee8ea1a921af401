using System.Globalization;
using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Kapell.Client;
using Kapell.Control.Tests.Bench;
using Kapell.Kube.Tests.Kubelet;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Simulation;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Microsoft.Extensions.Time.Testing;

namespace Kapell.Control.Tests.Kubelet;

/// <summary>
/// Runs a kubelet on the test's thread with a simulated runtime, and records its CRI calls, volume files and pod statuses.
/// </summary>
internal sealed partial class KubeletBench : IDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-bench-");
    private readonly OneThread _loop = new();
    private readonly FakeTimeProvider _time = new(
        new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero)) { AutoAdvanceAmount = TimeSpan.FromMicroseconds(1) };
    private readonly TestLog _log = new();
    private readonly CallRecorder _runtime;
    private readonly CriClient _cri;
    private readonly IHandlers _handlers;
    private readonly PodServices _services;
    private readonly NodeAgent _agent;
    private readonly Dictionary<string, Pod> _pods = [];
    private readonly StringBuilder _text = new();
    private Task? _running;

    public KubeletBench(SimulationRules? rules = null, Func<KubeletOptions, KubeletOptions>? change = null)
    {
        string resolv = Path.Combine(_folder.FullName, "resolv.conf");
        File.WriteAllText(resolv, "nameserver 192.0.2.53\nsearch example.com\noptions ndots:2\n");
        KubeletOptions options = new()
        {
            NodeName = "n1", NodeIps = ["192.0.2.1"], RootDir = _folder.FullName, PodLogsDir = Path.Combine(_folder.FullName, "logs"),
            RuntimeEndpoint = "",
            ResolvConf = resolv, ClusterDns = ["10.0.0.10"],
        };
        options = change?.Invoke(options) ?? options;
        SimulationRules behavior = rules ?? new SimulationRules();
        SimulatedNode node = new(behavior, IPNetwork.Parse("10.1.2.0/24"), _time);
        _runtime = new CallRecorder(new SimulatedRuntime(behavior, IPNetwork.Parse("10.1.2.0/24"), _time));
        _cri = new CriClient(_runtime, "simulated", _time);
        _handlers = node.Handlers(_cri, _time);
        _services = PodServicesFactory.Create(options, node, _cri, node.Look(options), client: null, Objects,
            new KubeletEvents(null, "n1", _log), _handlers, _time, _log);
        _agent = new NodeAgent(_services, pods: null, mirrors: null);
        _services.Admitted = () => _agent.Admitted;
        _loop.Inside(() => _running = _agent.RunAsync(_stop.Token));
    }

    public TestObjects Objects { get; } = new();

    public void AddObject(GroupVersionResource resource, string name, string yaml) => Objects.Set(resource, name, Json(yaml));

    /// <summary>Gives the kubelet a new or updated pod and advances the clock.</summary>
    public KubeletBench Then(string title, string yaml, double seconds = 3)
    {
        JsonObject json = JsonNode.Parse(Json(yaml))!.AsObject();
        json["apiVersion"] = "v1";
        json["kind"] = "Pod";
        JsonObject metadata = json["metadata"]!.AsObject();
        metadata["namespace"] ??= "default";
        metadata["uid"] = "uid-" + metadata["name"];
        Pod pod = new(KubeObject.From(json));
        _pods[pod.Uid] = pod;
        _loop.Inside(() => _agent.Update(pod));
        return Then(title, seconds);
    }

    public KubeletBench Then(string title, double seconds)
    {
        _loop.Settle();
        double step = Math.Max(0.5, seconds / 40);
        for (double left = seconds; left > 0; left -= step)
        {
            _loop.Inside(() => _time.Advance(TimeSpan.FromSeconds(Math.Min(step, left))));
            _loop.Settle();
        }

        _text.Append("# ").Append(title).Append('\n');
        foreach (IMessage call in _runtime.Calls)
        {
            _text.Append(call.Descriptor.Name.Replace("Request", "", StringComparison.Ordinal))
                .Append(Fields(JsonNode.Parse(JsonFormatter.Default.Format(call)))).Append('\n');
        }

        _runtime.Calls.Clear();
        foreach (Pod pod in _pods.Values)
        {
            _text.Append(CultureInfo.InvariantCulture, $"status of {pod.Name}")
                .Append(Fields(JsonNode.Parse(_services.Statuses.Latest(pod).GetRawText()))).Append('\n');
        }

        return this;
    }

    /// <summary>Records the files of a pod's volumes, with their modes and contents.</summary>
    public KubeletBench Files(string pod)
    {
        foreach (string file in ((string[])["pods", "memory"]).Select(f => Path.Combine(_folder.FullName, f, "uid-" + pod))
            .Where(Directory.Exists)
            .SelectMany(static f => Directory.EnumerateFiles(f, "*", SearchOption.AllDirectories))
            .Where(static f => !f.Contains("/..", StringComparison.Ordinal)).Order(StringComparer.Ordinal))
        {
            string target = File.ResolveLinkTarget(file, returnFinalTarget: true)?.FullName ?? file;
            _text.Append(CultureInfo.InvariantCulture,
                $"file {Path.GetRelativePath(_folder.FullName, file)} {Convert.ToString((int)File.GetUnixFileMode(target), 8)} "
                    + $"{JsonValue.Create(File.ReadAllText(target))!.ToJsonString()}\n");
        }

        return this;
    }

    public void Check(string name) => Approved.Check("Kubelet/" + name, _text.ToString());

    public void Dispose()
    {
        _loop.Inside(_stop.Cancel);
        _loop.Settle();
        Assert.True(_running!.IsCompleted, "the kubelet goes on after its end");
        Task probes = Task.CompletedTask;
        _loop.Inside(() => probes = _services.Probes.StopAllAsync());
        _loop.Settle();
        Assert.True(probes.IsCompleted);
        _cri.Dispose();
        _stop.Dispose();
        _folder.Delete(recursive: true);
    }

    private string Fields(JsonNode? node)
    {
        StringBuilder text = new();
        Add(node, "");
        return text.Replace(_folder.FullName, "ROOT").ToString();

        void Add(JsonNode? value, string path)
        {
            if (value is JsonObject { Count: > 0 } o)
            {
                foreach ((string name, JsonNode? inner) in o.Where(static p => p.Value is not null && p.Key != "sandboxConfig"))
                {
                    Add(inner, path.Length > 0 ? $"{path}.{name}" : name);
                }
            }
            else if (value is JsonArray { Count: > 0 } list)
            {
                for (int i = 0; i < list.Count; i++)
                {
                    Add(list[i], $"{path}[{(list[i] as JsonObject)?["type"] ?? i}]");
                }
            }
            else
            {
                text.Append(' ').Append(path).Append('=').Append(Hash().Replace(value?.ToJsonString() ?? "null", "HASH").Trim('"'));
            }
        }
    }

    private static string Json(string yaml) => YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!.ToJsonString();

    [GeneratedRegex("[0-9a-f]{32,}")]
    private static partial Regex Hash();
}
