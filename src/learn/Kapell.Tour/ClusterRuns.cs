using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Tour;

/// <summary>The commands and checks of the chapters about workloads.</summary>
internal static partial class ClusterRuns
{
    public const string Apply = "kapell lab exec server1 kubectl";

    public static async Task PathAsync(Stage stage)
    {
        await ThreePodsAsync(stage);
        Ran changes = await stage.InsistAsync("kapell lab exec server1 kapell changes --since 10m --all deployment/web");
        string pod = (await stage.InsistQuietlyAsync($"{Apply} get pods -l app=web -o jsonpath={{.items[0].metadata.name}}")).Output;
        Ran ofPod = await stage.InsistAsync("kapell lab exec server1 kapell why --history pod/" + pod, static ran => ran.Says("kubelet"));
        string[] writers = [.. ((string[])["kubectl", "deployment", "replicaset", "scheduler", "kubelet"])
            .Where(w => (changes.Output + ofPod.Output).Contains(w, StringComparison.OrdinalIgnoreCase))];
        stage.Check(writers.Length == 5, $"each step had another writer: {string.Join(" → ", writers)}",
            $"단계마다 쓴 쪽이 다르다: {string.Join(" → ", writers)}");
    }

    public static async Task SchedulerAsync(Stage stage)
    {
        using SecondTerminal watching =
            await stage.BeginAsync($"{Apply} get pods -l run=waiting --field-selector=spec.nodeName= --watch --output-watch-events");
        await stage.InsistAsync($"{Apply} cordon server1 node1");
        try
        {
            await stage.CreateAsync($"{Apply} run waiting --image=nginx");
            await stage.ShowAsync(watching, "ADDED");
        }
        finally
        {
            await stage.InsistAsync($"{Apply} uncordon server1 node1");
        }

        await stage.ShowAsync(watching, "DELETED");
        string node = (await stage.InsistAsync($"{Apply} get pod waiting -o jsonpath={{.spec.nodeName}}")).Output.Trim();
        await stage.RunQuietlyAsync($"{Apply} delete pod waiting --wait=false");
        stage.Check(node.Length > 0, $"the pod has left the watch, and is on {node}", $"파드는 Watch에서 빠졌고 {node}에 있다");
    }

    public static async Task PodAsync(Stage stage)
    {
        using SecondTerminal watching = await stage.BeginAsync(
            $"{Apply} get pods -l tour=pod --field-selector=spec.nodeName=node1 --watch --output-watch-events");
        foreach ((string pod, string node) in ((string, string)[])[("elsewhere", "server1"), ("here", "node1")])
        {
            await stage.CreateAsync($"{Apply} run {pod} --image=nginx -l tour=pod {On(node)}");
            await stage.RunQuietlyAsync($"{Apply} wait pod/{pod} --for=condition=PodScheduled --timeout=10m");
        }

        string seen = await stage.ShowAsync(watching, "Running");
        stage.Check(seen.Contains(" here ", StringComparison.Ordinal) && !seen.Contains("elsewhere", StringComparison.Ordinal),
            "the watch saw the pod of node1, and not the other one", "Watch에는 node1의 파드만 나타났다");
        const string Writes = "kapell lab exec server1 kapell changes --all pod/here";
        string writes = (await stage.InsistAsync(Writes, static ran => ran.Says("kubelet node1"))).Output;
        await stage.RunQuietlyAsync($"{Apply} delete pods -l tour=pod --wait=false");
        stage.Check(PodSteps().IsMatch(writes), "created without a node, bound by the scheduler, started by the kubelet",
            "노드 없이 만들어지고, 스케줄러가 배정하고, kubelet이 시작했다");
    }

    /// <summary>The <c>kubectl run</c> flag that pins a pod to one node with a node selector.</summary>
    public static string On(string node) => $$$$"""--overrides='{"spec":{"nodeSelector":{"kubernetes.io/hostname":"{{{{node}}}}"}}}'""";

