using System.Text.Json.Nodes;

namespace Kapell.Fields;

/// <summary>Sends the same objects to Kapell's API server and upstream's, and compares the responses.</summary>
internal sealed class Comparison(Server ours, Server upstream, Known known, bool messages)
{
    private const int AtOnce = 6;
    private static readonly string[] Volatile = ["uid", "creationTimestamp", "managedFields", "resourceVersion"];
    private readonly Dictionary<string, int> _reasons = [];
    private readonly Dictionary<string, (string Text, int Count)> _found = [];

    public int Tried { get; private set; }

    public int Differences { get; private set; }

    /// <summary>The number of known differences found, by reason.</summary>
    public IReadOnlyDictionary<string, int> Reasons => _reasons;

    public async Task KindAsync(JsonObject valid)
    {
        string apiVersion = valid["apiVersion"]!.GetValue<string>();
        string kind = valid["kind"]!.GetValue<string>();
        string path = await PathOfAsync(apiVersion, kind);
        Schemas schemas = new((await upstream.GetAsync(Schemas.PathOf(apiVersion)))["components"]!["schemas"]!.AsObject());
        Mistake[] all = [new Mistake("", "(valid)", valid.ToJsonString()),
            .. new Mistakes(schemas).Of(valid, schemas.Of(apiVersion, kind))];
        foreach (Mistake[] batch in all.Chunk(AtOnce))
        {
            Task<string?>[] running = [.. batch.Select(m => TryAsync(path, m))];
            for (int i = 0; i < batch.Length; i++)
            {
                if (await running[i] is { } found)
                {
                    Note($"{kind} {batch[i].Path} {batch[i].Value}", found);
                }
            }
        }

        Tried += all.Length;
        foreach ((string text, int count) in _found.Values)
        {
            Console.WriteLine($"not ok {text}{(count > 1 ? $"\n    and so with {count - 1} other objects" : "")}");
        }

        _found.Clear();
    }

    /// <summary>Sends one invalid object to both servers.</summary>
    /// <returns>A description of the difference, or null if the responses agree.</returns>
    private async Task<string?> TryAsync(string path, Mistake mistake)
    {
        Task<(int, JsonObject)> first = ours.TryCreateAsync(path, mistake.Json);
        (int theirCode, JsonObject theirs) = await upstream.TryCreateAsync(path, mistake.Json);
        (int ourCode, JsonObject our) = await first;
        bool taken = ourCode is 200 or 201, takenThere = theirCode is 200 or 201;
        if (mistake.Path.Length == 0 && !takenThere)
        {
            return $"the sample itself is refused by upstream: {theirs["message"]}";
        }

        if (taken != takenThere)
        {
            return taken ? $"TAKEN, upstream refuses: {theirs["message"]}" : $"REFUSED, upstream takes it: {our["message"]}";
        }

        if (taken)
        {
            return Difference(Plain(our), Plain(theirs), "", mistake.Path.Length == 0) is { } difference
                ? "FILLED IN otherwise: " + difference : null;
        }

        string a = our["message"]?.GetValue<string>() ?? "", b = theirs["message"]?.GetValue<string>() ?? "";
        return messages && (a != b || ourCode != theirCode) ? $"SAID otherwise: {ourCode} {a}\n      upstream: {theirCode} {b}" : null;
    }

    private void Note(string what, string found)
    {
        if (known.ReasonFor($"{what}: {found}") is { } reason)
        {
            _reasons[reason] = _reasons.GetValueOrDefault(reason) + 1;
            return;
        }

        Differences++;
        // Report each difference once: one fault shows up with many values of a field, and a different default with every object.
        string key = found.StartsWith("FILLED", StringComparison.Ordinal) ? found.Split(" is ")[0]
            : $"{found.Split(' ')[0]} {what.Split(' ')[1]}";
        (string text, int count) = _found.GetValueOrDefault(key, ($"{what}\n    {found}", 0));
        _found[key] = (text, count + 1);
    }

    private async Task<string> PathOfAsync(string apiVersion, string kind)
    {
        string root = (apiVersion.Contains('/', StringComparison.Ordinal) ? "/apis/" : "/api/") + apiVersion;
        JsonArray resources = (await upstream.GetAsync(root))["resources"]!.AsArray();
        JsonNode found = resources.First(
            r => r!["kind"]!.GetValue<string>() == kind && !r["name"]!.GetValue<string>().Contains('/', StringComparison.Ordinal))!;
        return $"{root}/{(found["namespaced"]!.GetValue<bool>() ? "namespaces/default/" : "")}{found["name"]}";
    }

    private static JsonObject Plain(JsonObject o)
    {
        foreach (string field in Volatile)
        {
            (o["metadata"] as JsonObject)?.Remove(field);
        }

        (o["status"] as JsonObject)?.Remove("lastPhaseTransitionTime");
        return o;
    }

    /// <summary>Describes a difference between two documents, or returns null.</summary>
    /// <param name="exact">False if a zero value equals an absent field, because upstream omits most zero values.</param>
    private static string? Difference(JsonNode? our, JsonNode? theirs, string path, bool exact)
    {
        if (our is JsonObject a && theirs is JsonObject b)
        {
            return a.Select(static p => p.Key).Union(b.Select(static p => p.Key)).Select(name => a.ContainsKey(name) && b.ContainsKey(name)
                ? Difference(a[name], b[name], $"{path}.{name}", exact)
                : !exact && IsZero(a[name] ?? b[name]) ? null : $"{path}.{name} is {Text(a, name)}, upstream {Text(b, name)}")
                .FirstOrDefault(static d => d is not null);
        }

        if (our is JsonArray x && theirs is JsonArray y && x.Count == y.Count)
        {
            return x.Select((item, i) => Difference(item, y[i], $"{path}[{i}]", exact)).FirstOrDefault(static d => d is not null);
        }

        return JsonNode.DeepEquals(our, theirs) ? null
            : $"{path} is {our?.ToJsonString() ?? "null"}, upstream {theirs?.ToJsonString() ?? "null"}";
    }

    private static string Text(JsonObject o, string name) => o.ContainsKey(name) ? o[name]?.ToJsonString() ?? "null" : "absent";

    private static bool IsZero(JsonNode? value) => value?.ToJsonString() is null or "\"\"" or "0" or "false" or "{}" or "[]";
}
