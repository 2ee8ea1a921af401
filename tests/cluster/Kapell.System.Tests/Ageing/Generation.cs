using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Ageing;

/// <summary>One application with its namespace and its CRD. No name, label, host or port of it is used by another generation.</summary>
internal sealed class Generation(KubeClient client, int number)
{
    private static readonly GroupVersionResource Definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");

    private readonly ClusterApi _cluster = new(client, "");

    private string Name => $"age{number}x";

    private string Definition => $"{Name}s.{Name}.example.com";

    private int Port => 2000 + (number % 60_000);

    /// <summary>Creates the application, and uses it through DNS, its Service, its Ingress and the kubelet.</summary>
    public async Task CreateAsync(Shell machine)
    {
        ClusterApi api = new(client, Name);
        await api.CreateNamespaceAsync();
        await _cluster.CreateAsync($$"""
            apiVersion: apiextensions.k8s.io/v1
            kind: CustomResourceDefinition
            metadata: {name: {{Definition}} }
            spec:
              group: {{Name}}.example.com
              scope: Namespaced
              names: {plural: {{Name}}s, kind: {{Name.ToUpperInvariant()}} }
              versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object} } }]
            """);
        await api.CreateAsync(Application());
        await api.UntilAsync(Resources.Deployments, Name, static deployment => deployment.Status.Long("readyReplicas") == 1);
        await _cluster.UntilAsync(Definitions, Definition, static definition => definition.Is("Established"));
        await api.CreateAsync($$"""
            apiVersion: {{Name}}.example.com/v1
            kind: {{Name.ToUpperInvariant()}}
            metadata: {name: {{Name}} }
            ---
            apiVersion: batch/v1
            kind: Job
            metadata: {name: {{Name}} }
            spec:
              template:
                spec:
                  restartPolicy: Never
                  containers:
                  - {name: {{Name}}, image: busybox, command: [sh, -c, "until timeout 5 wget -qO- http://{{Name}}/; do sleep 1; done"]}
            """);
        await api.UntilAsync(Resources.Jobs, Name, static job => job.Is("Complete"));
        await machine.UntilAsync($"^{Name}$", $"curl -sSf --noproxy '*' -m 10 -H 'Host: {Name}.test' http://127.0.0.1/");
        string read = number % 2 == 0 ? $"logs job/{Name}" : $"exec deployment/{Name} -- cat /www/index.html";
        await machine.SaysAsync($"^{Name}$", $"kubectl -n {Name} {read}");
    }

    public async Task DeleteAsync()
    {
        await _cluster.DeleteAsync(Resources.Namespaces, Name);
        await _cluster.UntilGoneAsync(Resources.Namespaces, Name);
        await _cluster.DeleteAsync(Definitions, Definition);
        await _cluster.UntilGoneAsync(Definitions, Definition);
    }

    private string Application() => $$"""
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: {{Name}} }
        data: {PAGE: {{Name}} }
        ---
        apiVersion: v1
        kind: Secret
        metadata: {name: {{Name}} }
        stringData: {word: {{Name}} }
        ---
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: {{Name}} }
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi} } }
        ---
        apiVersion: v1
        kind: Service
        metadata: {name: {{Name}} }
        spec: {type: NodePort, selector: {app: {{Name}} }, ports: [{port: 80, targetPort: {{Port}} }]}
        ---
        apiVersion: networking.k8s.io/v1
        kind: Ingress
        metadata: {name: {{Name}} }
        spec:
          rules:
          - host: {{Name}}.test
            http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: {{Name}}, port: {number: 80} } } }]}
        ---
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata: {name: {{Name}} }
        spec:
          podSelector: {matchLabels: {app: {{Name}} } }
          ingress: [{from: [{podSelector: {matchLabels: {job-name: {{Name}} } } }], ports: [{port: {{Port}} }]}]
        ---
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: {{Name}} }
        spec:
          selector: {matchLabels: {app: {{Name}} } }
          template:
            metadata: {labels: {app: {{Name}} } }
            spec:
              terminationGracePeriodSeconds: 1
              volumes: [{name: www, persistentVolumeClaim: {claimName: {{Name}} } }, {name: secret, secret: {secretName: {{Name}} } }]
              containers:
              - name: {{Name}}
                image: busybox
                command: [sh, -c, "echo $PAGE >/www/index.html; exec busybox httpd -f -p {{Port}} -h /www"]
                envFrom: [{configMapRef: {name: {{Name}} } }]
                readinessProbe: {httpGet: {port: {{Port}} }, periodSeconds: 3, timeoutSeconds: 30}
                volumeMounts: [{name: www, mountPath: /www}, {name: secret, mountPath: /secret}]
        """;
}
