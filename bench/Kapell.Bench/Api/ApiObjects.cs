namespace Kapell.Bench.Api;

/// <summary>The request bodies of the API server's benchmark.</summary>
internal static class ApiObjects
{
    public const string Binding = """
        {"metadata":{"name":"bench"},"subjects":[{"kind":"User","name":"bench"}],"roleRef":{"kind":"ClusterRole","name":"cluster-admin"}}
        """;

    public const string Definition = """
        {"metadata":{"name":"sites.bench.example"},"spec":{"group":"bench.example","scope":"Namespaced",
        "names":{"plural":"sites","kind":"Site"},"versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{
        "type":"object","properties":{"spec":{"type":"object","x-kubernetes-validations":[{"rule":"self.min <= self.max"},
        {"rule":"self.hosts.all(h, h.endsWith('.example'))"}],"properties":{"min":{"type":"integer"},"max":{"type":"integer"},
        "hosts":{"type":"array","maxItems":16,"items":{"type":"string","maxLength":253}}}}}}}}]}}
        """;

    public const string Running = """
        {"status":{"phase":"Running","podIP":"10.244.0.9","podIPs":[{"ip":"10.244.0.9"}],"startTime":"2026-01-01T00:00:00Z",
        "conditions":[{"type":"Ready","status":"True","lastTransitionTime":"2026-01-01T00:00:00Z"}],"containerStatuses":[{"name":"web",
        "image":"nginx:1.29","imageID":"","ready":true,"restartCount":0,"state":{"running":{"startedAt":"2026-01-01T00:00:00Z"}}}]}}
        """;

    private static readonly string Kibibyte = new('x', 1024);
    private static readonly string Variables =
        string.Join(',', Enumerable.Range(0, 8).Select(static i => $$"""{"name":"SETTING_{{i}}","value":"the value of setting {{i}}"}"""));

    public static string Named(string name) => $$$"""{"metadata":{"name":"{{{name}}}"}}""";

    public static string ConfigMap(int i, int version = 0) =>
        $$$"""{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"o{{{i}}}"},"data":{"v":"{{{version}}}","text":"{{{Kibibyte}}}"}}""";

    public static string Site(int i) => $$$"""
        {"apiVersion":"bench.example/v1","kind":"Site","metadata":{"name":"o{{{i}}}"},
        "spec":{"min":1,"max":3,"hosts":["a.example","b.example"]}}
        """;

    public static string Lease(string name, string resourceVersion) => $$$"""
        {"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{"name":"{{{name}}}","resourceVersion":"{{{resourceVersion}}}"},
        "spec":{"holderIdentity":"{{{name}}}","leaseDurationSeconds":40,"renewTime":"{{{DateTime.UtcNow:yyyy-MM-ddTHH:mm:ss.ffffff}}}Z"}}
        """;

    /// <summary>A pod that has about 4 KB as stored JSON, with its defaults and managedFields.</summary>
    public static string Pod(int i) => $$$$"""
        {"apiVersion":"v1","kind":"Pod","metadata":{"name":"o{{{{i}}}}","labels":{"app":"web","tier":"front","version":"v{{{{i % 10}}}}"},
        "annotations":{"prometheus.io/scrape":"true"}},"spec":{"nodeName":"n{{{{i % 200}}}}","containers":[{"name":"web",
        "image":"nginx:1.29","args":["-g","daemon off;"],"env":[{{{{Variables}}}}],"ports":[{"name":"http","containerPort":8080}],
        "resources":{"requests":{"cpu":"100m","memory":"128Mi"},"limits":{"memory":"256Mi"}},
        "readinessProbe":{"httpGet":{"path":"/ready","port":"http"}},"volumeMounts":[{"name":"settings","mountPath":"/etc/web"}]}],
        "volumes":[{"name":"settings","configMap":{"name":"web"}}]}}
        """;
}
