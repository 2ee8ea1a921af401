using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Control.Tests.Bench;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Scripts;

/// <summary>
/// The script commands that act as users and as components that do not run. Objects are <c>plural[/namespace]/name</c>; names may be a list
/// (<c>a,b</c>), a range (<c>p1..5</c>) or a pattern (<c>web-*</c>), and <c>$NAME</c> is each name in turn.
/// </summary>
internal sealed class ObjectCommands(Stage stage)
{
    private const string Merge = "application/merge-patch+json";
    private const string Container = "containers: [{name: a, image: a}]";
    private const string Workload = "selector: {matchLabels: {app: $NAME}}, template: {metadata: {labels: {app: $NAME}}, spec: {"
        + Container + "}}";
    private const string Job = "{template: {spec: {restartPolicy: Never, " + Container + "}}}";

    /// <summary>The default fields of new objects, by resource.</summary>
    private static readonly Dictionary<string, string> Usual = new()
    {
        ["pods"] = "{spec: {" + Container + "}}",
        ["replicasets"] = "{spec: {" + Workload + "}}",
        ["deployments"] = "{spec: {" + Workload + "}}",
        ["daemonsets"] = "{spec: {" + Workload + "}}",
        ["statefulsets"] = "{spec: {" + Workload + "}}",
        ["replicationcontrollers"] = "{spec: {template: {metadata: {labels: {app: $NAME}}, spec: {" + Container + "}}}}",
        ["jobs"] = "{spec: " + Job + "}",
        ["cronjobs"] = "{spec: {jobTemplate: {spec: " + Job + "}}}",
        ["services"] = "{spec: {ports: [{port: 80}]}}",
        ["persistentvolumeclaims"] = "{spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}",
        ["persistentvolumes"] = "{spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}}}",
    };

    private FakeCluster Cluster => stage.Cluster;

    public void Register()
    {
        Add("create", Create);
        Add("patch", (what, text) => Patch(what, "", Document(text)));
        Add("status", (what, text) => Patch(what, "/status", new JsonObject { ["status"] = Flow.Read(text) }));
        Add("approval", (what, text) => Patch(what, "/approval", new JsonObject { ["status"] = Flow.Read(text) }));
        Add("ephemeralcontainers", (what, text) => Patch(what, "/ephemeralcontainers", Flow.Read(text)));
        Add("delete", Delete);
        Add("remove", (what, _) => Delete(what, "{gracePeriodSeconds: 0}"));
        Add("node", AddNode);
        Add("run", Run);
        Add("exit", Exit);
        Add("show", (what, path) => stage.Print(what + " " + Flow.Write(
            path.Split('.').Aggregate(Flow.Keyed(Find(what)?.ToNode()), static (node, field) => node?[field]))));
        stage.Commands["ask"] = Ask;
    }

    /// <summary>Builds an object from the script's text, its name, and the defaults of its resource.</summary>
    public JsonObject Describe(string what, string text)
    {
        string[] parts = what.Split('/');
        ResourceDefinition kind = FakeCluster.KindOf(parts[0]);
        JsonObject o = Flow.Merge(Flow.Read(Usual.GetValueOrDefault(parts[0], "").Replace("$NAME", parts[^1], StringComparison.Ordinal)),
            Document(text));
        (o["apiVersion"], o["kind"]) = (kind.GroupVersionResource.ApiVersion, kind.Kind);
        o.ObjectOrNew("metadata")["name"] = parts[^1];
        return o;
    }

    private void Add(string command, Action<string, string> each) => stage.Commands[command] = line =>
    {
        (string objects, string text) = Flow.Split(line);
        int slash = objects.LastIndexOf('/');
        string[] names = [.. objects[(slash + 1)..].Split(',').SelectMany(n => Names(objects[..(slash + 1)], n))];
        Assert.True(names.Length > 0, "there is no " + objects);
        foreach (string name in names)
        {
            each(objects[..(slash + 1)] + name, stage.Notation.Read(text.Replace("$NAME", name, StringComparison.Ordinal)));
        }
    };

    private IEnumerable<string> Names(string prefix, string name)
    {
        if (name.Split("..") is [var first, var last])
        {
            string stem = first.TrimEnd([.. "0123456789"]);
            int from = int.Parse(first[stem.Length..], CultureInfo.InvariantCulture);
            return Enumerable.Range(from, int.Parse(last, CultureInfo.InvariantCulture) - from + 1).Select(i => stem + i);
        }

        return !name.Contains('*', StringComparison.Ordinal) ? [name] : Cluster.Ask("GET", PathOf(prefix)).Taken().Root.Items("items")
            .Select(static i => i.Get("metadata").Text("name")).Where(n => Flow.Fits(name, n));
    }

    /// <summary>Parses a document in which metadata fields may be at the top level, and <c>owner</c> names the controller owner.</summary>
    private JsonObject Document(string text)
    {
        JsonObject o = Flow.Read(text);
        if (o.Remove("owner", out JsonNode? owner))
        {
            KubeObject found = Find(owner!.ToString())!;
            o["ownerReferences"] = new JsonArray(Flow.Read(
                $"{{apiVersion: {found.ApiVersion}, kind: {found.Kind}, name: {found.Name}, uid: {found.Uid}, controller: true}}"));
        }

        foreach (string field in (string[])["labels", "annotations", "finalizers", "ownerReferences"])
        {
            if (o.Remove(field, out JsonNode? value))
            {
                o.ObjectOrNew("metadata")[field] = value;
            }
        }

        return o;
    }

