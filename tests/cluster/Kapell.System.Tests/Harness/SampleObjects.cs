using System.Text.Json.Nodes;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>Creates objects of many kinds in a cluster, records their values beside its data folder, and compares them later.</summary>
internal sealed class SampleObjects(PortableCluster cluster)
{
    /// <summary>The flag of <c>kapell up</c> that the objects need.</summary>
    public const string BetaApi = "--runtime-config=admissionregistration.k8s.io/v1beta1=true";

    private static readonly string[] Workloads = ["deployment/web", "statefulset/db", "daemonset/agent"];
    private static readonly string[] BuiltInPrefixes = ["system:", "kapell", "kubernetes"];

    private string ResourcesFile => cluster.Folder.PathOf("resources.txt");

    private string ValuesFile => cluster.Folder.PathOf("values.txt");

    public async Task CreateAsync()
    {
        string objects = File.ReadAllText(Checkout.PathOf("tests/cluster/Kapell.System.Tests/Former/objects.yaml"));
        JsonNode version = JsonNode.Parse(await cluster.KubectlAsync("get", "--raw", "/version"))!;
        bool refusesAmbiguousCidr = int.Parse((string)version["minor"]!) >= 37;
        if (refusesAmbiguousCidr)
        {
            objects = objects.Replace("192.0.2.5/24", "192.0.2.0/24", StringComparison.Ordinal);
        }

        await cluster.UntilKubectlAsync("get", "serviceaccount/default");
        await cluster.KubectlAsync("apply", "-f", cluster.Folder.Write("objects.yaml", objects));
        const string Thing = "---\n{apiVersion: example.org/v1, kind: Thing, metadata: {name: kept}, size: 3}";
        await cluster.UntilKubectlAsync("apply", "-f", cluster.Folder.Write("thing.yaml", Thing));
        await RollOutAsync();
        await cluster.UntilKubectlAsync("wait", "--for=jsonpath={.status.phase}=Bound", "pvc/kept");

        // The record must not hold values that a controller is about to change.
        await UntilTextAsync("true", "get", "endpointslices", "-lkubernetes.io/service-name=kept", "-ojsonpath={..conditions.ready}");
        await UntilTextAsync("here", "get", "endpoints/kept", "-ojsonpath={.subsets[*].addresses[*].nodeName}");
        File.WriteAllLines(ResourcesFile, (await ResourcesAsync()).Where(static r => r.Split('.')[0] is not ("events" or "leases")));
        List<string> values = await ValuesAsync();
        Assert.Contains("Thing default kept size 3", values);
        File.WriteAllLines(ValuesFile, values);
    }

    public async Task<string[]> ResourcesAsync()
    {
        string names = await cluster.KubectlAsync("api-resources", "--verbs=list,watch,update", "-oname");
        return names.Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }

    /// <summary>Waits until each recorded object is there with its values. A rewrite may add new defaults.</summary>
    /// <param name="renewed">Words of the recorded lines that may differ.</param>
    public Task AreUnchangedAsync(params string[] renewed)
    {
        string[] recorded = [.. File.ReadLines(ValuesFile).Where(line => !renewed.Any(line.Contains))];
        return Wait.ForAsync(
            async () => string.Join('\n', recorded.Except(await ValuesAsync())),
            static missingOrChanged => missingOrChanged.Length == 0);
    }

    public async Task RollOutAsync()
    {
        foreach (string workload in Workloads)
        {
            await cluster.RollsOutAsync(workload);
        }
    }

    public Task BetaPolicyActsAsync() =>
        UntilTextAsync("policy", "create", "configmap", "probe", "--dry-run=server", "-ojsonpath={.metadata.labels.by}");

    private static IEnumerable<string> Flatten(string path, JsonNode? node) => node switch
    {
        JsonObject fields => fields.SelectMany(field => Flatten($"{path}.{field.Key}", field.Value)),
        JsonArray items => items.SelectMany((item, index) => Flatten($"{path}.{index}", item)),
        _ => [$"{path} {node?.ToJsonString()}"],
    };

    private Task<string> UntilTextAsync(string text, params string[] arguments) =>
        Wait.ForAsync(() => cluster.KubectlAsync(arguments), output => output == text, what: $"{text} from {string.Join(' ', arguments)}");

    /// <summary>Returns a line for each object's UID and each value, without status and what components rewrite at each start.</summary>
    private async Task<List<string>> ValuesAsync()
    {
        string list = await cluster.KubectlAsync("get", "-A", "-ojson", string.Join(',', File.ReadLines(ResourcesFile)));
        List<string> values = [];
        foreach (JsonObject item in JsonNode.Parse(list)!["items"]!.AsArray().OfType<JsonObject>())
        {
            JsonNode metadata = item["metadata"]!;
            string name = (string)metadata["name"]!;
            string space = (string?)metadata["namespace"] ?? "-";
            string key = $"{item["kind"]} {space} {name}";
            values.Add($"{key} uid {metadata["uid"]}");
            bool isBuiltIn = name is "view" or "edit" or "admin"
                || space.StartsWith("kube-", StringComparison.Ordinal)
                || BuiltInPrefixes.Any(prefix => name.StartsWith(prefix, StringComparison.Ordinal));
            if (!isBuiltIn)
            {
                values.AddRange(item.Where(static field => field.Key is not ("apiVersion" or "metadata" or "status"))
                    .SelectMany(field => Flatten($"{key} {field.Key}", field.Value)));
            }
        }

        return values;
    }
}
