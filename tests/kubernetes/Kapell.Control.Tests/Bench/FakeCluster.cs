using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Controllers;
using Kapell.Controllers.Running;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace Kapell.Control.Tests.Bench;

/// <summary>
/// A control plane on the test's own thread: a real API server over a store in memory, the controllers that a test names, and the test's
/// clock. Nothing runs unless the test calls <see cref="Settle"/>, <see cref="Pass"/> or a method that asks the server, so a test sees each
/// step, and each fault hits the request that it is meant for.
/// </summary>
/// <example>
/// <code>
/// using FakeCluster cluster = new(ReplicaSetController.Create);
/// cluster.Link.Faults.Add(new Fault(r => r.StartsWith("POST")) { Answer = (500, "InternalError") });
/// cluster.Create("{apiVersion: apps/v1, kind: ReplicaSet, ...}");
/// cluster.Settle();                          // all controllers are idle; the clock has not moved
/// cluster.Pass(TimeSpan.FromSeconds(1));     // retries happen
/// Assert.Equal(3, cluster.List("pods").Count);
/// </code>
/// </example>
internal sealed class FakeCluster : IDisposable
{
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(250);
    private static readonly ResourceDefinition[] Kinds = [.. BuiltinResources.All, .. BuiltinResources.Beta];
    private readonly SharedServer _server;
    private readonly ControllerClients _clients;
    private readonly List<Task> _running = [];
    private readonly ControllerOptions _options;
    private readonly Func<ControllerContext, IController?>[] _controllers;
    private CancellationTokenSource _stopping = new();

    public FakeCluster(params Func<ControllerContext, IController?>[] controllers)
        : this(new ControllerOptions(), controllers)
    {
    }

    public FakeCluster(ControllerOptions options, params Func<ControllerContext, IController?>[] controllers)
        : this(SharedServer.Usual(), options, controllers)
    {
    }

    public FakeCluster(SharedServer server, ControllerOptions options, params Func<ControllerContext, IController?>[] controllers)
    {
        _server = server;
        _options = options;
        _controllers = controllers;
        Link = new ServerLink(server.HandleAsync, server.Loop);
        RestConfig config = new() { Server = new Uri("http://fake"), BearerToken = "admin" };
        LoggerFactory logs = new([server.Log]);
        Client = new KubeClient(config, Link, Time);
        _clients = new ControllerClients(config, serviceAccounts: false, Time, logs, _ => Link);
        StartControllers();
        Link.Requests.Clear();
    }

    /// <summary>The fake clock. Each test starts at 03:04:05 of some day.</summary>
    public FakeTimeProvider Time => _server.Time;

    /// <summary>The current fake time in RFC 3339, as API objects have it.</summary>
    public string Now => Time.GetUtcNow().ToString("yyyy-MM-dd'T'HH:mm:ss'Z'", System.Globalization.CultureInfo.InvariantCulture);

    /// <summary>The link between the controllers and the server, which records requests and injects faults.</summary>
    public ServerLink Link { get; }

    /// <summary>A client whose requests go through <see cref="Link"/>.</summary>
    public KubeClient Client { get; }

    public IEnumerable<string> Log => _server.Log.Lines;

    /// <summary>Returns the controllers' write requests since the last call, except those for events.</summary>
    public string[] Writes()
    {
        string[] writes = [.. Link.Requests.Where(
            static r => !r.StartsWith("GET", StringComparison.Ordinal) && !r.Contains("/events", StringComparison.Ordinal))];
        Link.Requests.Clear();
        return writes;
    }

    /// <summary>Runs all tasks until they are idle, without advancing the clock.</summary>
    public void Settle() => _server.Loop.Settle();

    /// <summary>Advances the clock in steps, so that timers started by other timers fire too.</summary>
    public void Pass(TimeSpan time, TimeSpan? step = null)
    {
        Settle();
        for (TimeSpan left = time; left > TimeSpan.Zero; left -= step ?? Step)
        {
            TimeSpan next = left < (step ?? Step) ? left : step ?? Step;
            _server.Loop.Inside(() => Time.Advance(next));
            Settle();
        }
    }

