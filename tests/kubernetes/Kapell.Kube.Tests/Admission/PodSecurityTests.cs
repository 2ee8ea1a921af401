using System.Text.Json.Nodes;
using Kapell.Core.PodSecurity;
using Kapell.Kube.Tests.Server;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Admission;

/// <summary>Pod Security Standards, with the messages of upstream's own tests.</summary>
public class PodSecurityTests
{
    private const string Plain = """{"containers":[{"name":"a"}]}""";
    private const string Good = """
        {"securityContext":{"runAsNonRoot":true,"seccompProfile":{"type":"RuntimeDefault"}},
        "containers":[{"name":"a","image":"a:1","securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]}}}]}
        """;

    public static TheoryData<string, string, string> Cases { get; } = new()
    {
        { "baseline:latest", Plain, "" },
        { "privileged:latest", """{"hostPID":true,"containers":[]}""", "" },
        { "restricted:latest", Good, "" },
        { "restricted:latest", Plain,
            "allowPrivilegeEscalation != false (container \"a\" must set securityContext.allowPrivilegeEscalation=false), "
            + "unrestricted capabilities (container \"a\" must set securityContext.capabilities.drop=[\"ALL\"]), "
            + "runAsNonRoot != true (pod or container \"a\" must set securityContext.runAsNonRoot=true), "
            + "seccompProfile (pod or container \"a\" must set securityContext.seccompProfile.type to \"RuntimeDefault\" or "
            + "\"Localhost\")" },
        { "baseline:latest", """{"hostNetwork":true,"hostPID":true,"volumes":[{"name":"v","hostPath":{}},{"name":"w","hostPath":{}}]}""",
            "host namespaces (hostNetwork=true, hostPID=true), hostPath volumes (volumes \"v\", \"w\")" },
        { "restricted:v1.0", """{"volumes":[{"name":"v","hostPath":{}},{"name":"w","nfs":{}}]}""",
            "restricted volume types (volumes \"v\", \"w\" use restricted volume types \"hostPath\", \"nfs\")" },
        { "baseline:latest", """
            {"containers":[{"name":"a","ports":[{"hostPort":80},{"hostPort":81}]},{"name":"b","securityContext":{"privileged":true,"capabilities":{"add":["SYS_ADMIN","CHOWN"]}}}]}
            """, "non-default capabilities (container \"b\" must not include \"SYS_ADMIN\" in securityContext.capabilities.add), "
            + "hostPort (container \"a\" uses hostPorts 80, 81), privileged (container \"b\" must not set "
            + "securityContext.privileged=true)" },
        { "baseline:v1.28", """{"securityContext":{"sysctls":[{"name":"net.ipv4.tcp_rmem"},{"name":"net.ipv4.ip_local_reserved_ports"}]}}""",
            "forbidden sysctls (net.ipv4.tcp_rmem)" },
        { "baseline:v1.36", """{"securityContext":{"sysctls":[{"name":"net.ipv4.tcp_notsent_lowat"}]}}""",
            "forbidden sysctls (net.ipv4.tcp_notsent_lowat)" },
        { "baseline:latest", """{"securityContext":{"sysctls":[{"name":"net.ipv4.tcp_notsent_lowat"}]}}""", "" },
        { "baseline:latest", """
            {"securityContext":{"seLinuxOptions":{"type":"x","user":"u"},"seccompProfile":{"type":"Unconfined"}},"containers":[{"name":"a","securityContext":{"seLinuxOptions":{"type":"y"}}}]}
            """, "seLinuxOptions (pod and container \"a\" set forbidden securityContext.seLinuxOptions: types \"x\", \"y\"; user may not "
            + "be set), "
            + "seccompProfile (pod must not set securityContext.seccompProfile.type to \"Unconfined\")" },
        { "baseline:v1.33", """{"containers":[{"name":"a","livenessProbe":{"httpGet":{"host":"h"}}}]}""", "" },
        { "baseline:v1.34", """{"containers":[{"name":"a","livenessProbe":{"httpGet":{"host":"h"}}}]}""",
            "probe or lifecycle host (container \"a\" uses probe or lifecycle host \"h\")" },
        { "restricted:latest", """
            {"hostUsers":false,"securityContext":{"runAsUser":0,"seccompProfile":{"type":"Localhost"}},
            "containers":[{"name":"a","securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"],"add":["NET_BIND_SERVICE"]}}}]}
            """, "" },
        { "restricted:v1.34", """{"securityContext":{"runAsNonRoot":true,"runAsUser":0,"seccompProfile":{"type":"Localhost"}},"os":{"name":"windows"},"containers":[{"name":"a"}]}""",
            "runAsUser=0 (pod must not set runAsUser=0)" },
    };

