using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Hosting;

/// <summary>The tenant <c>a</c> neither reaches nor delays its neighbour <c>b</c> or the managing cluster.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
[TestMethodOrderer(typeof(SourceOrder))]
public sealed class TenantIsolationSoakTests(SharedLab shared) : IClassFixture<SharedLab>
{
    private const string OnlyOwnNodes = "only its own nodes";

    [Fact(Explicit = true)]
    public Task A_tenant_runs_in_a_restricted_namespace() =>
        RunAsync(static async (lab, _) => Assert.Contains("default", await Neighbour(lab).Inside.NamesAsync("namespaces")));

    [Theory(Explicit = true)]
    [InlineData("--tls-server-name b.strict.kapell.internal")]
    [InlineData("--server https://127.0.0.1:6443")]
    public Task Another_cluster_refuses_a_tenants_certificate(string target) => RunAsync((_, tenant) =>
        tenant.Inside.RefusesAsync("Unauthorized", $"kubectl get --raw /api/v1/secrets {target} --insecure-skip-tls-verify"));

    [Fact(Explicit = true)]
    public Task The_managers_port_needs_its_token() => RunAsync(static async (lab, _) => await lab.Server.RefusesAsync(
        "not that of", $"curl -sm 30 --fail-with-body --noproxy '*' http://{await NeighbourAddressAsync(lab)}:6444/state"));

    [Fact(Explicit = true)]
    public Task A_network_policy_keeps_the_pods_apart() => RunAsync(static (lab, _) => lab.OnceAsync(OpenNetworkAsync));

    [Fact(Explicit = true)]
    public Task A_nodes_proxy_reaches_no_machine() => RunAsync(static async (lab, tenant) =>
    {
        await lab.OnceAsync(OpenNetworkAsync);
        string machine = Assert.Single(await tenant.PodsAsync()).Status.Text("hostIP");
        await tenant.Inside.ApplyAsync($$"""
            apiVersion: v1
            kind: Node
            metadata: {name: fake}
            status: {addresses: [{address: {{machine}}, type: InternalIP}]}
            """);
        await tenant.Inside.RefusesAsync(OnlyOwnNodes, "kubectl get --raw /api/v1/nodes/fake/proxy/pods");
    });

    [Fact(Explicit = true)]
    public Task A_pods_proxy_reaches_neither_a_neighbour_nor_a_Service_of_the_managing_cluster() => RunAsync(static async (lab, tenant) =>
    {
        await lab.OnceAsync(OpenNetworkAsync);
        await tenant.Inside.RunAsync("kubectl run out --image none");
        string service = (await lab.Server.ObjectAsync("service kubernetes")).Spec.Text("clusterIP");
        foreach ((string address, int port) in new[] { (await NeighbourAddressAsync(lab), 6443), (service, 443) })
        {
            await tenant.Inside.RunAsync(
                $"kubectl patch pod out --subresource status --type merge -p 'status: {{podIP: {address}, podIPs: null}}'");
            await tenant.Inside.RefusesAsync(
                $"{address}.*{OnlyOwnNodes}|{OnlyOwnNodes}.*{address}",
                $"kubectl get --raw /api/v1/namespaces/default/pods/https:out:{port}/proxy/version");
        }
    });

    [Fact(Explicit = true)]
    public Task An_APIService_reaches_no_neighbour() => RunAsync(static async (lab, tenant) =>
    {
        await lab.OnceAsync(OpenNetworkAsync);
        string neighbour = await NeighbourAddressAsync(lab);
        await tenant.Inside.ApplyAsync($$$"""
            {apiVersion: v1, kind: Service, metadata: {name: out}, spec: {ports: [{port: 443}]}}
            ---
            {apiVersion: v1, kind: Endpoints, metadata: {name: out}, subsets: [{addresses: [ip: {{{neighbour}}}], ports: [port: 6443]}]}
            ---
            apiVersion: apiregistration.k8s.io/v1
            kind: APIService
            metadata: {name: v1.out.example}
            spec: {group: out.example, version: v1, groupPriorityMinimum: 1, versionPriority: 1, insecureSkipTLSVerify: true,
              service: {namespace: default, name: out}}
            """);
        await tenant.Inside.UntilObjectsAsync("apiservice v1.out.example", static found => found[0].Status.Items("conditions")
            .Any(static condition => condition.Text("message").Contains(OnlyOwnNodes, StringComparison.Ordinal)));
    });

