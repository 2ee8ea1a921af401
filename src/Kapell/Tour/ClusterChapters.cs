using System.Text.RegularExpressions;

namespace Kapell.Cli.Tour;

/// <summary>Chapters about the control plane: three servers and a worker node, each a machine of its own.</summary>
internal static partial class ClusterChapters
{
    private const string Apply = "kapell lab exec server1 kubectl";

    public static IReadOnlyList<Chapter> All { get; } =
    [
        new("path", Scene.Cluster, static t => t.Path, 2, PathAsync),
        new("pod", Scene.Cluster, static t => t.Pod, 1, PodAsync),
        new("calls", Scene.Cluster, static t => t.Calls, 0, CallsAsync),
        new("healing", Scene.Cluster, static t => t.Healing, 1, HealingAsync),
        new("reasons", Scene.Cluster, static t => t.Reasons, 1, ReasonsAsync),
        new("gates", Scene.Cluster, static t => t.Gates, 0, GatesAsync),
        new("secrets", Scene.Cluster, static t => t.Secrets, 2, SecretsAsync),
        new("door", Scene.Cluster, static t => t.Door, 1, DoorAsync),
        new("adoption", Scene.Cluster, static t => t.Adoption, 1, AdoptionAsync),
        new("controllers", Scene.Cluster, static t => t.Controllers, 0, ControllersAsync),
        new("growing", Scene.Cluster, static t => t.Growing, 1, GrowingAsync),
    ];

    private static async Task PathAsync(Stage stage)
    {
        await stage.RunAsync($"{Apply} create deployment web --image=nginx --replicas=3");
        await stage.RunAsync($"{Apply} rollout status deployment/web --timeout=120s");
        Ran changes = await stage.RunAsync("kapell lab exec server1 kapell changes --since 10m --all deployment/web");
        string pod = (await stage.RunQuietlyAsync($"{Apply} get pods -l app=web -o jsonpath={{.items[0].metadata.name}}")).Output;
        Ran ofPod = await stage.RunAsync("kapell lab exec server1 kapell why --history pod/" + pod);
        string[] writers = [.. ((string[])["kubectl", "deployment", "replicaset", "scheduler", "kubelet"])
            .Where(w => (changes.Output + ofPod.Output).Contains(w, StringComparison.OrdinalIgnoreCase))];
        stage.Check(writers.Length == 5, stage.Texts.EveryWriter, string.Join(" → ", writers));
    }

    private static async Task PodAsync(Stage stage)
    {
        using SecondTerminal watching = await stage.BeginAsync(
            $"{Apply} get pods -l tour=pod --field-selector=spec.nodeName=node1 --watch --output-watch-events");
        foreach ((string pod, string node) in ((string, string)[])[("elsewhere", "server1"), ("here", "node1")])
        {
            await stage.RunAsync($"{Apply} run {pod} --image=nginx -l tour=pod {On(node)}");
            await stage.RunQuietlyAsync($"{Apply} wait pod/{pod} --for=condition=PodScheduled --timeout=120s");
        }

        string seen = await stage.ShowAsync(watching, "Running");
        stage.Check(seen.Contains(" here ", StringComparison.Ordinal) && !seen.Contains("elsewhere", StringComparison.Ordinal),
            stage.Texts.OnlyOwnPod);
        const string Writes = "kapell lab exec server1 kapell changes --all pod/here";
        await stage.UntilAsync("history", async () =>
            (await stage.RunQuietlyAsync(Writes)).Output.Contains("kubelet node1", StringComparison.Ordinal));
        string writes = (await stage.RunAsync(Writes)).Output;
        await stage.RunQuietlyAsync($"{Apply} delete pods -l tour=pod --wait=false");
        stage.Check(PodSteps().IsMatch(writes), stage.Texts.ThreeSteps);
    }

    private static async Task CallsAsync(Stage stage)
    {
        // Rejecting ports below Linux's ephemeral range blocks all servers, but not the replies to outgoing connections.
        await stage.RunAsync("kapell lab exec node1 nft 'add table inet closed; "
            + "add chain inet closed calls { type filter hook input priority 0; }; "
            + "add rule inet closed calls iifname != lo tcp dport 1-32767 reject with tcp reset'");
        try
        {
            await stage.RunAsync($"{Apply} run unasked --image=nginx {On("node1")}");
            stage.Check((await stage.RunAsync($"{Apply} wait pod/unasked --for=condition=Ready --timeout=120s")).IsGood,
                stage.Texts.StartedUncalled);
            stage.Check(!(await stage.RunAsync($"{Apply} logs unasked")).IsGood, stage.Texts.OnlyLogsCall);
        }
        finally
        {
            await stage.RunAsync("kapell lab exec node1 nft delete table inet closed");
            await stage.RunQuietlyAsync($"{Apply} delete pod unasked --wait=false");
        }
    }

    /// <summary>The <c>kubectl run</c> flag that pins a pod to one node with a node selector.</summary>
    public static string On(string node) => $$$$"""--overrides='{"spec":{"nodeSelector":{"kubernetes.io/hostname":"{{{{node}}}}"}}}'""";