    /// <summary>Advances the clock in one step, as after a machine was suspended.</summary>
    public void Jump(TimeSpan time) => Pass(time, time);

    /// <summary>Creates an object from YAML; its namespace is <c>default</c> unless it says otherwise.</summary>
    public KubeObject Create(string yaml) => TryCreate(yaml).Taken();

    /// <summary>Like <see cref="Create"/>, but returns a refusal instead of failing the test.</summary>
    public Answer TryCreate(string yaml)
    {
        JsonObject o = (JsonObject)YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!;
        return Ask("POST", PathFor(o), o.ToJsonString());
    }

    /// <summary>Returns the collection path for an object. Review kinds are not stored, so the registry does not list them.</summary>
    public static string PathFor(JsonObject o) =>
        Array.Find(Kinds, k => k.Kind == (string?)o["kind"]
            && (k.Group.Length > 0 ? k.Group + "/" : "") + k.Version == (string?)o["apiVersion"]) is { } kind
            ? PathOf(kind, (string?)o["metadata"]?["namespace"] ?? "default", "")
            : $"/apis/{o["apiVersion"]}/{$"{o["kind"]}".ToLowerInvariant()}s";

    /// <summary>Gets an object, which must exist.</summary>
    /// <param name="what"><c>plural/name</c>, in the namespace <c>default</c>, or <c>plural/namespace/name</c>.</param>
    public KubeObject Get(string what) => Ask("GET", PathOf(what)).Taken();

    public KubeObject? Find(string what) => Ask("GET", PathOf(what)) is { Code: not 404 } answer ? answer.Taken() : null;

    public IReadOnlyList<KubeObject> List(string plural, string ns = "default") => Items(plural, PathOf(KindOf(plural), ns, ""));

    /// <summary>Lists the objects of a resource in all namespaces.</summary>
    public IReadOnlyList<KubeObject> ListAll(string plural) => Items(plural, PathOf(KindOf(plural) with { Namespaced = false }, "", ""));

    /// <summary>Merges YAML into an object.</summary>
    public KubeObject Change(string what, string yaml) => Ask("PATCH", PathOf(what), Json(yaml), "application/merge-patch+json").Taken();

    /// <summary>Merges YAML into the status of an object.</summary>
    public KubeObject SetStatus(string what, string yaml) =>
        Ask("PATCH", PathOf(what) + "/status", $$"""{"status":{{Json(yaml)}}}""", "application/merge-patch+json").Taken();

    public void Delete(string what, string options = "{}") => Ask("DELETE", PathOf(what), Json(options)).Taken();

    /// <summary>Adds a ready node without the not-ready taint that admission gives to new nodes.</summary>
    public void AddNode(string name, string labels = "{}")
    {
        Create($"{{apiVersion: v1, kind: Node, metadata: {{name: {name}, labels: {labels}}}}}");
        Change("nodes/" + name, "{spec: {taints: null}}");
        SetStatus("nodes/" + name,
            $"{{conditions: [{{type: Ready, status: 'True', lastHeartbeatTime: '{Now}', lastTransitionTime: '{Now}'}}], allocatable: "
                + $"{{cpu: 4, memory: 8Gi, pods: 110}}}}");
    }

    /// <summary>Simulates the scheduler and the kubelets: new pods are bound and become ready, and terminating pods are removed.</summary>
    public void RunPods(string ns = "default")
    {
        foreach (KubeObject pod in List("pods", ns))
        {
            if (pod.IsDeleting)
            {
                Delete($"pods/{ns}/{pod.Name}", "{gracePeriodSeconds: 0}");
            }
            else if (pod.Status.Text("phase") == "Pending")
            {
                RunPod($"{ns}/{pod.Name}", NodeOf(pod));
            }
        }

        Settle();
    }

