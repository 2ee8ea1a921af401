using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.FirstLight;

/// <summary>A newcomer's first commands.</summary>
[Collection(Lanes.FirstLightUsers)]
public sealed class FirstStepsTests(LabCluster shared) : FirstLightTest(shared)
{
    [Fact(Explicit = true)]
    public async Task A_pod_runs_answers_and_is_deleted()
    {
        await Kubectl.SaysAsync("pod/web created", "run web --image=nginx");
        KubeObject pod = await Api.UntilReadyAsync("web");
        Assert.Equal("Running", pod.Status.Text("phase"));
        await Kubectl.UntilAsync($@"^web +1/1 +Running +0 +\w+ +10\.2\d+\.0\.\d+ +{Node}", "get pods -o wide");
        await Kubectl.UntilAsync($"(?s)Successfully assigned {Namespace}/web to {Node}.*Started container web", "describe pod web");
        await Kubectl.UntilAsync("Started +pod/web", "get events");
        await Kubectl.UntilAsync("start worker process|nginx/", "logs web");
        await Kubectl.SaysAsync("worker_processes", "exec web -- cat /etc/nginx/nginx.conf");
        await Machine.UntilAsync("Welcome to nginx", $"{Curl} http://{pod.Status.Text("podIP")}/");
        await Kubectl.SaysAsync("deleted", "delete pod web");
        Assert.Empty(await Api.ListAsync(Resources.Pods));
    }

    [Fact(Explicit = true)]
    public async Task A_deployment_heals_rolls_out_and_rolls_back()
    {
        await Kubectl.SaysAsync("created", "create deployment shop --image=nginx --replicas=3");
        await Kubectl.RolloutAsync("deployment/shop");
        KubeObject victim = (await UntilThreeAsync(static _ => true))[0];
        await Kubectl.SaysAsync("deleted", $"delete pod {victim.Name} --wait=false");
        KubeObject killed = (await UntilThreeAsync(pod => pod.Name != victim.Name))[0];
        await Api.UntilAsync(Resources.Deployments, "shop", static shop => shop.Status.Long("readyReplicas") == 3);

        string container = killed.Container().Text("containerID").Split("//")[1];
        await Machine.RunAsync($"kill -KILL $(cat /run/kapell/*/state/*/*/{container}/init.pid)");
        await Api.UntilAsync(Resources.Pods, killed.Name, static pod => pod.Container().Long("restartCount") >= 1);

        const string Hash = "pod-template-hash";
        await Kubectl.SaysAsync("restarted", "rollout restart deployment/shop");
        await Kubectl.RolloutAsync("deployment/shop");
        await UntilThreeAsync(pod => pod.Labels[Hash] != victim.Labels[Hash]);
        await Kubectl.SaysAsync("rolled back", "rollout undo deployment/shop");
        await Kubectl.RolloutAsync("deployment/shop");
        await UntilThreeAsync(pod => pod.Labels[Hash] == victim.Labels[Hash]);

        Task<IReadOnlyList<KubeObject>> UntilThreeAsync(Func<KubeObject, bool> holds) =>
            Api.UntilListAsync(Resources.Pods, pods => pods.Count == 3 && pods.All(pod => pod.Is("Ready") && holds(pod)));
    }

    [Fact(Explicit = true)]
    public async Task Ten_kinds_are_applied_twice_and_deleted()
    {
        string manifests = File.ReadAllText(Checkout.PathOf("tests/system/manifests/ten-kinds.yaml"));
        await EachIsAsync(" created", "apply");
        await EachIsAsync(" unchanged", "apply");
        await EachIsAsync(" serverside-applied", "apply --server-side --force-conflicts");

        // The namespace goes last, or its controller could delete an object before kubectl does.
        manifests = string.Join("---\n", Enumerable.Reverse(manifests.Split("---\n")));
        await EachIsAsync(" deleted", "delete");
        Assert.DoesNotContain(await Cluster.ListAsync(Resources.Namespaces), static ns => ns.Name == "ten");

        async Task EachIsAsync(string result, string verb)
        {
            string[] lines = Lines(await new Kubectl(Machine, "").PipeAsync(manifests, $"{verb} -f -"));
            Assert.Equal(10, lines.Length);
            Assert.All(lines, line => Assert.Contains(result, line, StringComparison.Ordinal));
        }
    }

    [Fact(Explicit = true)]
    public async Task Mistakes_are_refused_in_upstreams_words()
    {
        await Kubectl.RefusesAsync("""Error from server \(NotFound\): pods "nope" not found""", "get pod nope");
        await Kubectl.RefusesAsync(
            $"pods is forbidden: User \"jane\" cannot list resource \"pods\" in API group \"\" in the namespace \"{Namespace}\"",
            "get pods --as=jane");
        await Kubectl.RefusesAsync("metadata.name: Invalid value: \"Bad_Name\"", "create configmap Bad_Name");
    }

    [Theory(Explicit = true)]
    [InlineData("replica: 1", "{name: a, image: b}", "unknown field \"spec.replica\"")]
    [InlineData("replicas: 1", "", "spec.template.spec.containers: Required value")]
    [InlineData("replicas: many", "{name: a, image: b}", "cannot unmarshal")]
    public Task A_bad_manifest_is_refused(string field, string container, string error) => Kubectl.RefusesAsync(error, $$"""
        create -f - <<END
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: x}
        spec:
          {{field}}
          selector: {matchLabels: {a: b} }
          template: {metadata: {labels: {a: b} }, spec: {containers: [{{container}}]} }
        END
        """);

    [Fact(Explicit = true)]
    public async Task The_cluster_describes_itself()
    {
        await Kubectl.SaysAsync(@"^ +image\s+<string>", "explain pod.spec.containers");
        await Kubectl.SaysAsync("^deployments +deploy +apps/v1 +true +Deployment", "api-resources");
        await Kubectl.SaysAsync("^yes$", "auth can-i create pods");
        await Kubectl.UntilAsync("KubeletReady +kubelet is posting ready status", $"describe node {Node}");
    }
}
