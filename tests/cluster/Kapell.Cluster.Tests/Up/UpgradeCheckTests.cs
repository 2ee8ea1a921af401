using System.Net;
using System.Text.Json.Nodes;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Storage;
using Kapell.Testing;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class UpgradeCheckTests
{
    [Theory]
    [InlineData(HttpStatusCode.Created, 2)]
    [InlineData(HttpStatusCode.Forbidden, 2)]
    [InlineData(HttpStatusCode.UnprocessableEntity, 0)]
    public async Task A_workload_is_named_unless_the_running_server_refuses_its_pods_too(HttpStatusCode dryRun, int count)
    {
        using KubeClient client = new(new RestConfig { Server = new("http://127.0.0.1") }, new OlderServer(dryRun), TimeProvider.System);

        List<string> findings = await new StoredObjectCheck(client, TimeProvider.System).RunAsync(TestContext.Current.CancellationToken);

        Assert.Equal(count, findings.Count);
        Assert.All(findings, static line => Assert.Matches("^(Deployment|CronJob) shop/odd: its next Pod .*procMount", line));
    }

    [Fact]
    public async Task A_served_definition_is_named_if_this_program_could_not_serve_it()
    {
        static string Definition(string name, string path, bool isServed) => $$"""
            {"metadata":{"name":"{{name}}"},"status":{"conditions":[{"type":"Established","status":"{{isServed}}"}]},
             "spec":{"group":"a.test","names":{"kind":"A","plural":"as"},
               "versions":[{"name":"v1","served":true,"storage":true,"selectableFields":[{"jsonPath":"{{path}}"}]}]} }
            """;
        string[] stored = [Definition("fine", ".spec.a", true), Definition("odd", ".spec[", true), Definition("unused", ".spec[", false)];
        OlderServer server = new(HttpStatusCode.UnprocessableEntity, stored);
        using KubeClient client = new(new RestConfig { Server = new("http://127.0.0.1") }, server, TimeProvider.System);

        List<string> findings = await new StoredObjectCheck(client, TimeProvider.System).RunAsync(TestContext.Current.CancellationToken);

        Assert.Matches("^CustomResourceDefinition odd: its objects would not be served: .", Assert.Single(findings));
    }

    [Fact]
    public async Task Each_changed_behaviour_names_its_objects_but_only_to_a_release_before_the_change()
    {
        CancellationToken none = TestContext.Current.CancellationToken;
        await using TestCluster cluster = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, none);
        await cluster.ApplyAsync("""
            {apiVersion: v1, kind: ServiceAccount, metadata: {name: own}}
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: agent}, spec: {serviceAccountName: own,
              volumes: [{name: a, hostPath: {path: /var/run/containerd/containerd.sock}}],
              containers: [{name: a, image: a, ports: [{containerPort: 1, hostPort: 6443}]}]}}
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {serviceAccountName: own,
              containers: [{name: a, image: a, ports: [{containerPort: 1, hostPort: 8080}]}]}}
            ---
            {apiVersion: v1, kind: Service, metadata: {name: near}, spec: {type: ExternalName, externalName: a.default.svc.cluster.local}}
            ---
            {apiVersion: v1, kind: Service, metadata: {name: far}, spec: {type: ExternalName, externalName: a.shop.svc.cluster.local}}
            ---
            {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: in}, spec: {podSelector: {}}}
            ---
            {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: out}, spec: {podSelector: {}, policyTypes: [Egress]}}
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: named}, spec: {
              matchConstraints: {resourceRules: [{apiGroups: [a], apiVersions: [v1], operations: [CREATE], resources: [as]}]},
              validations: [{expression: "request.name != 'a'"}]}}
            """, none);

        List<string> notes = await new UpgradeNotes(cluster.Client, new ReadyState { SecurePort = 6443 }).ListAsync(none);

        Assert.Collection(notes,
            static note => Assert.StartsWith("note, from d44a588d or earlier: pods default/agent: a hostPort", note),
            static note => Assert.Contains("pods default/agent: new pods get the socket", note),
            static note => Assert.Contains("networkpolicies default/out: ", note),
            static note => Assert.Contains("services default/far: ", note),
            static note => Assert.Contains("validatingadmissionpolicies named: request.name", note));
        Assert.Empty(await new UpgradeNotes(cluster.Client, new ReadyState { Release = UpgradeNotes.Release }).ListAsync(none));
    }

    [Theory]
    [InlineData(0, "checking the stored objects", false)]
    [InlineData(2, "", false)]
    [InlineData(1, "", false)]
    [InlineData(1, "checking the stored objects", true)]
    [InlineData(3, "checking the stored objects", true)]
    [InlineData(137, "", true)]
    public void Findings_and_a_failed_check_stop_an_upgrade_but_a_missing_check_does_not(int exitCode, string output, bool stops)
    {
        ProcessResult check = new(exitCode, output, "");
        Assert.Equal(stops, Record.Exception(() => UpgradeCheckCommand.Judge(check, isAccepted: false, TextWriter.Null)) is UpException);
        UpgradeCheckCommand.Judge(check, isAccepted: true, TextWriter.Null);
    }

    [Fact]
    public async Task A_new_program_gets_the_mode_and_owner_of_the_installed_one()
    {
        using TestFolder folder = new();
        string installed = folder.Write("kapell", "old");
        string before = await TestProcess.RunAsync("sh", "-ec", """
            [ "$(id -u)" != 0 ] || chown 105:1000 "$0"; chmod 2751 "$0"; stat -c '%a %u %g' "$0"
            """, installed);

        ProgramTrial.Copy(folder.Write("download", "new"), installed, like: installed);

        Assert.Equal((before, "new"), (await TestProcess.RunAsync("stat", "-c", "%a %u %g", installed), File.ReadAllText(installed)));
    }

    /// <summary>An API server that has accepted <c>procMount: Unmasked</c> without <c>hostUsers: false</c>.</summary>
    private sealed class OlderServer(HttpStatusCode dryRun, params string[] definitions) : HttpMessageHandler
    {
        private const string Odd = """ "securityContext":{"procMount":"Unmasked"} """;

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellation)
        {
            if (request.Method != HttpMethod.Get)
            {
                Assert.Contains("dryRun=All", request.RequestUri!.Query);
                return new(dryRun) { Content = new StringContent(await request.Content!.ReadAsStringAsync(cancellation)) };
            }

            bool isFirstPage = !request.RequestUri!.Query.Contains("continue=");
            string items = (request.RequestUri.Segments[^1], isFirstPage) switch
            {
                ("deployments", false) => Workload("odd", Template(Odd)),
                ("cronjobs", false) => Workload("odd", $$""" "jobTemplate":{"spec":{ {{Template(Odd)}} } } """),
                ("cronjobs", true) => Workload("fine", $$""" "jobTemplate":{"spec":{ {{Template("\"tty\":true")}} } } """),
                ("statefulsets", true) => Workload("fine", Template(""" "volumeMounts":[{"name":"d","mountPath":"/d"}] """) + """
                    ,"volumeClaimTemplates":[{"metadata":{"name":"d"},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1"}}}}]
                    """),
                ("customresourcedefinitions", false) => string.Join(',', definitions),
                _ => "",
            };
            JsonObject list = new()
            {
                ["metadata"] = new JsonObject { ["continue"] = isFirstPage ? "more" : "" },
                ["kind"] = "List",
                ["items"] = JsonNode.Parse($"[{items}]"),
            };
            return new(HttpStatusCode.OK) { Content = new StringContent(list.ToJsonString()) };
        }

        private static string Template(string field) =>
            $$""" "template":{"spec":{"restartPolicy":"Never","containers":[{"name":"a","image":"a",{{field}} }]} } """;

        private static string Workload(string name, string spec) =>
            $$"""{"metadata":{"namespace":"shop","name":"{{name}}"},"spec":{ {{spec}} } }""";
    }
}
