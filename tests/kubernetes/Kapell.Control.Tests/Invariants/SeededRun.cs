using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Control.Tests.Bench;
using Kapell.Control.Tests.Scripts;
using Kapell.Controllers;
using Kapell.Controllers.Running;
using Kapell.Etcd.Client;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>Plays a scenario under the faults of one seed, and shows it every write to the store in order.</summary>
internal sealed class SeededRun : IDisposable
{
    private const int Rounds = 10, ShownLines = 80, FinalRoundsMax = 50;
    private static readonly TimeSpan LongestBackoff = TimeSpan.FromMinutes(17);
    private readonly ulong _seed;
    private readonly SharedServer _server;
    private readonly Dictionary<string, SortedDictionary<string, KubeObject>> _objects;
    private readonly FakeCluster _cluster;
    private long _checkedRevision;

    public SeededRun(ulong seed, Func<SeededRun, IScenario> scenario, PoolTurns turns)
    {
        _seed = seed;
        _server = new SharedServer(static o => o, turns); // a new server generates the same names in every run
        Random = new Prng(seed);
        Kubelets = new Kubelets(this);
        Scenario = scenario(this);
        _objects = Scenario.Resources.Union(["pods"])
            .ToDictionary(static r => r, static _ => new SortedDictionary<string, KubeObject>(StringComparer.Ordinal));
        _cluster = new FakeCluster(_server, new ControllerOptions(),
            [.. ControllerRegistry.All.Where(c => Scenario.Controllers.Contains(c.Alias)).Select(static c => c.Create)]);
        Faults = new FaultSchedule(_cluster, Random.Split(), Scenario.Resources, Trace.Add);
    }

    public Prng Random { get; }

    public IScenario Scenario { get; }

    public Kubelets Kubelets { get; }

    public FaultSchedule Faults { get; }

    public string Now => _cluster.Now;

    /// <summary>The steps so far, with the controllers' writes indented below them.</summary>
    public List<string> Trace { get; } = [];

    /// <summary>The invariant of each check so far.</summary>
    public List<string> Exercised { get; } = [];

    public void Play()
    {
        Scenario.Start();
        RunPodsToEnd();
        for (int round = 0; round < Rounds; round++)
        {
            for (int steps = Random.NextInt(2, 12); steps > 0; steps--)
            {
                Faults.Next();
                Pass(TimeSpan.FromMilliseconds(Pick(10, 200, 1100)));
                Scenario.Act();
            }

            Rest();
        }

        RunPodsToEnd();
        Scenario.CheckEnd();
    }

    /// <summary>Ends all faults, and lets the kubelets and controllers work until no pod is left to start or stop.</summary>
    public void RunPodsToEnd()
    {
        Rest();
        for (int round = 0; round < FinalRoundsMax && Kubelets.Work(share: 1); round++)
        {
            Pass(TimeSpan.FromSeconds(1));
            Pass(TimeSpan.FromSeconds(1));
        }

        Rest();
    }

    public T Pick<T>(params IReadOnlyList<T> choices) => choices[Random.NextInt(0, choices.Count)];

    /// <summary>Returns the stored objects by name. During a check, they are those just after the checked write.</summary>
    public KubeObject[] All(string resource) => [.. _objects[resource].Values];

    public KubeObject? Find(string resource, string name) => _objects[resource].GetValueOrDefault(name);

    public void Require(string invariant, bool holds, string facts)
    {
        Exercised.Add(invariant);
        if (!holds)
        {
            Fail($"\"{invariant}\" is violated: {facts}");
        }
    }

    public void AddNode(string name) => _cluster.AddNode(name);

    public void Create(string resource, string name, string yaml)
    {
        ResourceDefinition kind = FakeCluster.KindOf(resource);
        JsonObject body = Flow.Read(yaml);
        body["apiVersion"] = kind.GroupVersionResource.ApiVersion;
        body["kind"] = kind.Kind;
        body.ObjectOrNew("metadata")["name"] = name;
        Send("POST", resource, name, "", body);
    }

    public void Patch(string resource, string name, string yaml) => Send("PATCH", resource, name, name, Flow.Read(yaml));

    public void Delete(string resource, string name, string options = "{}") => Send("DELETE", resource, name, name, Flow.Read(options));

    /// <summary>Sends a request without faults, and checks the writes that follow. Only an eviction may be refused.</summary>
    /// <param name="path">The path below the resource's collection.</param>
    public void Send(string method, string resource, string name, string path, JsonObject body)
    {
        Trace.Add($"{method} {resource}/{path} {Flow.Write(body)}");
        Answer answer = _cluster.Ask(method, FakeCluster.PathOf(FakeCluster.KindOf(resource), "default", path), body.ToJsonString(),
            method == "PATCH" ? "application/merge-patch+json" : "application/json");
        if (answer.Code is >= 300 and not 429)
        {
            Fail("a request was refused: " + answer.Message);
        }

        CheckWrites((resource, name));
    }

    public void Dispose() => _cluster.Dispose();

    private void Fail(string reason) =>
        Assert.Fail($"KAPELL_SEED={_seed} KAPELL_COUNT=1: {reason}\n{string.Join('\n', Trace.TakeLast(ShownLines))}");

    private void Rest()
    {
        Trace.Add("rest");
        Faults.Heal();
        Pass(LongestBackoff);
        for (int retry = 0; retry < 3; retry++)
        {
            Pass(TimeSpan.FromSeconds(10));
        }

        Kubelets.AtRest();
        Scenario.AtRest();
    }

    private void Pass(TimeSpan time)
    {
        _cluster.Jump(time);
        CheckWrites(null);
    }

    /// <param name="requested">The object of the test's request. The controllers were idle, so its first write is that request's.</param>
    private void CheckWrites((string Resource, string Name)? requested)
    {
        foreach (EtcdEvent change in _server.WritesAfter(_checkedRevision))
        {
            _checkedRevision = change.Entry.ModRevision;
            string[] key = Encoding.UTF8.GetString(change.Entry.Key.Span).Split('/'); // /registry/RESOURCE/[NAMESPACE/]NAME
            (string resource, string name) = (key.ElementAtOrDefault(2) ?? "", key[^1]);
            if (!_objects.TryGetValue(resource, out SortedDictionary<string, KubeObject>? objects) || key[^2] == "kube-system")
            {
                continue;
            }

            objects.Remove(name, out KubeObject? before);
            if (!change.IsDelete)
            {
                objects[name] = new KubeObject(change.Entry.Value.ToArray());
            }

            StoreWrite write = new(resource, before, Find(resource, name), ByController: requested != (resource, name));
            if (write.ByController)
            {
                Trace.Add("    " + write);
            }
            else
            {
                requested = null;
            }

            Kubelets.Observe(write);
            Scenario.Check(write);
        }
    }
}
