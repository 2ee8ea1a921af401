using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Chaos.Story;

/// <summary>Builds the manifests that the test applies.</summary>
internal static class Documents
{
    public const string Quota = "all";

    public static GroupVersionResource ResourceOf(Work work) => work switch
    {
        Work.Deployment => Resources.Deployments,
        Work.StatefulSet => Resources.StatefulSets,
        Work.DaemonSet => Resources.DaemonSets,
        _ => Resources.Jobs,
    };

    public static JsonObject Of(Wanted wanted)
    {
        bool isJob = wanted.Work is Work.Job or Work.FailingJob;
        string behavior = wanted.Work switch { Work.Job => "after=1s,exit=0", Work.FailingJob => "after=1s,exit=1",
            _ => "ready-after=300ms" };
        string labels = $$"""{"app":"{{wanted.Name}}"}""";
        string restart = isJob ? """ "restartPolicy":"Never", """ : "";
        string template = $$$"""
            {"metadata":{"labels":{{{labels}}},"annotations":{"simulation.kapell/behavior":"{{{behavior}}}"}},
             "spec":{"terminationGracePeriodSeconds":1,"tolerations":[{"key":"kapell.io/simulated","operator":"Exists"}],{{{restart}}}
              "containers":[{"name":"a","image":"web:{{{wanted.Version}}}","resources":{"requests":{"cpu":"100m"} } }] } }
            """;
        string selector = isJob ? "" : $$"""
            "selector":{"matchLabels":{{labels}}},
            """;
        string amount = wanted.Work switch
        {
            Work.DaemonSet => "",
            Work.Job => string.Create(CultureInfo.InvariantCulture, $"\"completions\":{wanted.Replicas},\"parallelism\":2,"),
            Work.FailingJob => "\"backoffLimit\":1,",
            Work.StatefulSet => string.Create(CultureInfo.InvariantCulture, $"\"serviceName\":\"x\",\"replicas\":{wanted.Replicas},"),
            _ => string.Create(CultureInfo.InvariantCulture, $"\"replicas\":{wanted.Replicas},"),
        };
        string version = isJob ? "batch/v1" : "apps/v1";
        string kind = isJob ? "Job" : wanted.Work.ToString();
        return Parse($$"""{"apiVersion":"{{version}}","kind":"{{kind}}","metadata":{"name":"{{wanted.Name}}"},"spec":{ {{selector}}{{amount}}"template":{{template}}} }""");
    }

    /// <summary>Builds the Service that selects the pods of a long-running workload.</summary>
    public static JsonObject ServiceOf(string name) =>
        Parse($$"""{"apiVersion":"v1","kind":"Service","metadata":{"name":"{{name}}"},"spec":{"selector":{"app":"{{name}}"},"ports":[{"port":80}]} }""");

    public static JsonObject QuotaOfAll() =>
        Parse($$$"""{"apiVersion":"v1","kind":"ResourceQuota","metadata":{"name":"{{{Quota}}}"},"spec":{"hard":{"pods":"1000","services":"100","requests.cpu":"200"}} }""");

    private static JsonObject Parse(string json) => JsonNode.Parse(json)!.AsObject(); // the literals above are objects
}
