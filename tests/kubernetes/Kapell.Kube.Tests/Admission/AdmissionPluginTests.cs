using System.Text.Json.Nodes;
using Kapell.ApiServer.Admission;
using Kapell.Base;
using Kapell.Kube.Tests.Server;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Admission;

/// <summary>Tests the admission plugins that are off by default, and their configuration.</summary>
public sealed class AdmissionPluginTests : IDisposable
{
    private const string Pods = "/api/v1/namespaces/default/pods", Services = "/api/v1/namespaces/default/services",
        Patch = "application/merge-patch+json";
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-admission-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task AlwaysPullImages_sets_the_pull_policy_of_every_container()
    {
        await using TestServer server = await TestServer.StartAsync(o => o with { EnableAdmissionPlugins = ["AlwaysPullImages"] });
        JsonNode pod = (await server.Post(Pods, """
            {"metadata":{"name":"p"},"spec":{"initContainers":[{"name":"i","image":"a:1"}],"containers":[{"name":"c","image":"a:1","imagePullPolicy":"Never"}],
            "volumes":[{"name":"v","image":{"reference":"b:1","pullPolicy":"IfNotPresent"}}]}}
            """)).Is(201).Json["spec"]!;
        Assert.Equal(
            ["Always", "Always", "Always"],
            [pod["initContainers"]![0]!["imagePullPolicy"]!.GetValue<string>(),
                pod["containers"]![0]!["imagePullPolicy"]!.GetValue<string>(),
                pod["volumes"]![0]!["image"]!["pullPolicy"]!.GetValue<string>()]);
        JsonNode with = (await server.Patch(Pods + "/p/ephemeralcontainers", "application/strategic-merge-patch+json",
            """{"spec":{"ephemeralContainers":[{"name":"e","image":"other:1","imagePullPolicy":"Never"}]}}""")).Is(200).Json["spec"]!;
        Assert.Equal("Always", with["ephemeralContainers"]![0]!["imagePullPolicy"]!.GetValue<string>());
    }

