using Kapell.Kube.Tests.Server;
using Xunit;

namespace Kapell.Kube.Tests.Registry;

/// <summary>Tests validation errors of single fields against the messages of kube-apiserver 1.34.</summary>
public sealed class RefusedFieldsTests
{
    private const string Container = """"containers":[{"name":"a","image":"nginx"}]"""";
    private const string Autoscaler = """"maxReplicas":3,"scaleTargetRef":{"apiVersion":"apps/v1","kind":"Deployment","name":"a"}"""";
    private const string Name1123 = "a lowercase RFC 1123 subdomain must consist of";

    // Each spec below omits its first quotation mark.
    private static readonly (string Path, string Spec, string Message)[] Mistakes =
    [
        ("networking.k8s.io/v1 networkpolicies",
            """"podSelector":{},"ingress":[{"from":[{"ipBlock":{"cidr":"10.0.0.0/8","except":["11.0.0.0/8"]}}]}]"""",
            "spec.ingress[0].from[0].ipBlock.except[0]: Invalid value: \"11.0.0.0/8\": must be a strict subset of `cidr`"),
        ("networking.k8s.io/v1 networkpolicies",
            """"podSelector":{},"ingress":[{"from":[{"ipBlock":{"cidr":"10.0.0.0/8","except":["10.0.0.0/8"]}}]}]"""",
            "must be a strict subset of `cidr`"),
        ("networking.k8s.io/v1 ingresses", """"tls":[{"secretName":"a_b"}],"rules":[{"host":"a"}]"""",
            "spec.tls[0].secretName: Invalid value: \"a_b\": " + Name1123),
        ("autoscaling/v2 horizontalpodautoscalers", """"maxReplicas":3,"scaleTargetRef":{"kind":"Deployment","name":"a"}"""",
            "spec.scaleTargetRef.apiVersion: Invalid value: \"\": apiVersion must specify API group"),
        ("autoscaling/v2 horizontalpodautoscalers",
            Autoscaler + """","metrics":[{"type":"Resource","resource":{"name":"cpu","target":{"type":"AverageValue","averageValue":"0"}}}]"""",
            "spec.metrics[0].resource.target.averageValue: Invalid value: \"0\": must be positive"),
        ("autoscaling/v2 horizontalpodautoscalers", Autoscaler + """","behavior":{"scaleDown":{"policies":[]}}"""",
            "spec.behavior.scaleDown.policies: Required value: must specify at least one Policy"),
        ("v1 pods", Container + """","volumes":[{"name":"v","ephemeral":{"volumeClaimTemplate":{"spec":{"accessModes":["ReadWriteOnce"]}}}}]"""",
            "spec.volumes[0].ephemeral.volumeClaimTemplate.spec.resources[storage]: Required value"),
        ("v1 pods", Container + """","volumes":[{"name":"v","downwardAPI":{"items":[{"path":"a","fieldRef":{"fieldPath":"status.podIP"}}]}}]"""",
            "spec.volumes[0].downwardAPI.fieldRef.fieldPath: Unsupported value: \"status.podIP\": supported values: "
                + "\"metadata.annotations\", \"metadata.labels\""),
        ("v1 pods", Container + """","volumes":[{"name":"v","csi":{"driver":"A_b"}}]"""",
            "spec.volumes[0].csi.driver: Invalid value: \"A_b\": " + Name1123),
        ("v1 pods", """"containers":[{"name":"a","image":"a","env":[{"name":"A","valueFrom":{"resourceFieldRef":{"resource":"limits.cpu","divisor":"3m"}}}]}]"""",
            "divisor: Invalid value: \"limits.cpu\": only divisor's values 1m and 1 are supported with the cpu resource"),
        ("apps/v1 statefulsets",
            """"serviceName":"A_b","selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"a","image":"a"}]}}"""",
            "spec.serviceName: Invalid value: \"A_b\": a lowercase RFC 1123 label must consist of"),
        ("v1 resourcequotas", """"hard":{"cpu":"1"},"scopes":["BestEffort"]"""",
            "spec.scopes: Invalid value: [\"BestEffort\"]: unsupported scope applied to resource"),
        ("v1 persistentvolumes",
            """"capacity":{"storage":"1Gi"},"accessModes":["ReadWriteOnce"],"hostPath":{"path":"/d"},"nodeAffinity":{"required":{"nodeSelectorTerms":[]}}"""",
            "spec.nodeAffinity.required.nodeSelectorTerms: Required value: must have at least one node selector term"),
    ];

    [Fact]
    public async Task Mistakes_are_refused_with_the_field_and_the_reason()
    {
        await using TestServer server = await TestServer.StartAsync();
        foreach ((string path, string spec, string message) in Mistakes)
        {
            TestAnswer answer = await server.Post(PathOf(path) + "?dryRun=All", $$$"""{"metadata":{"name":"x"},"spec":{"{{{spec}}}}}""");
            Assert.Contains(message, answer.Is(422).Message, StringComparison.Ordinal);
        }

        TestAnswer topology = await server.Post("/apis/storage.k8s.io/v1/storageclasses",
            """{"metadata":{"name":"x"},"provisioner":"a/b","allowedTopologies":[{"matchLabelExpressions":[{"key":"a"}]}]}""");
        Assert.Contains("allowedTopologies[0].matchLabelExpressions[0].values: Required value", topology.Is(422).Message,
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("https://a.b/c?d=e", "Invalid value: \"d=e\": query parameters are not permitted in the URL")]
    [InlineData("https://a.b/c#f", "Invalid value: \"f\": fragments are not permitted in the URL")]
    [InlineData("https://u:p@a.b/c", "Invalid value: \"u:p\": user information is not permitted in the URL")]
    [InlineData("http://a.b", "Invalid value: \"http\": 'https' is the only allowed URL scheme; desired format: https://host[/path]")]
    [InlineData("https:///c", "Invalid value: \"\": host must be specified; desired format: https://host[/path]")]
    public async Task The_url_of_a_webhook_is_validated(string url, string message)
    {
        await using TestServer server = await TestServer.StartAsync();
        string Hook(string address) => $$$"""
            {"metadata":{"name":"x"},"webhooks":[{"name":"a.b.c","sideEffects":"None","admissionReviewVersions":["v1"],"clientConfig":{"url":"{{{address}}}"}}]}
            """;
        const string Path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations?dryRun=All";
        Assert.Contains("webhooks[0].clientConfig.url: " + message, (await server.Post(Path, Hook(url))).Is(422).Message,
            StringComparison.Ordinal);
        (await server.Post(Path, Hook("https://a.b:8443/c"))).Is(201);
    }

    [Fact]
    public async Task The_old_annotation_of_an_ingress_is_warned_of()
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer answer = await server.Post("/apis/networking.k8s.io/v1/namespaces/default/ingresses",
            """{"metadata":{"name":"x","annotations":{"kubernetes.io/ingress.class":"nginx"}},"spec":{"rules":[{"host":"a"}]}}""");
        Assert.Contains("is deprecated, please use 'spec.ingressClassName' instead", answer.Is(201).Warnings.Single(),
            StringComparison.Ordinal);
    }

    /// <summary>Returns the collection path of a resource.</summary>
    /// <param name="resource">Group, version and plural: <c>apps/v1 deployments</c>.</param>
    private static string PathOf(string resource)
    {
        string[] parts = resource.Split(' ');
        string space = parts[1] == "persistentvolumes" ? "" : "namespaces/default/";
        return $"/api{(parts[0].Contains('/', StringComparison.Ordinal) ? "s" : "")}/{parts[0]}/{space}{parts[1]}";
    }
}
