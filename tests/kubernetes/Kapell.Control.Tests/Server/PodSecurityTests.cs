using System.Globalization;
using System.Text;
using Kapell.Control.Tests.Bench;

namespace Kapell.Control.Tests.Server;

/// <summary>Tests Pod Security admission (pod-security.kubernetes.io) and its messages.</summary>
public sealed class PodSecurityTests
{
    private const string Safe = "securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}";
    private const string SafeContainer = "securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}";

    /// <summary>The test cases: fields of the pod spec and of its container.</summary>
    private static readonly (string Pod, string Container)[] Pods =
    [
        (Safe, SafeContainer),
        ("", ""),
        ("hostNetwork: true, hostPID: true, hostIPC: true", ""),
        ("", "securityContext: {privileged: true}"),
        ("", "securityContext: {capabilities: {add: [NET_ADMIN, CHOWN]}}"),
        (Safe, "securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}}"),
        (Safe, "securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL], add: [CHOWN]}}"),
        (Safe, "securityContext: {allowPrivilegeEscalation: true, capabilities: {drop: [CHOWN]}}"),
        (Safe + ", volumes: [{name: v, hostPath: {path: /}}, {name: n, nfs: {server: a, path: /}}]", SafeContainer),
        (Safe + ", volumes: [{name: v, emptyDir: {}}, {name: c, configMap: {name: c}}]", SafeContainer),
        ("", "ports: [{containerPort: 80, hostPort: 80}]"),
        ("securityContext: {seLinuxOptions: {type: spc_t, user: u}}", ""),
        ("securityContext: {seLinuxOptions: {type: container_t}}", ""),
        ("hostUsers: false", "securityContext: {procMount: Unmasked}"),
        ("securityContext: {seccompProfile: {type: Unconfined}}", ""),
        (Safe, "securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: Unconfined}}"),
        ("securityContext: {sysctls: [{name: kernel.msgmax, value: '1'}]}", ""),
        ("securityContext: {sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: '1'}]}", ""),
        ("securityContext: {appArmorProfile: {type: Unconfined}}", ""),
        ("securityContext: {runAsNonRoot: true, runAsUser: 0, seccompProfile: {type: RuntimeDefault}}", SafeContainer),
        ("securityContext: {seccompProfile: {type: RuntimeDefault}}",
            "securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}"),
        ("securityContext: {windowsOptions: {hostProcess: true}}, hostNetwork: true", ""),
        ("os: {name: windows}, securityContext: {runAsNonRoot: true}", ""),
        ("hostUsers: false", "securityContext: {runAsUser: 0}"),
    ];

    [Fact]
    public void Pods_must_meet_the_security_level_of_their_namespace()
    {
        using FakeCluster cluster = new();
        StringBuilder text = new();
        void Note(string title, Answer answer) => text.Append("# ").Append(title).Append('\n').Append(answer.Code).Append(' ')
            .Append(answer.Code is 200 or 201 ? "" : answer.Message).Append('\n').AppendJoin("",
                answer.Warnings.Select(static w => w + "\n"));

        cluster.Create("{apiVersion: v1, kind: Namespace, metadata: {name: base, labels: {pod-security.kubernetes.io/enforce: baseline}}}");
        cluster.Create("{apiVersion: v1, kind: Namespace, metadata: {name: hard, labels: {pod-security.kubernetes.io/enforce: "
            + "restricted}}}");
        cluster.Create("{apiVersion: v1, kind: Namespace, metadata: {name: old, labels: {pod-security.kubernetes.io/enforce: restricted, "
            + "pod-security.kubernetes.io/enforce-version: v1.18}}}");
        cluster.Create("{apiVersion: v1, kind: Namespace, metadata: {name: open, labels: {pod-security.kubernetes.io/warn: restricted}}}");
        for (int i = 0; i < Pods.Length; i++)
        {
            foreach (string space in (string[])["base", "hard", "old", "open"])
            {
                string container = Pods[i].Container.Length > 0 ? ", " + Pods[i].Container : "";
                string pod = Pods[i].Pod.Length > 0 ? Pods[i].Pod + ", " : "";
                Note($"{space}: {pod}{container}", cluster.TryCreate(string.Create(CultureInfo.InvariantCulture,
                    $"{{apiVersion: v1, kind: Pod, metadata: {{name: p{i}, namespace: {space}}}, spec: {{{pod}containers: [{{name: a, "
                        + $"image: a{container}}}]}}}}")));
            }
        }

        const string Deployment =
            "{apiVersion: apps/v1, kind: Deployment, metadata: {name: d, namespace: open}, spec: {selector: {matchLabels: "
            + "{a: b}}, template: {metadata: {labels: {a: b}}, spec: {hostNetwork: true, containers: [{name: a, image: a}]}}}}";
        Note("a template", cluster.TryCreate(Deployment));
        foreach (string labels in (string[])["""{"pod-security.kubernetes.io/enforce":"baseline"}""",
            """{"pod-security.kubernetes.io/enforce":"restricted"}""", """{"pod-security.kubernetes.io/enforce":"baseline"}""",
            """{"pod-security.kubernetes.io/enforce":"none"}""", """{"pod-security.kubernetes.io/enforce-version":"1.20"}"""])
        {
            Note("namespace with pods gets " + labels, cluster.Ask("PATCH", "/api/v1/namespaces/open",
                "{\"metadata\":{\"labels\":" + labels + "}}", "application/merge-patch+json"));
        }

        Note("a label", cluster.Ask("PATCH", "/api/v1/namespaces/open/pods/p2", """{"metadata":{"labels":{"a":"b"}}}""",
            "application/merge-patch+json"));
        Note("another image", cluster.Ask("PATCH", "/api/v1/namespaces/open/pods/p2",
            """{"spec":{"containers":[{"name":"a","image":"b"}]}}""",
            "application/strategic-merge-patch+json"));
        Approved.Check("PodSecurity", text.ToString());
    }
}