    private static async Task HealingAsync(Stage stage)
    {
        await ThreePodsAsync(stage);
        string[] before = await PodsAsync(stage);
        await stage.RunAsync($"{Apply} delete pods -l app=web --wait=false");
        string[] after = [];
        await stage.UntilAsync("pods", async () => (after = await PodsAsync(stage)).Length == 3 && !after.Intersect(before).Any());
        await stage.RunAsync($"{Apply} get pods -l app=web");
        await stage.RunAsync($"{Apply} get deployment web -o custom-columns=SPEC:.spec.replicas,STATUS:.status.replicas");
        stage.Check(true, stage.Texts.PodsBack);
        await stage.RunAsync($"{Apply} delete deployment web");
        await stage.UntilAsync("pods", async () =>
            (await stage.RunQuietlyAsync($"{Apply} get pods -l app=web -o name")).Output.Trim().Length == 0);
        stage.Check(true, stage.Texts.NoOrphans);
    }

    private static async Task ReasonsAsync(Stage stage)
    {
        await stage.RunAsync($"{Apply} run wrong --image=no/such:1");
        await stage.UntilAsync("event", async () =>
            (await stage.RunQuietlyAsync($"{Apply} get events --field-selector=reason=Failed")).Output.Contains("no/such",
                StringComparison.Ordinal));
        await stage.RunAsync($"{Apply} get events --field-selector=reason=Failed");
        Ran why = await stage.RunAsync("kapell lab exec server1 kapell why pod/wrong");
        string reason = why.Output.Split('\n').FirstOrDefault(static l => l.Contains("no/such", StringComparison.Ordinal)) ?? "";
        await stage.RunQuietlyAsync($"{Apply} delete pod wrong --wait=false");
        stage.Check(reason.Length > 0, stage.Texts.ReasonNamed, Beginning(reason));
    }

    private static async Task GatesAsync(Stage stage)
    {
        Ran wrong = await stage.RunAsync($"{Apply} create configmap Wrong_Name");
        stage.Check(!wrong.IsGood, stage.Texts.NameRefused, Beginning(wrong.Output));
        await stage.RunAsync($"{Apply} create clusterrolebinding reader --clusterrole=view --user=reader");
        await stage.UntilAsync("rights", async () => (await stage.RunQuietlyAsync($"{Apply} get configmaps --as=reader")).IsGood);
        Ran forbidden = await stage.RunAsync($"{Apply} delete configmap kube-root-ca.crt --as=reader");
        await stage.RunQuietlyAsync($"{Apply} delete clusterrolebinding reader");
        stage.Check(!forbidden.IsGood && forbidden.Output.Contains("Forbidden", StringComparison.Ordinal), stage.Texts.ReaderRefused);
        Ran stored = await stage.RunAsync("kapell lab exec server1 etcdctl get /registry/configmaps/default/ --prefix --keys-only");
        stage.Check(stored.IsGood && !stored.Output.Contains("Wrong", StringComparison.Ordinal)
            && stored.Output.Contains("kube-root-ca.crt", StringComparison.Ordinal), stage.Texts.NothingStored);
    }

    private static async Task SecretsAsync(Stage stage)
    {
        await stage.RunAsync($"{Apply} create secret generic login --from-literal=password=correct-horse");
        Ran raw = await stage.RunAsync("kapell lab exec server1 etcdctl get /registry/secrets/default/login");
        await stage.RunQuietlyAsync($"{Apply} delete secret login");
        bool isThere = raw.Output.Contains("/registry/secrets/default/login", StringComparison.Ordinal);
        stage.Check(isThere && !raw.Output.Contains("correct-horse", StringComparison.Ordinal)
            && !raw.Output.Contains(Convert.ToBase64String("correct-horse"u8), StringComparison.Ordinal), stage.Texts.NoPlainText);
    }

    private static async Task DoorAsync(Stage stage)
    {
        const string Pki = "/var/lib/kapell/pki/", Ask = $"kapell lab exec server1 curl -sS --http1.1 --cacert {Pki}etcd-ca.crt";
        const string Other = $"{Pki}apiserver-kubelet-client", Own = $"{Pki}apiserver-etcd-client",
            Store = "https://127.0.0.1:2379/version";
        Ran refused = await stage.RunAsync($"{Ask} --cert {Other}.crt --key {Other}.key {Store}");
        Ran known = await stage.RunAsync($"{Ask} --cert {Own}.crt --key {Own}.key {Store}");
        // Only the certificate differs between the two commands.
        stage.Check(!refused.IsGood && known.IsGood, stage.Texts.StoreRefuses);
    }

