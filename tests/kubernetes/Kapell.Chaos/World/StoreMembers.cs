using System.Net.Http.Json;
using System.Text;
using System.Text.Json.Nodes;

namespace Kapell.Chaos.World;

/// <summary>Reads etcd directly, through the JSON gateway of its members.</summary>
internal sealed class StoreMembers(IReadOnlyList<string> members) : IDisposable
{
    private const string Prefix = "/registry/";

    // Transient keys: events and the leases that components and nodes renew.
    private static readonly string[] Passing = ["events/", "leases/", "masterleases/"];
    private readonly HttpClient _http = new();

    /// <summary>Lists the keys of all objects except the transient ones.</summary>
    public async Task<IReadOnlyList<string>> KeysAsync()
    {
        JsonNode answer = await AskAsync(members[0], "kv/range",
            new JsonObject { ["key"] = Base64(Prefix), ["range_end"] = Base64("/registry0"), ["keys_only"] = true });
        IEnumerable<string> keys =
            answer["kvs"]?.AsArray()
                .Select(static k => Encoding.UTF8.GetString(Convert.FromBase64String((string)k!["key"]!))[Prefix.Length..]) ?? [];
        return [.. keys.Where(static k => !Passing.Any(p => k.StartsWith(p, StringComparison.Ordinal)))];
    }

    /// <summary>Compares the members' key-value hashes at one revision.</summary>
    public async Task<IReadOnlyList<string>> DifferencesAsync()
    {
        JsonNode range = await AskAsync(members[0], "kv/range", new JsonObject { ["key"] = Base64(Prefix) });
        string revision = (string)range["header"]!["revision"]!;
        string[] hashes = await Task.WhenAll(
            members.Select(async m =>
                (await AskAsync(m, "maintenance/hash", new JsonObject { ["revision"] = revision }))["hash"]!.ToString()));
        return hashes.Distinct().Count() == 1 ? [] : [$"at revision {revision} the members hash to {string.Join(", ", hashes)}"];
    }

    public void Dispose() => _http.Dispose();

    private static string Base64(string text) => Convert.ToBase64String(Encoding.UTF8.GetBytes(text));

    private async Task<JsonNode> AskAsync(string member, string call, JsonObject body)
    {
        using HttpResponseMessage answer = await _http.PostAsJsonAsync($"{member}/v3/{call}", body);
        answer.EnsureSuccessStatusCode();
        return (await answer.Content.ReadFromJsonAsync<JsonNode>())!; // the gateway always returns an object
    }
}