    [Fact(Explicit = true)]
    public Task A_webhook_does_not_reach_the_store() => RunAsync(static async (_, tenant) =>
    {
        await tenant.Inside.ApplyAsync("""
            apiVersion: admissionregistration.k8s.io/v1
            kind: ValidatingWebhookConfiguration
            metadata: {name: out}
            webhooks:
            - name: a.out.example
              admissionReviewVersions: [v1]
              sideEffects: None
              clientConfig: {url: "https://127.0.0.1:2379/"}
              rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [secrets]}]
            """);
        TestProcess.Outcome refusal = await Wait.ForAsync(
            () => tenant.Inside.TryAsync("kubectl create secret generic s --dry-run=server"), static outcome => outcome.ExitCode != 0);
        Assert.Matches(OnlyOwnNodes, refusal.Errors);
    });

    [Fact(Explicit = true)]
    public Task A_flood_of_lists_delays_no_neighbour() => RunAsync(static async (lab, tenant) =>
    {
        Uri router = new((await lab.Server.ObjectAsync("cluster a")).Status.Text("endpoint"));
        await using TestProcess flood = tenant.Inside.Start($"""
            for part in certificate key; do sed -n "s/.*client-$part-data: //p" "$KUBECONFIG" | base64 -d; done >/tmp/a.pem
            for client in 1 2 3 4; do
              curl -skZ --noproxy '*' --cert /tmp/a.pem --connect-to ::{router.Authority} -H 'Accept: application/yaml' \
                'https://a.default.kapell.internal/apis/rbac.authorization.k8s.io/v1/clusterroles?n=[1-100000]' >/dev/null 2>&1 &
            done
            wait
            """);
        await tenant.Inside.UntilAsync("""verb="LIST".*"clusterroles".* \d{3,}$""", "kubectl get --raw /metrics");
        await AssertAnswersAsync(Neighbour(lab), seconds: 2);
        Assert.False(flood.HasExited);
    });

    [Fact(Explicit = true)]
    public Task A_frozen_tenant_is_reported_and_delays_no_neighbour() => RunAsync(static async (lab, tenant) =>
    {
        KubeObject pod = Assert.Single(await tenant.PodsAsync());
        await tenant.SignalAsync(pod, "STOP");
        await AssertAnswersAsync(Neighbour(lab), seconds: 5);
        await tenant.UntilAsync(
            static row => row.Phase != "Ready" && row.Message.Contains("does not answer in time", StringComparison.Ordinal));
        await tenant.SignalAsync(pod, "CONT");
    });

    private static HostedCluster Neighbour(HostingLab lab) => lab.Cluster("b", "strict");

    private static async Task<string> NeighbourAddressAsync(HostingLab lab) =>
        Assert.Single(await Neighbour(lab).PodsAsync()).Status.Text("podIP");

    private static async Task AssertAnswersAsync(HostedCluster cluster, int seconds) => Assert.Matches(
        "NamespaceList", await cluster.Inside.RunAsync($"kubectl get --raw /api/v1/namespaces --request-timeout {seconds}s"));

    private static async Task CreateTenantsAsync(HostingLab lab)
    {
        await lab.Server.RunAsync("kubectl create namespace strict");
        await lab.Server.RunAsync("kubectl label namespace strict pod-security.kubernetes.io/enforce=restricted");
        await Neighbour(lab).CreateAsync("--sleep-after 0");
        await lab.Cluster("a").CreateAsync("--sleep-after 0");
    }

    /// <summary>Adds a policy that allows the tenant all egress, so that its API server itself must refuse.</summary>
    private static async Task OpenNetworkAsync(HostingLab lab)
    {
        KubeObject pod = Assert.Single(await lab.Cluster("a").PodsAsync());
        string dial = $"kubectl exec {pod.Name} -- timeout 1 bash -c 'exec 3<>/dev/tcp/{await NeighbourAddressAsync(lab)}/6443'";
        await lab.Server.RefusesAsync("code 124", dial);
        await lab.Server.ApplyAsync("""
            apiVersion: networking.k8s.io/v1
            kind: NetworkPolicy
            metadata: {name: open}
            spec: {podSelector: {matchLabels: {kapell.io/cluster: a}}, policyTypes: [Egress], egress: [{}]}
            """);
        await lab.Server.UntilAsync(dial);
    }

    private Task RunAsync(Func<HostingLab, HostedCluster, Task> test) => shared.RunAsync(static () => new HostingLab(), async lab =>
    {
        await lab.OnceAsync(CreateTenantsAsync);
        await test(lab, lab.Cluster("a"));
    });
}
