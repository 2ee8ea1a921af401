using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Differential.Harness;
using Kapell.Machinery;

namespace Kapell.Differential.Api;

/// <summary>Compares two servers' answers to one request.</summary>
internal static partial class Answers
{
    /// <summary>The end of a difference in the owner of a zero or absent value.</summary>
    public const string OfZero = " (a zero)";

    /// <summary>Lists the differences in acceptance, the returned object and its form, the owners of its fields, and warnings.</summary>
    public static IReadOnlyList<string> Differences(Answer ours, Answer upstream, bool ignoresStatus = false)
    {
        if (ours.IsSuccess != upstream.IsSuccess || (ours.Code >= 500 && upstream.Code < 500))
        {
            return [$"{(ours.IsSuccess ? "accepted" : "refused")} ours: {ours} upstream: {upstream}"];
        }

        if (!ours.IsSuccess)
        {
            return [];
        }

        JsonObject left = Normalize(ours, ignoresStatus);
        JsonObject right = Normalize(upstream, ignoresStatus);
        Dictionary<string, bool> ourOwners = TakeOwners(left);
        Dictionary<string, bool> upstreamOwners = TakeOwners(right);
        return
        [
            .. JsonDifference.Between(ours.Code, upstream.Code, "code").Select(static difference => $"{difference}"),
            .. JsonDifference.Between(left, right).Where(static d => !IsZero(d.Ours) || !IsZero(d.Upstream))
                .Select(static d => $"object {d}"),
            .. Forms(left, right, ""),
            .. ours.Warnings.Except(upstream.Warnings).Select(static warning => $"warning only ours: {warning}"),
            .. upstream.Warnings.Except(ours.Warnings).Select(static warning => $"warning only upstream: {warning}"),
            .. OnlyIn(ourOwners, upstreamOwners, "ours"),
            .. OnlyIn(upstreamOwners, ourOwners, "upstream"),
        ];
    }

    /// <summary>False for a difference in form, warnings or cells, after which the servers still hold the same object.</summary>
    public static bool IsOfContent(string difference) => !Regex.IsMatch(difference, @"^(form|warning|object \.cells)");

    /// <summary>Lists the places at which the two have different spellings of nothing: an absent field, null, or a zero.</summary>
    private static IEnumerable<string> Forms(JsonNode? ours, JsonNode? upstream, string path)
    {
        static string Show(JsonObject owner, string name) => owner.ContainsKey(name) ? JsonDifference.Show(owner[name]) : "absent";
        IEnumerable<string> OfField(JsonObject left, JsonObject right, string name)
        {
            bool areZeros = (left[name], right[name]) is not (JsonObject, JsonObject) && IsZero(left[name]) && IsZero(right[name]);
            return areZeros && Show(left, name) != Show(right, name)
                ? [$"form {path}.{name} ours: {Show(left, name)} upstream: {Show(right, name)}"]
                : Forms(left[name], right[name], $"{path}.{name}");
        }

        return (ours, upstream) switch
        {
            (JsonObject left, JsonObject right) =>
                left.Concat(right).Select(static field => field.Key).Distinct().SelectMany(name => OfField(left, right, name)),
            (JsonArray left, JsonArray right) when left.Count == right.Count =>
                left.SelectMany((item, i) => Forms(item, right[i], $"{path}[{i}]")),
            _ => [],
        };
    }

    /// <summary>Returns a table's cells by their column's number and name, without ages.</summary>
    private static JsonObject Cells(JsonObject table)
    {
        JsonObject cells = [];
        foreach ((int index, JsonObject column) in table.Items("columnDefinitions").Index())
        {
            string texts = string.Join(' ', table.Items("rows").Select(row => row.Array("cells")?.ElementAtOrDefault(index)?.ToString()));
            cells[$"{index} {column["name"]}"] = Age().Replace(Chance().Replace(texts, "1"), "age");
        }

        return new JsonObject { ["cells"] = cells };
    }

