using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.FirstLight;

/// <summary>Services, DNS and network policies, from a pod and from the node. Each pod serves its own host name.</summary>
[Collection(Lanes.FirstLightNetwork)]
public sealed class ServiceTests(LabCluster shared) : FirstLightTest(shared)
{
    private const string Server = """
        containers:
        - name: a
          image: busybox
          command: [sh, -c, "mkdir /www; hostname >/www/index.html; exec busybox httpd -f -p 8080 -h /www"]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 60}
        """;

    private const string ToWeb = "selector: {app: web}, ports: [{port: 80, targetPort: 8080}]";

    private string Domain => $"{Namespace}.svc.cluster.local";

    [Fact(Explicit = true)]
    public async Task Calls_reach_all_endpoints_unless_a_client_has_affinity()
    {
        KubeObject[] pods = await RunServersAsync("web", "twin", "client");
        await Api.PatchAsync(Resources.Pods, "twin", "metadata: {labels: {app: web}}");
        await CreateServiceAsync("sticky", $"sessionAffinity: ClientIP, {ToWeb}");
        await CreateServiceAsync("web", ToWeb);
        await Kubectl.UntilAsync("^(web|twin)$", Fetch($"web.{Domain}"));
        await Kubectl.UntilAsync("^twin web$", DistinctAnswers("web"));
        await Api.UntilListAsync(
            Resources.EndpointSlices,
            static slices => slices.Sum(slice => slice.Root.Items("endpoints").Count()) == 2,
            "kubernetes.io/service-name=sticky");

        // A Service without a selector, with two slices that a user manages.
        await CreateServiceAsync("own", "ports: [{name: http, port: 80}]");
        await CreateSliceAsync("own", pods[0].Status.Text("podIP"), "{name: http, port: 8080}");
        await CreateSliceAsync("own", pods[1].Status.Text("podIP"), "{name: http, port: 8080}");
        await Kubectl.UntilAsync("^twin web$", DistinctAnswers("own"));
        await Kubectl.SaysAsync("^(web|twin)$", DistinctAnswers("sticky"));
    }

    [Fact(Explicit = true)]
    public async Task A_service_answers_on_its_address_its_node_port_and_its_load_balancer()
    {
        await RunServersAsync("web", "client");
        KubeObject web = await CreateServiceAsync("web", $"type: NodePort, {ToWeb}");
        string nodePort = $"{NodeAddress}:{web.Spec.Items("ports").Single().Long("nodePort")}";
        await Machine.UntilAsync("^web$", $"{Curl} http://{web.Spec.Text("clusterIP")}/");
        await Machine.UntilAsync("^web$", $"{Curl} http://{nodePort}/");
        await Kubectl.UntilAsync("^web$", Fetch(nodePort));

        await CreateServiceAsync("lb", "type: LoadBalancer, selector: {app: web}, ports: [{port: 18081, targetPort: 8080}]");
        await Api.UntilAsync(
            Resources.Services, "lb", static lb => lb.Status.Get("loadBalancer").Items("ingress").Any(i => i.Text("ip") == NodeAddress));
        await Machine.UntilAsync("^web$", $"{Curl} http://{NodeAddress}:18081/");
    }

    [Fact(Explicit = true)]
    public async Task DNS_has_each_kind_of_record()
    {
        string service = (await CreateServiceAsync("web", ToWeb)).Spec.Text("clusterIP");
        await CreateServiceAsync("crew", "clusterIP: None, selector: {app: client}, ports: [{name: http, port: 8080}]");
        await CreateServiceAsync("outside", $"type: ExternalName, externalName: web.{Domain}");
        string pod = (await RunPodAsync("client", $"hostname: first\nsubdomain: crew\n{Server}")).Status.Text("podIP");
        await LookUpAsync($"Address: +{service}$", $"web.{Domain}");
        await LookUpAsync($"Address: +{pod}$", $"first.crew.{Domain}");
        await LookUpAsync($"Address: +{pod}$", $"{pod.Replace('.', '-')}.{Namespace}.pod.cluster.local");
        await LookUpAsync($"canonical name = web.{Domain}", $"-type=cname outside.{Domain}");
        await LookUpAsync($@"service = 0 \d+ 8080 first.crew.{Domain}", $"-type=srv _http._tcp.crew.{Domain}");
        await LookUpAsync($"name = web.{Domain}", service);
        await LookUpAsync("\"1.1.0\"", "-type=txt dns-version.cluster.local");
    }

