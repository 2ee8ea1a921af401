using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Control.Tests.Bench;
using Kapell.Differential.Api;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Server;

/// <summary>
/// Tests defaulting and validation of each field of each kind with typical mistakes. <c>Kapell.Differential</c> compares the same objects
/// with an upstream server; the approved files hold the responses that were compared.
/// </summary>
public sealed partial class FieldTests
{
    public static TheoryData<string> Kinds => [.. Samples.Read().Select(static o => $"{o["kind"]}").Distinct()];

    [Theory]
    [MemberData(nameof(Kinds))]
    public void Fields_are_accepted_defaulted_and_rejected_as_approved(string kind)
    {
        StringBuilder text = new();
        foreach (JsonObject valid in Samples.Read().Where(o => (string?)o["kind"] == kind))
        {
            using FakeCluster cluster = new();
            string version = (string)valid["apiVersion"]!;
            Schemas schemas = new(JsonNode.Parse(cluster.Ask("GET", Schemas.PathOf(version)).Text)!["components"]!["schemas"]!.AsObject());
            string path = FakeCluster.PathFor(valid);
            SortedDictionary<string, string> plain = Flat(cluster.Ask("POST", path + "?dryRun=All", valid.ToJsonString()).Taken().ToNode());
            text.Append(CultureInfo.InvariantCulture, $"# {kind}\n").AppendJoin("", plain.Select(static f => $"{f.Key}={f.Value}\n"));
            Mistake[] all = [.. new Mistakes(schemas).Of(valid, schemas.Of(version, kind))];
            string[] created = [.. all.Select(m => ResultOf(cluster.Ask("POST", path + "?dryRun=All", m.Json), plain, m.Path, m.Value))];
            string[] updated = Updates(cluster, path, valid, all, created, out string row);
            text.Append("columns: ").Append(row).Append('\n');
            foreach (IGrouping<string, int> field in Enumerable.Range(0, all.Length).GroupBy(i => all[i].Path))
            {
                text.Append("## ").Append(field.Key).Append('\n');
                foreach (IGrouping<string, int> same in field.GroupBy(i => created[i] + updated[i]))
                {
                    text.AppendJoin(' ', same.Select(i => all[i].Value)).Append(": ").Append(same.Key).Append('\n');
                }
            }
        }

        Approved.Check("Fields/" + kind, text.ToString());
    }

    /// <summary>Returns the response to an update with each mistake, where it differs from the response to a create.</summary>
    private static string[] Updates(FakeCluster cluster, string path, JsonObject valid, Mistake[] all, string[] created, out string row)
    {
        Answer first = cluster.Ask("POST", path, valid.ToJsonString());
        KubeObject there = first.Taken();
        row = "";
        if (there.ResourceVersion.Length == 0)
        {
            return [.. all.Select(static _ => "")]; // a review, which is not stored
        }

        string version = cluster.Ask("GET", $"{path}/{there.Name}", "").Taken().ResourceVersion; // the server may have written a status
        row = Random().Replace(cluster.Ask("GET", $"{path}/{there.Name}", "", "application/json",
            ("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io")).Taken().Root.Items("rows").First().Get("cells").GetRawText(), "*");
        SortedDictionary<string, string> plain = Flat(there.ToNode());
        return [.. all.Select((m, i) =>
        {
            if (created[i].StartsWith('4'))
            {
                return ""; // the create was already rejected
            }

            JsonObject changed = JsonNode.Parse(m.Json)!.AsObject();
            if (m.Path.StartsWith("metadata.name", StringComparison.Ordinal)
                || changed["metadata"] is not JsonObject { Count: > 0 } metadata)
            {
                return "";
            }

            metadata["resourceVersion"] ??= version;
            string result = ResultOf(cluster.Ask("PUT", $"{path}/{there.Name}?dryRun=All", changed.ToJsonString()), plain, m.Path, m.Value);
            return result == created[i] ? "" : "; update: " + result;
        })];
    }

    private static string ResultOf(Answer answer, SortedDictionary<string, string> plain, string path, string value)
    {
        if (answer.Code is not (200 or 201))
        {
            string message = Random().Replace(answer.Message, "*");
            int from = message.IndexOf("is invalid: ", StringComparison.Ordinal) is var at and >= 0 ? at + 12 : 0;
            string shown = value.Trim('"') is { Length: > 2 } v ? v : value;
            return $"{answer.Code} {message[from..].Replace(shown, "VALUE", StringComparison.Ordinal)}";
        }

        SortedDictionary<string, string> now = Flat(answer.Taken().ToNode());
        string[] changes = [.. plain.Keys.Union(now.Keys).Where(k => plain.GetValueOrDefault(k) != now.GetValueOrDefault(k))
            .Order(StringComparer.Ordinal).Select(k => now.GetValueOrDefault(k) is { } v
            ? v == value.Trim('"') && k == path ? "ok" : $"{k}={v}" : $"no {k}")];
        return changes.Length == 0 ? "no change" : string.Join(' ', changes);
    }

    private static SortedDictionary<string, string> Flat(JsonObject o)
    {
        (o["metadata"] as JsonObject)?.Remove("managedFields");
        (o["metadata"] as JsonObject)?.Remove("resourceVersion");
        SortedDictionary<string, string> fields = new(StringComparer.Ordinal);
        Add(o, "");
        return fields;

        void Add(JsonNode? node, string path)
        {
            if (node is JsonObject { Count: > 0 } inner)
            {
                foreach ((string name, JsonNode? value) in inner)
                {
                    Add(value, path.Length > 0 ? $"{path}.{name}" : name);
                }
            }
            else if (node is JsonArray { Count: > 0 } list)
            {
                for (int i = 0; i < list.Count; i++)
                {
                    Add(list[i], $"{path}[{i}]");
                }
            }
            else
            {
                string text = Random().Replace(node?.ToJsonString().Trim('"') ?? "null", "*");
                fields[path] = text.Length > 80 ? $"{text[..30]}... ({text.Length})" : text;
            }
        }
    }

    /// <summary>Matches UIDs, times, ages in days, signatures, and addresses and ports that the server allocates.</summary>
    [GeneratedRegex(@"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f-]{22}|20\d\d-\d\d-\d\dT[0-9:.]+Z|\b10\.0\.0\.\d+\b|\b3[0-2]\d\d\d\b|"
        + @"\ba{300}\b|LS0tLS1CRUdJTi[A-Za-z0-9+/=]+|(?<="")\d+d(?="")")]
    private static partial Regex Random();
}