    public static async Task SpecAsync(Stage stage)
    {
        const string Columns = "-o custom-columns=SPEC:.spec.replicas,READY:.status.readyReplicas,MISSING:.status.unavailableReplicas";
        const string Show = $"{Apply} get deployment wish {Columns}", Nodes = "server1 node1";
        await stage.InsistAsync($"{Apply} cordon {Nodes}");
        try
        {
            await stage.CreateAsync($"{Apply} create deployment wish --image=nginx --replicas=3");
            await stage.UntilAsync("status", async () => Unmet().IsMatch((await stage.RunQuietlyAsync(Show)).Output));
            stage.Check(Unmet().IsMatch((await stage.InsistAsync(Show)).Output), "spec says 3, and status says that all three are missing",
                "Spec은 3인데 Status는 세 개 모두 없다고 한다");
        }
        finally
        {
            await stage.InsistAsync($"{Apply} uncordon {Nodes}");
        }

        await stage.InsistAsync($"{Apply} rollout status deployment/wish --timeout=10m");
        await stage.InsistAsync(Show);
        stage.Note("status has caught up, and nobody asked again", "다시 요청하지 않았는데 Status가 Spec을 따라잡았다");
        await stage.RunQuietlyAsync($"{Apply} delete deployment wish");
    }

    public static async Task ObjectAsync(Stage stage)
    {
        await ThreePodsAsync(stage);
        string name = (await PodsAsync(stage))[0]["pod/".Length..];
        Ran stored = await stage.FetchAsync($"kapell lab exec server1 etcdctl get /registry/pods/default/{name}");
        using JsonDocument pod = JsonDocument.Parse(stored.Output.Split('\n')[1]);
        await stage.PrintAsync(stored.Output.Split('\n')[0] + "\n" + Outline(pod.RootElement, ""), isCut: false);
        JsonElement metadata = pod.RootElement.Get("metadata"), owner = metadata.Items("ownerReferences").FirstOrDefault();
        string found = $"labels {metadata.Get("labels")}, ownerReferences {owner.Text("kind")} {owner.Text("name")}";
        stage.Check(owner.Text("kind") == "ReplicaSet", "the value holds " + found, "값 안에 들어 있다: " + found);
    }

    /// <summary>Formats an object with a line for each field, also of its metadata. Only labels and owners are never cut.</summary>
    public static string Outline(JsonElement value, string indent)
    {
        const int ColumnsMax = 60;
        IEnumerable<string> fields = value.EnumerateObject().Select(field =>
        {
            string text = field.Name == "metadata" ? Outline(field.Value, indent + "  ") : field.Value.GetRawText();
            bool isWhole = field.Name is "metadata" or "labels" or "ownerReferences" || text.Length <= ColumnsMax;
            return $"{indent}  \"{field.Name}\": {(isWhole ? text : text[..ColumnsMax] + "…")}";
        });
        return $"{{\n{string.Join(",\n", fields)}\n{indent}}}";
    }

    public static async Task HealingAsync(Stage stage)
    {
        await ThreePodsAsync(stage);
        string[] before = await PodsAsync(stage);
        await stage.InsistAsync($"{Apply} delete pods -l app=web --wait=false");
        string[] after = [];
        await stage.UntilAsync("pods", async () => (after = await PodsAsync(stage)).Length == 3 && !after.Intersect(before).Any());
        await stage.RunAsync($"{Apply} get pods -l app=web");
        await stage.RunAsync($"{Apply} get deployment web -o custom-columns=SPEC:.spec.replicas,STATUS:.status.replicas");
        stage.Note("three other pods run", "새 파드 세 개가 실행되고 있다");
        await stage.InsistAsync($"{Apply} delete deployment web", static ran => ran.IsGood || ran.Says("NotFound"));
        await stage.UntilAsync("pods", async () =>
            (await stage.RunQuietlyAsync($"{Apply} get pods -l app=web -o name")).Output.Trim().Length == 0);
        stage.Note("without their owner the pods are gone too", "소유자가 없어지자 파드도 사라졌다");
    }

    public static async Task ReasonsAsync(Stage stage)
    {
        await stage.CreateAsync($"{Apply} run wrong --image=no/such:1");
        await stage.InsistAsync($"{Apply} get events --field-selector=reason=Failed", static ran => ran.Says("no/such"));
        await stage.InsistAsync("kapell lab exec server1 kapell why pod/wrong", static ran => ran.Says("no/such"));
        await stage.RunQuietlyAsync($"{Apply} delete pod wrong --wait=false");
        stage.Note("the reason names the image", "이유에 이미지의 이름이 나와 있다");
    }

