using Kapell.Client;
using Kapell.Kubelet.Simulation;

namespace Kapell.Control.Tests.Kubelet;

/// <summary>Tests the kubelet's CRI calls and the pod statuses that it reports.</summary>
public sealed class PodTests
{
    private const string Head = "metadata: {name: web, labels: {app: web}, annotations: {note: hello}}\n";

    public static TheoryData<string, string> Specs => new()
    {
        { "plain", "containers: [{name: a, image: a}]" },
        { "commands", "containers: [{name: a, image: a, command: [run, $(WHO), $$(WHO), $(NOT)], args: ['--to=$(WHO)'], env: [{name: WHO, "
            + "value: me}, {name: BOTH, value: '$(WHO) $(WHO)'}], workingDir: /w, tty: true, stdin: true, stdinOnce: true}]" },
        { "environment", """
            hostname: h
            containers:
            - name: a
              image: a
              resources: {requests: {cpu: 250m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}
              envFrom: [{configMapRef: {name: settings}, prefix: S_}, {secretRef: {name: keys}}, {configMapRef: {name: none, optional: true}}]
              env:
              - {name: ONE, valueFrom: {configMapKeyRef: {name: settings, key: one}}}
              - {name: KEY, valueFrom: {secretKeyRef: {name: keys, key: key}}}
              - {name: NONE, valueFrom: {secretKeyRef: {name: keys, key: none, optional: true}}}
              - {name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
              - {name: LABEL, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app']"}}}
              - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
              - {name: HOST, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
              - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
              - {name: CPU, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
              - {name: MEMORY, valueFrom: {resourceFieldRef: {resource: requests.memory, divisor: 1Mi}}}
            """ },
        { "security", """
            securityContext: {runAsUser: 1000, runAsGroup: 2000, fsGroup: 3000, supplementalGroups: [4000], sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: '0'}], seccompProfile: {type: RuntimeDefault}, seLinuxOptions: {level: 's0:c1,c2'}}
            containers:
            - {name: a, image: a, securityContext: {capabilities: {add: [NET_ADMIN], drop: [ALL]}, readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, procMount: Default}}
            - {name: b, image: b, securityContext: {privileged: true, runAsUser: 0, seccompProfile: {type: Unconfined}, appArmorProfile: {type: Unconfined}}}
            - {name: c, image: c, securityContext: {seccompProfile: {type: Localhost, localhostProfile: p.json}}}
            """ },
        { "host", "{hostNetwork: true, hostPID: true, hostIPC: true, dnsPolicy: ClusterFirstWithHostNet, containers: [{name: a, image: a, "
            + "ports: [{containerPort: 80, hostPort: 80}]}]}" },
        { "names", "{hostname: h, subdomain: s, setHostnameAsFQDN: true, shareProcessNamespace: true, hostAliases: [{ip: 192.0.2.7, "
            + "hostnames: [x, y]}], dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.8], searches: [a.example], options: [{name: ndots, "
            + "value: '1'}, {name: edns0}]}, containers: [{name: a, image: a, ports: [{containerPort: 80, hostPort: 8080, protocol: UDP, "
            + "hostIP: 127.0.0.1}]}]}" },
        { "volumes", """
            volumes:
            - {name: empty, emptyDir: {sizeLimit: 1Gi}}
            - {name: memory, emptyDir: {medium: Memory}}
            - {name: settings, configMap: {name: settings, defaultMode: 0440, items: [{key: one, path: deep/one, mode: 0400}]}}
            - {name: keys, secret: {secretName: keys}}
            - {name: about, downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}, {path: cpu, resourceFieldRef: {containerName: a, resource: limits.cpu}}]}}
            - {name: all, projected: {sources: [{configMap: {name: settings}}, {secret: {name: keys, items: [{key: key, path: k}]}}, {serviceAccountToken: {path: token, audience: x}}]}}
            containers:
            - name: a
              image: a
              volumeMounts:
              - {name: empty, mountPath: /empty, subPath: sub}
              - {name: memory, mountPath: /memory, mountPropagation: HostToContainer}
              - {name: settings, mountPath: /settings, readOnly: true}
              - {name: keys, mountPath: /keys}
              - {name: about, mountPath: /about}
              - {name: all, mountPath: /all}
            """ },
        { "resources", "{containers: [{name: a, image: a, resources: {limits: {cpu: 1500m, memory: 1Gi}, requests: {cpu: 100m, memory: "
            + "1Gi}}}, {name: b, image: b, resources: {requests: {cpu: 2}}}, {name: c, image: c}], overhead: {cpu: 50m, memory: 10Mi}}" },
        { "init", "{initContainers: [{name: first, image: i, command: [sleep, '1']}, {name: side, image: s, restartPolicy: Always}, {name: "
            + "last, image: i, command: ['true']}], containers: [{name: a, image: a, lifecycle: {postStart: {exec: {command: "
            + "[hello]}}}}]}" },
        { "never", "{restartPolicy: Never, containers: [{name: a, image: a, command: ['true']}, {name: b, image: b, command: [exit, '3'], "
            + "terminationMessagePolicy: FallbackToLogsOnError}]}" },
        { "missing", "containers: [{name: a, image: a, envFrom: [{configMapRef: {name: none}}]}, {name: b, image: b, env: [{name: X, "
            + "valueFrom: {secretKeyRef: {name: keys, key: none}}}]}]" },
        { "wrong", "{os: {name: windows}, containers: [{name: a, image: a}]}" },
        { "root", "{securityContext: {runAsNonRoot: true}, containers: [{name: a, image: a}, {name: b, image: b, securityContext: "
            + "{runAsUser: 0}}, {name: c, image: c, securityContext: {runAsUser: 7}}]}" },
        { "large", "containers: [{name: a, image: a, resources: {requests: {cpu: 1000}}}]" },
    };

