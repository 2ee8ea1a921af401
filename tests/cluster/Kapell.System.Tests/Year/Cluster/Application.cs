using Kapell.SystemTests.Drills;

namespace Kapell.SystemTests.Year.Cluster;

/// <summary>
/// The shop behind an Ingress, with a Deployment and a StatefulSet of one pod each. These two have upstream's tolerations and no volume,
/// and prefer node2, which a year may lose.
/// </summary>
internal static class Application
{
    /// <summary>The commands that replace all pods, except the database's.</summary>
    public const string Restart = $"kubectl rollout restart {Stateless}";

    public const string RolledOut = $"kubectl rollout status --watch=false {Stateless} | grep -cE 'successfully|complete' | grep -x 3";

    private const string Stateless = "deployment/web deployment/front statefulset/cache";

    private const string Ingress = """
        apiVersion: networking.k8s.io/v1
        kind: Ingress
        metadata: {name: shop}
        spec:
          rules:
          - {host: web.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}
          - {host: front.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: front, port: {number: 80}}}}]}}
          - {host: cache.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: cache, port: {number: 80}}}}]}}
        """;

    public static string Manifests =>
        string.Join("\n---\n", Shop.Objects, Site("Deployment", "front"), Site("StatefulSet", "cache"), Ingress);

    /// <summary>The same with a database that is copied every minute, and that only prefers its worker.</summary>
    public static string WithCopies => Manifests
        .Replace("metadata: {name: data}", "metadata: {name: data, annotations: {kapell.io/backup: 1m}}", StringComparison.Ordinal)
        .Replace("nodeSelector: {kubernetes.io/hostname: node1}", "affinity: {nodeAffinity: "
            + "{preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference: "
            + "{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node1]}]}}]}}", StringComparison.Ordinal);

    /// <summary>Asserts that each workload answers through each server's ingress.</summary>
    public static async Task ProbeAsync(YearCluster cluster)
    {
        foreach (Machine server in cluster.Servers)
        {
            foreach (string url in (string[])["http://web.test/ready", "http://front.test/", "http://cache.test/"])
            {
                Exception? failure = await Record.ExceptionAsync(() => cluster.LinkTo(server).Http.GetStringAsync(new Uri(url)));
                Assert.True(failure is null, $"{url} through {server.Name}: {failure?.Message}");
            }
        }
    }

    private static string Site(string kind, string name) => $$$"""
        {apiVersion: v1, kind: Service, metadata: {name: {{{name}}} }, spec: {selector: {site: {{{name}}} }, ports: [{port: 80}]}}
        ---
        apiVersion: apps/v1
        kind: {{{kind}}}
        metadata: {name: {{{name}}} }
        spec:
          selector: {matchLabels: {site: {{{name}}} }}
          template:
            metadata: {labels: {site: {{{name}}} }}
            spec:
              terminationGracePeriodSeconds: 1
              automountServiceAccountToken: false
              affinity:
                nodeAffinity:
                  preferredDuringSchedulingIgnoredDuringExecution:
                  - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node2]}]}}
              containers:
              - name: site
                image: busybox
                imagePullPolicy: IfNotPresent
                command: [sh, -c, 'echo {{{name}}} >/tmp/index.html; exec httpd -f -h /tmp']
        """;
}
