using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Probing;
using Kapell.Machinery;
using Kapell.Story.Answers;
using Kapell.Story.Diagnosis;
using Kapell.Transport.Probing;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

/// <summary>Checks the causes that <c>kapell why</c> finds behind probes, backends and refusals, and those that it leaves out.</summary>
public sealed class CauseTests : IDisposable
{
    private const string Https = "nginx.ingress.kubernetes.io/backend-protocol: HTTPS", Unready = "state: {running: {}}";
    private const string Uncalled = "failed calling webhook \"w\": ", NoJob = "Error from server (NotFound): jobs.batch \"init\" not found";
    private readonly FrozenCluster _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData("", 400, 200, "^Ill.*speaks TLS.*backend-protocol: HTTPS.*edit ingress/a")]
    [InlineData(Https, 200, null, "^Ill.*speaks plain HTTP.*backend-protocol: HTTP ")]
    [InlineData(Https, 400, 200, "^Well")]
    [InlineData(Https, 200, 200, "^Well")]
    [InlineData("", 400, null, "^Well")]
    [InlineData("nginx.ingress.kubernetes.io/ssl-passthrough: 'true'", 400, 200, "^Well")]
    public async Task A_backend_must_speak_the_scheme_of_its_ingress(string annotation, int plain, int? tls, string pattern)
    {
        AddIngress(annotation, plain, tls);
        Assert.Matches(pattern, await _cluster.WhyAsync("Ingress"));
    }

    [Theory]
    [InlineData(400, 200, "^Ill.*speaks TLS")]
    [InlineData(400, null, "^Unknown.*answers 400")]
    [InlineData(404, null, "only by a rewrite.*edit ingress/a")]
    public async Task A_rejected_url_is_not_healthy(int plain, int? tls, string pattern)
    {
        AddIngress("", plain, tls);
        Assert.Matches(pattern, await _cluster.WhyAsync(url: new Uri("http://shop.test/app")));
    }

    [Theory]
    [InlineData(80, "connection refused", "up\nsignal 3 (SIGQUIT) received\nexit", @"another port.*startupProbe.*\| up \| kubectl")]
    [InlineData(80, "connection refused", "running at http://localhost:80", "^(?!.*startupProbe).*only on localhost")]
    [InlineData(80, "connection refused", "bad address 'db'", "^(?!.*startupProbe).*cannot reach db")]
    [InlineData(443, "statuscode: 400", "", "speaks TLS.*scheme: HTTPS")]
    [InlineData(80, "statuscode: 400", "client sent an HTTP request to an HTTPS server", "speaks TLS")]
    [InlineData(80, "statuscode: 400", "", "may expect scheme: HTTPS")]
    public async Task A_probe_gets_guesses_only_without_a_cause(int port, string failure, string log, string pattern)
    {
        _cluster.Ports["https:a:443"] = 200;
        AddProbed($"{{httpGet: {{port: {port}}}}}", failure, log);
        Assert.Matches(pattern, await _cluster.WhyAsync());
    }

    [Theory]
    [InlineData("""{"httpGet": {"port": "http"}}""")]
    [InlineData("""{"tcpSocket": {"port": "http"}}""")]
    public async Task The_port_name_of_another_container_gives_no_probe_result(string probe)
    {
        HandlerResult result = await ProbeAsync(probe);
        Assert.True(result.IsUnknown);
        AddProbed(probe + "}, {name: d, ports: [{name: http, containerPort: 80, protocol: TCP}]", result.Output, "");
        Assert.Matches("no port named http, and that of container d", await _cluster.WhyAsync());
    }

    [Fact]
    public async Task The_kubelets_error_for_a_plain_server_is_understood()
    {
        using TcpListener server = new(IPAddress.Loopback, 0);
        server.Start();
        string probe = $$$"""{"httpGet": {"scheme": "HTTPS", "port": {{{((IPEndPoint)server.LocalEndpoint).Port}}} }}""";
        Task<HandlerResult> result = ProbeAsync(probe);
        using Socket peer = await server.AcceptSocketAsync(TestContext.Current.CancellationToken);
        await peer.SendAsync("HTTP/1.1 400 Bad Request\r\n\r\n"u8.ToArray(), TestContext.Current.CancellationToken);
        AddProbed(probe, (await result).Output, "");
        Assert.Matches("speaks plain HTTP", await _cluster.WhyAsync());
    }

    [Theory]
    [InlineData("name: hook", Uncalled + "refused", "configuration/v.*service x/hook pod hook crashes")]
    [InlineData("name: gone", Uncalled + "refused", "x/gone is not there.*edit validatingwebhookconfiguration/v")]
    [InlineData("name: hook, port: 1", Uncalled + "refused", "has no port 1")]
    [InlineData("name: a", Uncalled + "refused", "blocks its own pods")]
    [InlineData("name: hook", Uncalled + "x509: certificate signed by unknown authority", "caBundle")]
    [InlineData("name: hook", "admission webhook \"w\" denied the request", "denies the request")]
    public async Task A_webhook_is_followed(string service, string message, string pattern)
    {
        _cluster.AddService("a", 443, "10.96.0.4");
        _cluster.AddService("hook", 443, "10.96.0.5");
        _cluster.AddPod("hook", runs: false, "");
        _cluster.Add("ValidatingWebhookConfiguration", "v",
            $"webhooks: [{{name: w, clientConfig: {{service: {{namespace: x, {service}}}}}}}]");
        AddRefused(message, "");
        Assert.Matches(pattern, await _cluster.WhyAsync("StatefulSet"));
    }

    [Theory]
    [InlineData("", "no more pods than the 1.*limitrange/r adds.*128Mi")]
    [InlineData("requests: {memory: 1Gi}", "^(?!.*limitrange).*quota")]
    public async Task A_quota_counts_the_defaults_of_a_limit_range(string resources, string pattern)
    {
        _cluster.Add("LimitRange", "r", "spec: {limits: [{defaultRequest: {memory: 128Mi}}]}");
        _cluster.Add("Pod", "a", "spec: {}", metadata: Owner("StatefulSet"));
        AddRefused("exceeded quota: q, requested: requests.memory=128Mi", resources);
        Assert.Matches(pattern, await _cluster.WhyAsync("StatefulSet"));
    }

    [Fact]
    public async Task An_object_in_a_log_is_looked_up()
    {
        _cluster.AddPod("a", runs: false, NoJob);
        Assert.Matches("the Job init, which is not there", await _cluster.WhyAsync());
        _cluster.History = new Deletions();
        Assert.Matches("was deleted at 1970.*ann.*ttlSecondsAfterFinished", await _cluster.WhyAsync());
        _cluster.Add("Job", "init", "spec: {}");
        Assert.Matches(@"exit code 1 \|", await _cluster.WhyAsync());
    }

    [Theory]
    [InlineData("""[0] kube.a: {"log":"ERROR dial tcp: lookup db: no such host"}""", "", "^Well")]
    [InlineData("""{"log":"ERROR dial tcp: lookup db: no such host"}""", "env: [{name: DB_HOST, value: db}]", "^Ill")]
    [InlineData("Get https://b: server gave HTTP response to HTTPS client", "env: [{name: U, value: 'https://b'}]", "in U speaks plain")]
    [InlineData("Client sent an HTTP request to an HTTPS server.", "env: [{name: U, value: 'http://b'}]", "^Ill.*in U speaks TLS")]
    [InlineData("TLS handshake error from 10.0.0.1:99: client sent an HTTP request to an HTTPS server", "args: ['http://b']", "^Well")]
    [InlineData(NoJob, "", "^Well")]
    [InlineData(NoJob, "args: [job/init]", "^Ill")]
    [InlineData("bad address 'b'", "env: [{name: DB_HOST, value: db}, {name: DB_HOST, value: b}]", "DB_HOST more than once")]
    public async Task The_settings_decide_what_a_running_pods_line_means(string line, string container, string pattern)
    {
        _cluster.AddPod("a", runs: true, $"{line}\n{line}", container);
        Assert.Matches(pattern, await _cluster.WhyAsync());
    }

    [Fact]
    public async Task A_service_says_first_how_many_pods_serve()
    {
        _cluster.AddService("a", 80, "10.96.0.4");
        _cluster.Ports["a:80"] = 200;
        _cluster.AddPod("a", runs: true, "");
        _cluster.AddPod("a.2", runs: false, "");
        Assert.Matches(@"^Ill \| leads to 1 of 2 pods: pod a.2", await _cluster.WhyAsync("Service"));
    }

    [Theory]
    [InlineData(6379, "")]
    [InlineData(7000, "image: 'library/redis:7'")]
    [InlineData(7000, "command: [redis-server]")]
    public async Task Redis_gets_no_plain_request(int port, string container)
    {
        _cluster.AddService("a", port, "10.96.0.4");
        _cluster.AddPod("a", runs: true, "", container);
        _cluster.Ports[$"a:{port}"] = 200;
        Assert.Matches("nothing listens", await _cluster.WhyAsync("Service"));
        _cluster.Ports[$"https:a:{port}"] = null;
        Assert.Matches("^Well", await _cluster.WhyAsync("Service"));
    }

    [Fact]
    public async Task A_forbidden_log_is_named()
    {
        _cluster.Forbidden = "log";
        _cluster.AddPod("a", runs: false, "");
        Assert.Matches("may not read them: pods/log", await _cluster.WhyAsync());
    }

    [Theory]
    [InlineData("executable file not found")]
    [InlineData("executable file `serve` not found in $PATH")]
    public async Task A_subcommand_belongs_in_the_args_of_the_cron_job(string message)
    {
        _cluster.Add("Job", "a", "spec: {selector: {matchLabels: {app: a}}}", "batch/v1", Owner("CronJob"));
        _cluster.Add("Pod", "a", "spec: {nodeName: node, containers: [{name: c, command: [serve]}]}, status: {containerStatuses: "
            + "[{name: c, containerID: c, state: {waiting: {reason: RunContainerError, message: " + message + "}}}]}",
            metadata: Owner("Job"));
        Assert.Matches("write it in args.*edit cronjob/a", await _cluster.WhyAsync("Job"));
    }

    [Theory]
    [InlineData("webb", "selects app=webb, and the pod has app=web, so.*edit networkpolicy/allow")]
    [InlineData("kafka", "edit networkpolicy/deny")]
    public async Task A_policy_that_nearly_applies_is_the_cause(string label, string pattern)
    {
        AddIngress("", 200, null);
        _cluster.Add("NetworkPolicy", "deny", "spec: {podSelector: {}, policyTypes: [Ingress]}");
        _cluster.Add("NetworkPolicy", "allow", $"spec: {{podSelector: {{matchLabels: {{app: {label}}}}}, ingress: [{{}}]}}");
        _cluster.AddPod("a", runs: false, "web:80: i/o timeout");
        Assert.Matches(pattern, await _cluster.WhyAsync());
    }

    [Theory]
    [InlineData("far", true)]
    [InlineData("node", false)]
    public async Task A_local_service_needs_a_pod_on_the_clients_node(string node, bool isFault)
    {
        _cluster.Add("Node", "far", "status: {conditions: [{type: Ready, status: 'True'}]}");
        _cluster.Add("Service", "web", "spec: {selector: {app: web}, internalTrafficPolicy: Local, ports: [{port: 80, targetPort: 80}]}");
        _cluster.Add("Pod", "web", $"spec: {{nodeName: {node}}}, status: {{conditions: [{{type: Ready, status: 'True'}}]}}");
        _cluster.AddPod("a", runs: false, "web:80: i/o timeout");
        Assert.Equal(isFault, (await _cluster.WhyAsync()).Contains("internalTrafficPolicy", StringComparison.Ordinal));
    }

    private static string Owner(string kind) => $"ownerReferences: [{{kind: {kind}, name: a, uid: {kind}-a, controller: true}}]";

    private static Task<HandlerResult> ProbeAsync(string probe) => new Handlers(null!, TimeProvider.System).RunAsync(
        HandlerUse.Probe, JsonElement.Parse(probe), new ContainerSpec(JsonElement.Parse("{}"), ContainerKind.Regular), "c", "127.0.0.1",
        TestKit.Wait.Deadline, TestContext.Current.CancellationToken);

    private void AddProbed(string probe, string failure, string log)
    {
        _cluster.AddPod("a", runs: false, log, "livenessProbe: " + probe, state: Unready);
        _cluster.Add("Event", "a", $"reason: Unhealthy, involvedObject: {{uid: Pod-a}}, message: 'Liveness probe failed: {failure}'");
    }

    private void AddRefused(string message, string resources)
    {
        _cluster.Add("StatefulSet", "a", "spec: {replicas: 2, selector: {matchLabels: {app: a}}, template: {metadata: {labels: {app: a}}, "
            + $"spec: {{containers: [{{resources: {{{resources}}}}}]}}}}}}", "apps/v1");
        _cluster.Add("Event", "a", $"reason: FailedCreate, involvedObject: {{uid: StatefulSet-a}}, message: '{message}'");
    }

    private void AddIngress(string annotation, int plain, int? tls)
    {
        _cluster.AddService("web", 80, "10.96.0.6");
        _cluster.AddPod("web", runs: true, "");
        (_cluster.Ports["web:80"], _cluster.Ports["https:web:80"]) = (plain, tls);
        _cluster.Add("Ingress", "a", "status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}, spec: {rules: [{host: shop.test, http: "
            + "{paths: [{path: /app, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}",
            "networking.k8s.io/v1", $"annotations: {{{annotation}}}");
    }

    private sealed class Deletions : IPastWrites
    {
        public Task<IReadOnlyList<ObjectWrite>> RelatedAsync(string uid) => Task.FromResult<IReadOnlyList<ObjectWrite>>([]);

        public Task<IEnumerable<FieldChange>> ChangesAsync(GroupResource resource, ObjectKey key, DateTimeOffset since) =>
            Task.FromResult<IEnumerable<FieldChange>>([]);

        public Task<ObjectWrite?> DeletionAsync(GroupResource resource, ObjectKey key) => Task.FromResult<ObjectWrite?>(new()
        {
            Group = resource.Group,
            Resource = resource.Resource,
            Namespace = key.Namespace,
            Name = key.Name,
            Revision = 1,
            At = DateTimeOffset.UnixEpoch,
            Deed = "deleted",
            User = "ann",
        });
    }
}