    [Theory]
    [MemberData(nameof(Cases))]
    public void Each_level_forbids_what_upstream_forbids(string level, string spec, string expected)
    {
        string[] parts = level.Split(':');
        Assert.True(LevelVersion.TryParseLevel(parts[0], out SecurityLevel parsed) & LevelVersion.TryParseVersion(parts[1], out int minor));
        KubeObject pod = KubeObject.From(new JsonObject { ["metadata"] = new JsonObject(), ["spec"] = JsonNode.Parse(spec) });
        LevelVersion asked = new(parsed, minor);
        Assert.Equal(level, asked.ToString());
        Assert.Equal(expected, Violation.Describe(SecurityStandards.Violations(asked, new PodShape(pod.Metadata, pod.Spec))));
    }

    [Fact]
    public async Task A_namespace_enforces_its_level()
    {
        await using TestServer server = await TestServer.StartAsync();
        await AddNamespace(server, "strict", """{"pod-security.kubernetes.io/enforce":"restricted"}""");
        const string Pods = "/api/v1/namespaces/strict/pods";
        TestAnswer refused = await server.Post(Pods,
            """{"metadata":{"name":"bad"},"spec":{"hostNetwork":true,"containers":[{"name":"a","image":"a:1"}]}}""");
        Assert.StartsWith("pods \"bad\" is forbidden: violates PodSecurity \"restricted:latest\": host namespaces (hostNetwork=true), ",
            refused.Is(403).Message, StringComparison.Ordinal);
        (await server.Post(Pods, $$$"""{"metadata":{"name":"good"},"spec":{{{Good}}}}""")).Is(201);
        TestAnswer warned = await server.Post("/apis/apps/v1/namespaces/strict/deployments", """
            {"metadata":{"name":"d"},"spec":{"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"a","image":"a:1"}]}}}}
            """);
        Assert.StartsWith("299 - \"would violate PodSecurity \\\"restricted:latest\\\": allowPrivilegeEscalation != false",
            warned.Is(201).Warnings[0], StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_stricter_level_warns_of_existing_pods_that_violate_it()
    {
        await using TestServer server = await TestServer.StartAsync();
        await AddNamespace(server, "loose", "{}");
        foreach (string name in (string[])["a", "b", "c"])
        {
            (await server.Post("/api/v1/namespaces/loose/pods",
                $$$"""{"metadata":{"name":"{{{name}}}"},"spec":{"hostPID":true,"containers":[{"name":"a","image":"a:1"}]}}""")).Is(201);
        }

        TestAnswer answer = await server.Until(
            () => server.Patch("/api/v1/namespaces/loose", "application/merge-patch+json",
                """{"metadata":{"labels":{"pod-security.kubernetes.io/enforce":"baseline"}}}"""),
            async a => a.Warnings.Length == 2 && a.Warnings[1]!.Contains("2 other pods", StringComparison.Ordinal)
                || (await server.Patch("/api/v1/namespaces/loose", "application/merge-patch+json",
                    """{"metadata":{"labels":null}}""")).Code != 200);
        Assert.Equal(
            ["299 - \"existing pods in namespace \\\"loose\\\" violate the new PodSecurity enforce level \\\"baseline:latest\\\"\"",
                "299 - \"a (and 2 other pods): host namespaces\""],
            answer.Warnings);
    }

    [Fact]
    public async Task A_label_with_a_wrong_value_is_refused()
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer answer = await server.Post("/api/v1/namespaces", """
            {"metadata":{"name":"n","labels":{"pod-security.kubernetes.io/enforce":"strict","pod-security.kubernetes.io/warn-version":"1.2"}}}
            """);
        Assert.Equal("Namespace \"n\" is invalid: [metadata.labels[pod-security.kubernetes.io/enforce]: Invalid value: \"strict\": must be "
            + "one of privileged, baseline, restricted, "
            + "metadata.labels[pod-security.kubernetes.io/warn-version]: Invalid value: \"1.2\": must be \"latest\" or \"v1.x\"]",
            answer.Is(422).Message);
    }

    private static async Task AddNamespace(TestServer server, string name, string labels)
    {
        (await server.Post("/api/v1/namespaces", $$$"""{"metadata":{"name":"{{{name}}}","labels":{{{labels}}}}}""")).Is(201);
        (await server.Post($"/api/v1/namespaces/{name}/serviceaccounts", """{"metadata":{"name":"default"}}""")).Is(201);
    }
}
