using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Cluster.Moving;

/// <summary>Applies <see cref="AddOnRules"/> to objects, and to files such as charts' values and scripts. Pure.</summary>
internal static class AddOnCheck
{
    /// <summary>Wraps a file that is no manifest, so that findings can name it.</summary>
    public static KubeObject FileOf(string path, string text) =>
        KubeObject.From(new JsonObject { ["kind"] = "file", ["metadata"] = new JsonObject { ["name"] = path }, ["text"] = text });

    public static IEnumerable<(KubeObject Object, string Message)> Run(IEnumerable<KubeObject> objects)
    {
        (KubeObject Object, string Text)[] texts = [.. objects.Where(static o => o.Kind != "Secret").Select(static o => (o, TextOf(o)))];
        IEnumerable<(KubeObject Object, string Message)> Find(AddOnRule rule) =>
            from item in texts
            from match in Regex.Matches(item.Text, rule.Pattern, RegexOptions.Multiline)
            where !IsMended(rule, item.Text)
            select (item.Object, match.Result(rule.Message));

        // Scripts repeat k3s' paths and ranges many times, so only the first file is named.
        return AddOnRules.OfObjects.SelectMany(Find).DistinctBy(static f => (f.Object.Kind == "file" ? null : f.Object, f.Message))
            .Concat(AddOnRules.OfCluster.Where(rule => !texts.Any(item => IsMended(rule, item.Text)))
                .SelectMany(Find).DistinctBy(static f => f.Message));
    }

    private static bool IsMended(AddOnRule rule, string text) => rule.Unless is not null && Regex.IsMatch(text, rule.Unless);

    private static string TextOf(KubeObject item)
    {
        JsonObject json = item.ToNode();
        if (item is { Kind: "Service", Uid.Length: > 0 } && json["spec"] is JsonObject spec)
        {
            // The old cluster has allocated these.
            spec.Remove("clusterIP");
            spec.Remove("clusterIPs");
        }

        return FlatText.Of(json);
    }
}