    /// <summary>Returns the body without what a server allocates, draws at random or reads from its clock.</summary>
    private static JsonObject Normalize(Answer answer, bool ignoresStatus)
    {
        if (answer.Body.Text("kind").EndsWith("List", StringComparison.Ordinal))
        {
            JsonArray names = [.. answer.Body.Items("items").Select(static item => item.Object("metadata").Text("name"))];
            return new JsonObject { ["items"] = names };
        }

        if (answer.Body.Text("kind") == "Table")
        {
            return Cells(answer.Body);
        }

        string text = answer.Text;
        string name = answer.Body.Object("metadata").Text("name");
        if (answer.Body.Object("metadata").Has("generateName") && GeneratedSuffix().IsMatch(name))
        {
            text = text.Replace(name, "generated", StringComparison.Ordinal);
        }

        JsonObject body = JsonNode.Parse(Chance().Replace(text, "1"))!.AsObject();
        body.Object("metadata")?.Remove("resourceVersion");
        if (body.Text("apiVersion").StartsWith("auth", StringComparison.Ordinal))
        {
            // Of a review or a token request, only the outcome counts. Upstream lists rules in a random order.
            JsonObject status = body.ObjectOrNew("status");
            return new JsonObject
            {
                ["granted"] = status.Bool("allowed") || status.Bool("authenticated") || status.Has("token"),
                ["user"] = status.Object("userInfo").Text("username"),
                ["seconds"] = body.Object("spec").Long("expirationSeconds"),
            };
        }

        if (ignoresStatus)
        {
            body.Remove("status");
            body.Object("metadata").Array("managedFields")?.RemoveAll(static entry => entry.Text("subresource") == "status");
        }

        return body;
    }

    private static bool IsZero(JsonNode? value) => JsonDifference.IsZero(value) || value.AsText() == "0"; // also a quantity

    private static IEnumerable<string> OnlyIn(Dictionary<string, bool> owners, Dictionary<string, bool> others, string side) =>
        owners.Where(owner => !others.ContainsKey(owner.Key))
            .Select(owner => $"owner only {side}: {owner.Key}{(owner.Value ? OfZero : "")}");

    /// <summary>Removes the managedFields, and returns each manager's paths, with true where the value is zero.</summary>
    private static Dictionary<string, bool> TakeOwners(JsonObject body)
    {
        Dictionary<string, bool> owners = [];
        void Add(JsonObject fields, JsonNode? value, string path)
        {
            if (fields.Count == 0 || fields.ContainsKey("."))
            {
                owners[path] = IsZero(value);
            }

            foreach ((string element, JsonNode? inner) in fields.Where(static field => field.Key != "."))
            {
                Add(inner!.AsObject(), ValueAt(value, element), $"{path}.{element[2..]}");
            }
        }

        foreach (JsonObject entry in body.Object("metadata").Items("managedFields"))
        {
            Add(entry.Object("fieldsV1")!, body, $"{entry["manager"]}/{entry["operation"]}/{entry["subresource"]} ");
        }

        body.Object("metadata")?.Remove("managedFields");
        return owners;
    }

    private static JsonNode? ValueAt(JsonNode? parent, string element) => element[0] switch
    {
        'f' => (parent as JsonObject)?[element[2..]],
        'k' => (parent as JsonArray)?.FirstOrDefault(item =>
            JsonNode.Parse(element[2..])!.AsObject().All(key => JsonNode.DeepEquals(key.Value, item?[key.Key]))),
        _ => JsonNode.Parse(element[2..]),
    };

    // UIDs, times after those of the samples, token volumes, tokens, cluster IPs and node ports.
    [GeneratedRegex("""[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|2(?!020)\d{3}-\d\d-\d\dT[\d:.]+Z|(?<=kube-api-access-)\w{5}"""
        + """|eyJ[\w-]+\.[\w.-]+|10\.96\.\d+\.\d+|(?<=odePort":)3\d{4}\b|(?<=:)3\d{4}(?=/)""")]
    private static partial Regex Chance();

    [GeneratedRegex(@"\b(\d+[smhdy])+\b")]
    private static partial Regex Age();

    [GeneratedRegex("[b-z2-9]{5}$")]
    private static partial Regex GeneratedSuffix();
}