    [Theory]
    [MemberData(nameof(Specs))]
    public void A_pod_becomes_calls_to_the_runtime(string name, string spec)
    {
        using KubeletBench kubelet = new();
        kubelet.AddObject(Resources.ConfigMaps, "settings",
            "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {one: '1', two: '2'}}");
        kubelet.AddObject(Resources.Secrets, "keys", "{apiVersion: v1, kind: Secret, metadata: {name: keys}, data: {key: c2VjcmV0}}");
        string body = spec.StartsWith('{') ? "spec: " + spec : "spec:\n  " + spec.ReplaceLineEndings("\n  ");
        kubelet.Then(name, Head + body).Files("web").Check(name);
    }

    [Fact]
    public void A_pod_lives_and_ends()
    {
        const string Spec = "spec: {terminationGracePeriodSeconds: 20, containers: [{name: a, image: web, livenessProbe: {httpGet: {port: "
            + "80}, periodSeconds: 5, failureThreshold: 2}, readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 2}, lifecycle: "
            + "{preStop: {exec: {command: [bye]}}}}, {name: b, image: short, command: [sleep, '30']}]}";
        using KubeletBench kubelet = new(new SimulationRules().ForImage("web", "ready-after=5s,stop=3s"));
        kubelet.Then("it starts", Head + Spec)
            .Then("it is ready", 10)
            .Then("a container ends, and starts again", 40)
            .Then("and again after a longer pause", 90)
            .Then("it is deleted", "metadata: {name: web, labels: {app: web}, deletionTimestamp: '2026-01-02T03:10:00Z', "
                + "deletionGracePeriodSeconds: 20}\n" + Spec, 1)
            .Then("and gone", 30)
            .Check("life");
    }

    [Fact]
    public void A_pod_has_its_limits()
    {
        using KubeletBench kubelet = new();
        kubelet.Then("it may run for ten seconds",
            "metadata: {name: late}\nspec: {activeDeadlineSeconds: 10, restartPolicy: Never, containers: [{name: a, image: a}]}", 5)
            .Then("which are over", 45)
            .Then("another gets more memory",
                "metadata: {name: grows}\nspec: {containers: [{name: a, image: a, resources: {limits: {memory: 64Mi}, requests: {memory: "
                    + "64Mi}}}]}")
            .Then("while it runs", "metadata: {name: grows}\nspec: {containers: [{name: a, image: a, resources: {limits: {memory: 128Mi}, "
                + "requests: {memory: 128Mi}}}]}")
            .Check("limits");
    }
}
