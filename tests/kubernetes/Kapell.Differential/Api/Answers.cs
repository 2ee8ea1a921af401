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

    /// <summary>Lists the differences in acceptance, in the returned object, and in the owners of its fields.</summary>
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
            .. OnlyIn(ourOwners, upstreamOwners, "ours"),
            .. OnlyIn(upstreamOwners, ourOwners, "upstream"),
        ];
    }

    /// <summary>Returns the body without what a server allocates, draws at random or reads from its clock.</summary>
    private static JsonObject Normalize(Answer answer, bool ignoresStatus)
    {
        if (answer.Body.Text("kind").EndsWith("List", StringComparison.Ordinal))
        {
            JsonArray names = [.. answer.Body.Items("items").Select(static item => item.Object("metadata").Text("name"))];
            return new JsonObject { ["items"] = names };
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
        + """|eyJ[\w-]+\.[\w.-]+|10\.96\.\d+\.\d+|(?<=odePort":)3\d{4}\b""")]
    private static partial Regex Chance();

    [GeneratedRegex("[b-z2-9]{5}$")]
    private static partial Regex GeneratedSuffix();
}