    private void Create(string what, string text)
    {
        JsonObject o = Describe(what, text);
        o.Remove("status", out JsonNode? status);
        string path = PathOf(what[..(what.LastIndexOf('/') + 1)]);
        stage.Observer.Expect(path, null, Cluster.Ask("POST", path, o.ToJsonString()).Taken());
        if (status is not null)
        {
            Patch(what, "/status", new JsonObject { ["status"] = status });
        }
    }

    private void Patch(string what, string subresource, JsonObject patch) =>
        stage.Observer.Expect(PathOf(what), Find(what),
            Cluster.Ask("PATCH", PathOf(what) + subresource, patch.ToJsonString(), Merge).Taken());

    private void Delete(string what, string options)
    {
        KubeObject before = Cluster.Ask("GET", PathOf(what)).Taken();
        KubeObject after = Cluster.Ask("DELETE", PathOf(what), Flow.Read(options).ToJsonString()).Taken();
        if (after.IsDeleting && (after.Metadata.Has("finalizers") || after.Spec.Has("finalizers")
            || after.Metadata.Long("deletionGracePeriodSeconds") > 0))
        {
            stage.Observer.Expect(PathOf(what), before, after);
        }
        else
        {
            stage.Observer.Forget(before.Uid);
        }
    }

    /// <summary>Creates a node that is ready, has room, and has only the taints that the script names.</summary>
    private void AddNode(string name, string text)
    {
        JsonObject node = Flow.Merge(
            Flow.Read($"{{labels: {{kubernetes.io/hostname: {name}}}, status: {{allocatable: {{cpu: 4, memory: 8Gi, "
            + $"pods: 110}}, conditions: [{{type: Ready, status: 'True', lastHeartbeatTime: '{Cluster.Now}'}}]}}}}"), Flow.Read(text));
        Create("nodes/" + name, node.ToJsonString());
        Patch("nodes/" + name, "", new JsonObject { ["spec"] = new JsonObject { ["taints"] = node["spec"]?["taints"]?.DeepClone() } });
    }

    /// <summary>Simulates scheduler and kubelet: a pending pod is bound and becomes ready, and a terminating pod is removed.</summary>
    private void Run(string what, string node)
    {
        KubeObject? pod = Find(what);
        if (pod is { IsDeleting: true })
        {
            Delete(what, "{gracePeriodSeconds: 0}");
        }
        else if (pod?.Status.Text("phase") == "Pending")
        {
            string target = node.Length > 0 ? node : FakeCluster.NodeOf(pod);
            Cluster.Ask("POST", PathOf(what) + "/binding", Flow.Read($"{{target: {{kind: Node, name: {target}}}}}").ToJsonString());
            stage.Observer.Expect(PathOf(what), pod, Find(what)!);
            Patch(what, "/status", Flow.Read(
                $"{{status: {{phase: Running, conditions: [{{type: Ready, status: 'True', lastTransitionTime: '{Cluster.Now}'}}]}}}}"));
        }
    }

    /// <summary>Simulates the kubelet: the container of a pending or running pod exits with this code.</summary>
    private void Exit(string what, string code)
    {
        if (Find(what)?.Status.Text("phase") is "Pending" or "Running")
        {
            Patch(what, "/status", Flow.Read($"{{status: {{phase: {(code == "0" ? "Succeeded" : "Failed")}, containerStatuses: [{{name: a, "
                + $"image: a, imageID: a, ready: false, restartCount: 0, state: {{terminated: {{exitCode: {code}, finishedAt: "
                + $"'{Cluster.Now}'}}}}}}]}}}}"));
        }
    }

    /// <summary><c>ask [as USER] METHOD PATH [BODY]</c>: any request. A USER is a name and groups, with commas between them.</summary>
    private void Ask(string line)
    {
        string[] user = line.StartsWith("as ", StringComparison.Ordinal) ? line.Split(' ')[1].Split(',') : [];
        string[] words = stage.Notation.Read(user.Length > 0 ? line.Split(' ', 3)[2] : line).Split(' ', 3);
        KubeObject? before = words[0] == "PATCH" ? Cluster.Ask("GET", words[1]).Taken() : null;
        (string, string)[] headers = user.Length > 0 ? [("Impersonate-User", user[0]), ("Impersonate-Group", user[1])] : [];
        KubeObject answer = Cluster.Ask(words[0], words[1], Flow.Read(words.ElementAtOrDefault(2) ?? "").ToJsonString(),
            before is null ? "application/json" : Merge, headers).Taken();
        if (answer.Uid.Length > 0)
        {
            stage.Observer.Expect(words[1], before, answer);
        }
    }

    private KubeObject? Find(string what) => Cluster.Ask("GET", PathOf(what)) is { Code: 200 } answer ? answer.Taken() : null;

    private static string PathOf(string what) => what.Split('/') is var parts
        ? FakeCluster.PathOf(FakeCluster.KindOf(parts[0]), parts.Length > 2 ? parts[1] : "default", parts[^1]) : "";
}
