using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>One parsed webhook of a webhook configuration, cached per resourceVersion.</summary>
internal sealed record Webhook(string Name, JsonObject Json, ObjectMatch Match)
{
    private static readonly ConditionalWeakTable<KubeObject, Webhook[]> Known = [];

    public bool MayFail => Json.Text("failurePolicy") == "Ignore";

    public TimeSpan Timeout => TimeSpan.FromSeconds(Math.Clamp(Json.Long("timeoutSeconds", 10), 1, 30));

    public bool IsAskedAgain => Json.Text("reinvocationPolicy") == "IfNeeded";

    /// <summary>All webhooks of the sets, in the order in which they are called.</summary>
    public static IEnumerable<Webhook> All(IEnumerable<ConfigurationSet> sets) =>
        sets.SelectMany(static set => set.Items).SelectMany(c => Known.GetValue(c, Read));

    private static Webhook[] Read(KubeObject configuration) =>
        [.. configuration.ToNode().Items("webhooks").Where(static h => h.HasItems("rules"))
            .Select(h => new Webhook(h.Text("name"), h, new ObjectMatch(h, "rules")))];
}