    public static async Task AdoptionAsync(Stage stage)
    {
        await ThreePodsAsync(stage);
        const string Containers = $"{Apply} get pods -l app=web -o jsonpath='{{.items[*].status.containerStatuses[0].containerID}}'";
        string before = (await stage.InsistAsync(Containers)).Output.Trim();
        // Pick a server that runs one of the pods. The scheduler spreads them, so there is one.
        string server = (await stage.InsistQuietlyAsync($"{Apply} get pods -l app=web -o jsonpath={{.items[*].spec.nodeName}}")).Output
            .Split(' ', StringSplitOptions.TrimEntries).Where(static n => n != "node1").Max(StringComparer.Ordinal) ?? "server2";

        // On a busy machine, a killed process holds its lock for a moment.
        await stage.RunAsync($"kapell lab exec {server} sh -c 'cd /var/lib/kapell; kill -9 $(cat kapell.pid); flock kapell.lock true'");
        await stage.RunAsync($"kapell lab exec {server} kapell up --detach");
        await stage.UntilAsync(server, async () => (await stage.RunQuietlyAsync($"kapell lab exec {server} kapell status")).IsGood);
        string after = (await stage.InsistAsync(Containers)).Output.Trim();
        stage.Check(before.Length > 0 && Sorted(before) == Sorted(after), "the containers are the same ones", "컨테이너가 그대로다");
        static string Sorted(string names) => string.Join(' ', names.Split(' ').Order(StringComparer.Ordinal));
    }

    public static async Task ControllersAsync(Stage stage)
    {
        await stage.RunQuietlyAsync($"{Apply} delete deployment web ten --ignore-not-found");
        string holder = "", next = "";
        await stage.UntilAsync("lease", async () => (holder = await HolderAsync(stage)).Length > 0);
        await stage.RunAsync($"{Apply} get lease kube-controller-manager -n kube-system");
        await stage.RunAsync("kapell lab kill " + holder);
        await stage.CreateAsync($"{Apply} create deployment ten --image=nginx --replicas=10");
        await stage.InsistAsync($"{Apply} rollout status deployment/ten --timeout=10m");
        await stage.UntilAsync("lease", async () => (next = await HolderAsync(stage)).Length > 0 && next != holder);
        stage.Note($"{holder} held the Lease, and now {next} does", $"Lease 객체의 주인이 바뀌었다: {holder} → {next}");
        await stage.RunAsync("kapell lab start " + holder);
        string pods = (await stage.InsistAsync($"{Apply} get pods -l app=ten -o name")).Output.Trim();
        stage.Check(pods.Split('\n').Length == 10, "there are exactly ten pods", "파드는 정확히 열 개다");
        await stage.RunQuietlyAsync($"{Apply} delete deployment ten");
    }

    public static async Task GrowingAsync(Stage stage)
    {
        string server = (await stage.FactsAsync()).Machines[2].Name;
        if (!TourLab.HasMachines)
        {
            stage.Note("without root, Kapell's Consul servers stand in: they too each have a member of etcd, and replace it themselves",
                "root 권한이 없어 Kapell의 Consul 서버로 대신한다. 이들도 etcd 멤버를 하나씩 가지고 스스로 교체한다");
        }

        await stage.RunAsync("kapell lab kill " + server);
        await stage.RunAsync("kapell lab wipe " + server);
        await stage.RunAsync("kapell lab start " + server);
        await stage.UntilAsync("voters", async () => (await stage.FactsAsync()).Store is { Members: 3, MayFail: 1 });
        await stage.RunAsync(TourLab.HasMachines ? "kapell lab exec server1 kapell status" : "kapell lab status");
        stage.Note("three members vote again", "다시 세 멤버가 투표한다");
    }

    private static async Task ThreePodsAsync(Stage stage)
    {
        await stage.UntilAsync("deployment", async () => (await stage.RunQuietlyAsync($"{Apply} get deployment web")).IsGood
            || (await stage.RunAsync($"{Apply} create deployment web --image=nginx --replicas=3")).IsGood);
        await stage.InsistAsync($"{Apply} rollout status deployment/web --timeout=10m");
    }

    /// <returns>The holder of the controller manager's Lease; empty if there is none.</returns>
    private static async Task<string> HolderAsync(Stage stage)
    {
        Ran lease =
            await stage.RunQuietlyAsync($"{Apply} get lease kube-controller-manager -n kube-system -o jsonpath={{.spec.holderIdentity}}");
        return lease.IsGood ? lease.Output.Trim() : "";
    }

    private static async Task<string[]> PodsAsync(Stage stage) =>
        (await stage.InsistQuietlyAsync($"{Apply} get pods -l app=web --field-selector=status.phase=Running -o name")).Output
            .Split('\n', StringSplitOptions.RemoveEmptyEntries);

    [GeneratedRegex(@"created pod/here.*kube-scheduler.*spec\.nodeName node1.*kubelet node1", RegexOptions.Singleline)]
    private static partial Regex PodSteps();

    [GeneratedRegex(@"\n3 +<none> +3")]
    private static partial Regex Unmet();
}
