using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Bench;

/// <summary>
/// The objects of a cluster as text that is equal in every run: resource versions and common defaults are omitted, UIDs are replaced by
/// kinds, and random name suffixes by <c>*</c>.
/// </summary>
internal sealed partial class Snapshot
{
    private static readonly JsonSerializerOptions Relaxed = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private static readonly HashSet<string> Dropped =
    [
        "kind", "apiVersion", "uid", "resourceVersion", "managedFields", "generateName", "terminationMessagePath",
        "terminationMessagePolicy", "imagePullPolicy",
        "dnsPolicy", "schedulerName", "enableServiceLinks", "blockOwnerDeletion", "preemptionPolicy", "qosClass",
        "priority", "terminationGracePeriodSeconds", "namespace",
    ];

    private readonly Dictionary<string, (string Title, SortedDictionary<string, string> Fields)> _objects = new(StringComparer.Ordinal);

    /// <summary>Takes a snapshot of these objects.</summary>
    /// <param name="start">Times are written as seconds since this time.</param>
    /// <param name="names">The random names seen in this story. New ones are added, because events may name deleted objects.</param>
    public Snapshot(DateTimeOffset start, IEnumerable<KubeObject> objects, Dictionary<string, string> names)
    {
        KubeObject[] all = [.. objects];
        foreach ((string random, string instead) in all.SelectMany(RandomParts))
        {
            names[random] = instead;
        }

        KeyValuePair<string, string>[] longestFirst = [.. names.OrderByDescending(static n => n.Key.Length)];
        foreach (KubeObject o in all)
        {
            SortedDictionary<string, string> fields = new(StringComparer.Ordinal);
            AddFields(fields, o.Kind == "Event" ? EventOf(o) : o.ToNode(), "", text => Times(Replace(text, longestFirst), start));
            fields.Remove("metadata.name");
            fields.Remove("metadata.creationTimestamp");
            fields.Remove("spec.restartPolicy");
            fields.Remove("spec.request"); // the signature differs in every run
            fields.Remove("data.expiration");
            string ns = o.Namespace is "" or "default" ? "" : o.Namespace + "/";
            string name = o.Kind == "Event" ? o.Root.Get("involvedObject").Text("name") : o.Name;
            _objects[o.Uid] = ($"{o.Kind} {ns}{Times(Replace(name, longestFirst), start)}", fields);
        }
    }

    /// <summary>
    /// Returns the state without the parts that depend on its history: events, times, generations and condition messages.
    /// </summary>
    public string[] Essence() =>
    [
        .. _objects.Values.Where(static o => !o.Title.StartsWith("Event ", StringComparison.Ordinal))
            .Select(static o => (o.Title, Fields: o.Fields.Where(static f => !DependsOnWay().IsMatch(f.Key)).ToDictionary()))
            .Select(static o => $"{o.Title} {Text(new SortedDictionary<string, string>(o.Fields, StringComparer.Ordinal))}")
            .Order(StringComparer.Ordinal),
    ];

    /// <summary>Returns the objects added, removed and changed since an earlier snapshot. Equal lines are merged, with a count.</summary>
    public IEnumerable<string> Since(Snapshot earlier)
    {
        List<string> lines = [.. earlier._objects.Where(o => !_objects.ContainsKey(o.Key)).Select(static o => "- " + o.Value.Title)];
        foreach ((string uid, (string title, SortedDictionary<string, string> fields)) in _objects)
        {
            if (!earlier._objects.TryGetValue(uid, out (string Title, SortedDictionary<string, string> Fields) old))
            {
                lines.Add($"+ {title} {Text(fields)}");
            }
            else if (Changes(old.Fields, fields) is { Count: > 0 } changes)
            {
                lines.Add($"~ {title} {Text(changes)}");
            }
        }

        return lines.GroupBy(static l => l).OrderBy(static g => g.Key, StringComparer.Ordinal)
            .Select(static g => g.Count() == 1 ? g.Key : $"{g.Key} (x{g.Count()})");
    }

    private static SortedDictionary<string, string> Changes(SortedDictionary<string, string> old, SortedDictionary<string, string> now)
    {
        SortedDictionary<string, string> changes = new(StringComparer.Ordinal);
        foreach (string path in old.Keys.Union(now.Keys).Where(p => old.GetValueOrDefault(p) != now.GetValueOrDefault(p)))
        {
            changes[path] = now.GetValueOrDefault(path, "(gone)");
        }

        return changes;
    }

    private static string Text(SortedDictionary<string, string> fields) =>
        string.Join(' ', fields.Select(static f => $"{f.Key}={f.Value}"));

    private static void AddFields(SortedDictionary<string, string> fields, JsonNode? node, string path, Func<string, string> text)
    {
        switch (node)
        {
            case JsonObject o:
                foreach ((string name, JsonNode? value) in o.Where(static p => !Dropped.Contains(p.Key)))
                {
                    AddFields(fields, value, path.Length > 0 ? $"{path}.{text(name)}" : name, text);
                }

                break;
            case JsonArray list:
                for (int i = 0; i < list.Count; i++)
                {
                    string key = (list[i] as JsonObject)?["type"]?.ToString() ?? i.ToString(CultureInfo.InvariantCulture);
                    AddFields(fields, list[i], $"{path}[{key}]", text);
                }

                break;
            default:
                string json = node?.ToJsonString(Relaxed) ?? "null";
                json = json.Length > 600 ? json[..30] + "...\"" : json; // shortens certificates and tokens
                fields[path] = text(json.Contains(' ', StringComparison.Ordinal) ? json : json.Trim('"'));
                break;
        }
    }

    private static JsonObject EventOf(KubeObject e) => new()
    {
        ["type"] = e.Root.Text("type"), ["reason"] = e.Root.Text("reason"), ["message"] = e.Root.Text("message"),
        ["count"] = e.Root.Long("count"),
        ["by"] = e.Root.Get("source").Text("component"),
    };

    private static IEnumerable<(string, string)> RandomParts(KubeObject o)
    {
        yield return (o.Uid, $"<{o.Kind}>");
        string prefix = o.Metadata.Text("generateName");
        bool hasOrdinal = o.Labels.ContainsKey("apps.kubernetes.io/pod-index");
        if (prefix.Length > 0 && o.Name.StartsWith(prefix, StringComparison.Ordinal) && !hasOrdinal)
        {
            yield return (o.Name, prefix + "*");
        }
    }

    private static string Replace(string text, KeyValuePair<string, string>[] names)
    {
        StringBuilder replaced = new(text);
        foreach ((string random, string instead) in names)
        {
            replaced.Replace(random, instead);
        }

        return replaced.ToString();
    }

    private static string Times(string text, DateTimeOffset start) => Time().Replace(Minute().Replace(text, match =>
        $"-<minute {int.Parse(match.ValueSpan[1..], CultureInfo.InvariantCulture) - (start.ToUnixTimeSeconds() / 60)}>"), match =>
        (DateTimeOffset.Parse(match.Value, CultureInfo.InvariantCulture) - start).TotalSeconds.ToString("+0.###s;-0.###s;+0s",
            CultureInfo.InvariantCulture));

    /// <summary>Matches the suffix (scheduled minute) in the name of a CronJob's Job.</summary>
    [GeneratedRegex(@"-\d{8}\b")]
    private static partial Regex Minute();

    [GeneratedRegex(@"Time$|At$|podIP|config.seen|timeAdded$|Timestamp$|eneration$|^revision$|\.(reason|message)$|"
        + @"collisionCount$|annotations\.deployment")]
    private static partial Regex DependsOnWay();

    [GeneratedRegex(@"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z")]
    private static partial Regex Time();
}