    private void RunPod(string pod, string node)
    {
        Ask("POST", PathOf("pods/" + pod) + "/binding", Json($"{{target: {{kind: Node, name: {node}}}}}"));
        SetStatus("pods/" + pod, $"{{phase: Running, conditions: [{{type: Ready, status: 'True', lastTransitionTime: '{Now}'}}]}}");
    }

    /// <summary>Returns the target node of a DaemonSet pod, or n1 for any other pod.</summary>
    public static string NodeOf(KubeObject pod) =>
        pod.Spec.Get("affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution").Items("nodeSelectorTerms")
            .SelectMany(static t => t.Items("matchFields")).SelectMany(static f => f.Items("values")).Select(static v => v.GetString())
            .FirstOrDefault() ?? "n1";

    /// <summary>Sends a request directly to the server, bypassing all injected faults.</summary>
    public Answer Ask(string method, string path, string body = "", string type = "application/json",
        params (string Name, string Value)[] headers) =>
        _server.Ask(method, path, Encoding.UTF8.GetBytes(body), type, headers);

    /// <summary>Runs asynchronous client code on the test's thread and returns its result.</summary>
    public T Ask<T>(Func<Task<T>> work)
    {
        Task<T>? task = null;
        _server.Loop.Inside(() => task = work());
        Settle();
        Assert.True(task!.IsCompleted, "no answer although nobody has anything to do");
        return task.GetAwaiter().GetResult();
    }

    /// <summary>Replaces the controllers and their informers with new ones, which remember nothing.</summary>
    public void RestartControllers()
    {
        StopControllers();
        _stopping = new CancellationTokenSource();
        StartControllers();
    }

    public void Dispose()
    {
        StopControllers();
        _clients.Dispose();
        Client.Dispose();
        _server.Clear();
    }

    private void StartControllers()
    {
        LoggerFactory logs = new([_server.Log]);
        InformerFactory informers = new(_clients.Root("shared-informers"), Time, new Prng(2), logs);
        ControllerContext context = new(_options, _clients, informers, Time, new Prng(3), logs);
        _server.Loop.Inside(() =>
        {
            foreach (IController controller in _controllers.Select(c => c(context)).OfType<IController>())
            {
                _running.Add(ControllerManagerCommand.KeepRunningAsync("test", controller, Time, logs.CreateLogger("test"),
                    _stopping.Token));
            }

            _running.AddRange(context.Recorders.Select(r => r.RunAsync(_stopping.Token)));
            _running.Add(informers.RunAsync(_stopping.Token));
        });
        Settle();
    }

    private void StopControllers()
    {
        _server.Loop.Inside(_stopping.Cancel);
        Settle();
        Assert.True(_running.TrueForAll(static t => t.IsCompleted), "something goes on after the end");
        _running.Clear();
        _stopping.Dispose();
    }

    private IReadOnlyList<KubeObject> Items(string plural, string path) => [.. Ask("GET", path).Taken().Root.Items("items").Select(item =>
    {
        JsonObject json = JsonNode.Parse(item.GetRawText())!.AsObject();
        json["kind"] = KindOf(plural).Kind;
        return KubeObject.From(json);
    })];

    private static string Json(string yaml) => YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!.ToJsonString();

    public static ResourceDefinition KindOf(string plural) => Kinds.First(k => k.Plural == plural);

    private static string PathOf(string what)
    {
        string[] parts = what.Split('/');
        return PathOf(KindOf(parts[0]), parts.Length > 2 ? parts[1] : "default", parts[^1]);
    }

    public static string PathOf(ResourceDefinition kind, string ns, string name) =>
        (kind.Group.Length > 0 ? $"/apis/{kind.Group}/" : "/api/") + kind.Version + (kind.Namespaced ? $"/namespaces/{ns}/" : "/")
            + kind.Plural + (name.Length > 0 ? "/" + name : "");
}