    private static async Task AdoptionAsync(Stage stage)
    {
        await ThreePodsAsync(stage);
        const string Containers = $"{Apply} get pods -l app=web -o jsonpath='{{.items[*].status.containerStatuses[0].containerID}}'";
        string before = (await stage.RunAsync(Containers)).Output.Trim();
        // Pick a server that runs one of the pods. The scheduler spreads them, so there is one.
        string server = (await stage.RunQuietlyAsync($"{Apply} get pods -l app=web -o jsonpath='{{.items[*].spec.nodeName}}'")).Output
            .Split(' ', StringSplitOptions.TrimEntries).Where(static n => n != "node1").Max(StringComparer.Ordinal) ?? "server2";
        await stage.RunAsync($"kapell lab exec {server} sh -c 'kill -9 $(cat /var/lib/kapell/kapell.pid)'");
        await stage.RunAsync($"kapell lab exec {server} kapell up --detach");
        await stage.UntilAsync(server, async () => (await stage.RunQuietlyAsync($"kapell lab exec {server} kapell status")).IsGood);
        string after = (await stage.RunAsync(Containers)).Output.Trim();
        stage.Check(before.Length > 0 && Sorted(before) == Sorted(after), stage.Texts.SameContainers, before.Split(' ').Length);
        static string Sorted(string names) => string.Join(' ', names.Split(' ').Order(StringComparer.Ordinal));
    }

    private static async Task ControllersAsync(Stage stage)
    {
        await stage.RunQuietlyAsync($"{Apply} delete deployment web ten --ignore-not-found");
        string holder = await HolderAsync(stage, "server1");
        string witness = holder == "server1" ? "server2" : "server1";
        await stage.RunAsync($"kapell lab exec {witness} kubectl get lease kube-controller-manager -n kube-system");
        await stage.RunAsync("kapell lab kill " + holder);
        // Retry, because the killed machine may have been the etcd leader. A write in flight then fails, but may have been committed.
        await stage.UntilAsync("deployment", async () =>
            await stage.RunAsync($"kapell lab exec {witness} kubectl create deployment ten --image=nginx --replicas=10") is var created
            && (created.IsGood || created.Output.Contains("already exists", StringComparison.Ordinal)));
        string next = holder;
        await stage.UntilAsync("lease", async () => (next = await HolderAsync(stage, witness)).Length > 0 && next != holder);
        stage.Check(true, stage.Texts.AnotherHolder, holder, next);
        string pods = "";
        await stage.UntilAsync("pods", async () =>
            (pods = (await stage.RunQuietlyAsync($"kapell lab exec {witness} kubectl get pods -l app=ten -o name")).Output.Trim()).Split(
                '\n').Length >= 10);
        await stage.RunAsync("kapell lab start " + holder);
        await stage.UntilAsync(holder, async () => (await stage.RunQuietlyAsync($"kapell lab exec {holder} kapell status")).IsGood);
        pods = (await stage.RunAsync($"{Apply} get pods -l app=ten --field-selector=status.phase!=Failed -o name")).Output.Trim();
        stage.Check(pods.Split('\n').Length == 10, stage.Texts.ExactlyTen);
        await stage.RunQuietlyAsync($"{Apply} delete deployment ten");
    }

    private static async Task GrowingAsync(Stage stage)
    {
        await stage.RunAsync("kapell lab kill server3");
        await stage.RunAsync("kapell lab wipe server3");
        await stage.RunAsync("kapell lab start server3");
        await stage.UntilAsync("voters", async () => (await stage.FactsAsync()).Store is { Members: 3, MayFail: 1 });
        await stage.RunAsync("kapell lab exec server1 kapell status");
        stage.Check(true, stage.Texts.JoinedAgain);
    }

    /// <summary>The first words of a long message.</summary>
    private static string Beginning(string text) => text.Trim() is { Length: > 120 } all ? all[..120] + "..." : text.Trim();

    private static async Task ThreePodsAsync(Stage stage)
    {
        if (!(await stage.RunQuietlyAsync($"{Apply} get deployment web")).IsGood)
        {
            await stage.RunAsync($"{Apply} create deployment web --image=nginx --replicas=3");
        }

        await stage.RunAsync($"{Apply} rollout status deployment/web --timeout=120s");
    }

    /// <summary>The machine that holds the controller manager's lease. The holder's identity is NODE_ID.</summary>
    private static async Task<string> HolderAsync(Stage stage, string from) =>
        Holder().Match((await stage.RunQuietlyAsync(
            $"kapell lab exec {from} kubectl get lease kube-controller-manager -n kube-system -o "
                + $"jsonpath={{.spec.holderIdentity}}")).Output)
            .Groups[1].Value;

    private static async Task<string[]> PodsAsync(Stage stage) =>
        (await stage.RunQuietlyAsync($"{Apply} get pods -l app=web --field-selector=status.phase=Running -o name")).Output
            .Split('\n', StringSplitOptions.RemoveEmptyEntries);

    [GeneratedRegex(@"created pod/here.*kube-scheduler.*spec\.nodeName node1.*kubelet node1", RegexOptions.Singleline)]
    private static partial Regex PodSteps();

    [GeneratedRegex("^([a-z0-9-]+)_")]
    private static partial Regex Holder();
}