    [Fact(Explicit = true)]
    public async Task A_policy_admits_only_the_pods_that_it_names()
    {
        await CreateServiceAsync("web", ToWeb);
        await RunServersAsync("web", "member", "client");
        await Kubectl.UntilAsync("^web$", Fetch("web"));
        await Api.CreateAsync("""
            apiVersion: networking.k8s.io/v1
            kind: NetworkPolicy
            metadata: {name: members}
            spec: {podSelector: {matchLabels: {app: web}},
              ingress: [{from: [{podSelector: {matchLabels: {app: member}}}], ports: [{port: 8080}]}]}
            """);
        await Kubectl.UntilRefusesAsync("command terminated with exit code", Fetch("web"));
        await Kubectl.UntilAsync("^web$", Fetch("web", from: "member"));
        await Kubectl.SaysAsync("deleted", "delete networkpolicy members");
        await Kubectl.UntilAsync("^web$", Fetch("web"));
    }

    [Fact(Explicit = true)]
    public async Task One_port_carries_UDP_and_TCP()
    {
        // The cluster's DNS server is the endpoint. The node port is in the band that is never allocated dynamically while others are free.
        IReadOnlyList<KubeObject> dns =
            await Cluster.UntilListAsync(Resources.EndpointSlices, static all => all.Count > 0, "kubernetes.io/service-name=kube-dns");
        string endpoint = dns[0].Root.Items("endpoints").First().Items("addresses").First().GetString()!;
        KubeObject names = await CreateServiceAsync(
            "names", "type: NodePort, ports: [{name: u, protocol: UDP, port: 53, nodePort: 30053}, {name: t, port: 53, nodePort: 30053}]");
        string address = names.Spec.Text("clusterIP");
        await CreateSliceAsync("names", endpoint, "{name: u, protocol: UDP, port: 53}, {name: t, port: 53}");
        await RunPodAsync("client", Nginx);
        await LookUpAsync($"Address: +{address}$", $"names.{Domain} {address}");
        await LookUpAsync($"Address: +{address}$", $"names.{Domain} {NodeAddress}:30053");
        await Kubectl.SaysAsync("^Connected to", $"exec client -- sh -c 'telnet {address} 53 </dev/null'");
    }

    private static string Fetch(string host, string from = "client") => $"exec {from} -- timeout 3 wget -qO- http://{host}/";

    private static string DistinctAnswers(string host) =>
        $"exec client -- sh -c 'echo $(for i in $(seq 20); do timeout 30 wget -qO- http://{host}/ || break; done | sort -u)'";

    private Task LookUpAsync(string pattern, string query) => Kubectl.UntilAsync(pattern, $"exec client -- nslookup {query}");

    private Task<KubeObject[]> RunServersAsync(params string[] names) => Task.WhenAll(names.Select(name => RunPodAsync(name, Server)));

    private async Task<KubeObject> CreateServiceAsync(string name, string spec)
    {
        await Api.CreateAsync($$"""{apiVersion: v1, kind: Service, metadata: {name: {{name}} }, spec: { {{spec}} } }""");
        return await Api.GetAsync(Resources.Services, name);
    }

    private Task CreateSliceAsync(string service, string address, string ports) => Api.CreateAsync($$"""
        apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata: {generateName: {{service}}-, labels: {kubernetes.io/service-name: {{service}} } }
        addressType: IPv4
        ports: [{{ports}}]
        endpoints: [{addresses: [{{address}}]}]
        """);
}