    /// <summary>A mutating webhook runs after the plugin and could change the pull policy back.</summary>
    [Fact]
    public async Task AlwaysPullImages_rejects_a_pull_policy_that_was_changed_back()
    {
        await using TestServer server = await TestServer.StartAsync(o => o with { EnableAdmissionPlugins = ["AlwaysPullImages"] });
        server.Backends.Webhook = review => new JsonObject
        {
            ["apiVersion"] = "admission.k8s.io/v1", ["kind"] = "AdmissionReview", ["response"] = new JsonObject
            {
                ["uid"] = review["request"]!["uid"]!.DeepClone(), ["allowed"] = true, ["patchType"] = "JSONPatch",
                ["patch"] = Convert.ToBase64String("""[{"op":"replace","path":"/spec/containers/0/imagePullPolicy","value":"Never"}]"""u8),
            },
        };
        (await server.Post(Services, """{"metadata":{"name":"hook"},"spec":{"ports":[{"port":10443}]}}""")).Is(201);
        (await server.Post("/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", $$$"""
            {"metadata":{"name":"back"},"webhooks":[{"name":"back.example.com","sideEffects":"None","admissionReviewVersions":["v1"],
            "clientConfig":{"service":{"namespace":"default","name":"hook","port":10443},"caBundle":"{{{FakeBackends.Bundle}}}"},
            "rules":[{"operations":["CREATE"],"apiGroups":[""],"apiVersions":["v1"],"resources":["pods"]}]}]}
            """)).Is(201);
        int tries = 0;
        TestAnswer answer = await server.Until(
            () => server.Post(Pods, $$$"""{"metadata":{"name":"p{{{tries++}}}"},"spec":{"containers":[{"name":"c","image":"a:1"}]}}"""),
            a => Task.FromResult(a.Code != 201));
        Assert.EndsWith("is forbidden: spec.containers[0].imagePullPolicy: Unsupported value: \"Never\": supported values: \"Always\"",
            answer.Is(403).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task DenyServiceExternalIPs_rejects_new_external_IPs()
    {
        await using TestServer server = await TestServer.StartAsync(o => o with { EnableAdmissionPlugins = ["DenyServiceExternalIPs"] });
        const string Taken = """{"metadata":{"name":"s"},"spec":{"ports":[{"port":80}],"externalIPs":["192.0.2.9"]}}""";
        Assert.Equal("services \"s\" is forbidden: Use of external IPs is denied by admission control",
            (await server.Post(Services, Taken)).Is(403).Message);
        (await server.Post(Services, """{"metadata":{"name":"s"},"spec":{"ports":[{"port":80}]}}""")).Is(201);
        (await server.Patch(Services + "/s", Patch, """{"spec":{"externalIPs":["192.0.2.9"]}}""")).Is(403);

        // External IPs from before the plugin was enabled may be kept or removed, but none may be added.
        await using TestServer before = await TestServer.StartAsync();
        (await before.Post(Services, Taken)).Is(201);
        await using TestServer after = await TestServer.StartAsync(o => o with { EnableAdmissionPlugins = ["DenyServiceExternalIPs"] },
            before.Store);
        (await after.Patch(Services + "/s", Patch, """{"metadata":{"labels":{"a":"b"}}}""")).Is(200);
        (await after.Patch(Services + "/s", Patch, """{"spec":{"externalIPs":["192.0.2.9","192.0.2.8"]}}""")).Is(403);
        (await after.Patch(Services + "/s", Patch, """{"spec":{"externalIPs":[]}}""")).Is(200);
    }

    [Fact]
    public async Task EventRateLimit_throttles_a_source_of_too_many_events()
    {
        string settings = Write("""
            apiVersion: apiserver.config.k8s.io/v1
            kind: AdmissionConfiguration
            plugins: [{name: EventRateLimit, path: rates.yaml}]
            """);
        File.WriteAllText(Path.Combine(_folder.FullName, "rates.yaml"), """
            apiVersion: eventratelimit.admission.k8s.io/v1alpha1
            kind: Configuration
            limits: [{type: SourceAndObject, qps: 1, burst: 2}]
            """);
        await using TestServer server =
            await TestServer.StartAsync(o => o with { EnableAdmissionPlugins = ["EventRateLimit"], AdmissionControlConfigFile = settings });
        int number = 0;
        Task<TestAnswer> Say(string component, string query = "") => server.Post("/api/v1/namespaces/default/events" + query, $$$"""
            {"metadata":{"name":"e{{{number++}}}"},"involvedObject":{"namespace":"default","name":"web"},"source":{"component":"{{{component}}}"}}
            """);
        (await Say("loud")).Is(201);
        (await Say("loud")).Is(201);
        Assert.Equal("Too many requests: limit reached on type SourceAndObject for key louddefaultweb",
            (await Say("loud")).Is(429).Message);
        (await Say("loud", "?dryRun=All")).Is(201);
        (await Say("calm")).Is(201);
        server.Time.Advance(TimeSpan.FromSeconds(1));
        (await Say("loud")).Is(201);
        (await Say("loud")).Is(429);
    }

    [Fact]
    public void EventRateLimit_evicts_the_least_recently_used_source()
    {
        RateByKey rate = new(perSecond: 1, burst: 1, keysMax: 2, new FakeTimeProvider());
        Assert.True(rate.TryTake("a"));
        Assert.True(rate.TryTake("b"));
        Assert.False(rate.TryTake("a"));
        Assert.True(rate.TryTake("c"));
        Assert.True(rate.TryTake("b"));
    }

    [Fact]
    public async Task The_default_pod_security_level_applies_to_namespaces_without_labels()
    {
        string settings = Write("""
            apiVersion: apiserver.config.k8s.io/v1
            kind: AdmissionConfiguration
            plugins:
            - name: PodSecurity
              configuration:
                apiVersion: pod-security.admission.config.k8s.io/v1
                kind: PodSecurityConfiguration
                defaults: {enforce: baseline, enforce-version: v1.30}
                exemptions: {namespaces: [kube-system]}
            """);
        await using TestServer server = await TestServer.StartAsync(o => o with { AdmissionControlConfigFile = settings });
        const string Bad = """{"metadata":{"name":"p"},"spec":{"hostNetwork":true,"containers":[{"name":"a","image":"a:1"}]}}""";
        Assert.Equal("pods \"p\" is forbidden: violates PodSecurity \"baseline:v1.30\": host namespaces (hostNetwork=true)",
            (await server.Post(Pods, Bad)).Is(403).Message);
        (await server.Post("/api/v1/namespaces/kube-system/serviceaccounts", """{"metadata":{"name":"default"}}""")).Is(201);
        (await server.Post("/api/v1/namespaces/kube-system/pods", Bad)).Is(201);
        (await server.Post("/api/v1/namespaces",
            """{"metadata":{"name":"free","labels":{"pod-security.kubernetes.io/enforce":"privileged"}}}""")).Is(201);
        (await server.Post("/api/v1/namespaces/free/serviceaccounts", """{"metadata":{"name":"default"}}""")).Is(201);
        (await server.Post("/api/v1/namespaces/free/pods", Bad)).Is(201);
    }

    [Theory]
    [InlineData("kind: Nonsense", "kind: must be AdmissionConfiguration of apiserver.config.k8s.io/v1")]
    [InlineData("apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\nplugins: [{name: Priority}]",
        "\"Priority\" has no settings in this server")]
    public void Unused_admission_settings_are_refused(string text, string why) =>
        Assert.Contains(why, Assert.Throws<FormatException>(() => AdmissionSettings.Read(Write(text))).Message, StringComparison.Ordinal);

    [Fact]
    public void Event_rate_limits_are_required_and_validated()
    {
        Assert.Contains("limits: Invalid value: \"\": must not be empty",
            Assert.Throws<FormatException>(() => new EventRateLimit(null, TimeProvider.System)).Message, StringComparison.Ordinal);
        string why = Assert.Throws<FormatException>(
            () => new EventRateLimit(Kapell.Machinery.Settings.SettingsDocument.Parse("f", """
                {apiVersion: eventratelimit.admission.k8s.io/v1alpha1, kind: Configuration, limits: [{type: Pod, qps: -1, burst: 1}]}
                """u8), TimeProvider.System)).Message;
        Assert.Contains("limits[0].type: Unsupported value: \"Pod\"", why, StringComparison.Ordinal);
        Assert.Contains("limits[0].qps: Invalid value: -1: must be positive", why, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("NodeRestriction,ServiceAccount", "MutatingAdmissionWebhook,PodTopologyLabels", "")]
    [InlineData("ImagePolicyWebhook", "", "enable-admission-plugins plugin \"ImagePolicyWebhook\" does not exist in this server")]
    [InlineData("Nodes", "", "enable-admission-plugins plugin \"Nodes\" is unknown")]
    [InlineData("", "Nodes", "disable-admission-plugins plugin \"Nodes\" is unknown")]
    [InlineData("Priority", "Priority", "[Priority] in enable-admission-plugins and disable-admission-plugins overlapped")]
    public void Unknown_or_conflicting_admission_plugins_are_refused(string enable, string disable, string why)
    {
        static string[] Names(string list) => list.Split(',', StringSplitOptions.RemoveEmptyEntries);
        if (why.Length == 0)
        {
            AdmissionPlugins.Check(Names(enable), Names(disable));
        }
        else
        {
            Assert.Equal(why, Assert.Throws<FlagException>(() => AdmissionPlugins.Check(Names(enable), Names(disable))).Message);
        }
    }

    private string Write(string text)
    {
        string path = Path.Combine(_folder.FullName, "admission.yaml");
        File.WriteAllText(path, text);
        return path;
    }
}
