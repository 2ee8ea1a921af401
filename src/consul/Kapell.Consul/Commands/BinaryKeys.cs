using System.Text.Json.Nodes;
using Kapell.Consul.Remote;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary>
/// Recovers the names of keys that are not UTF-8, for <c>migrate</c>. Consul lists each invalid byte as U+FFFD, so the bytes are found by
/// asking for prefixes. Kapell keeps such a byte as its escape, so the URL that found the key in Consul finds the copy.
/// </summary>
internal static class BinaryKeys
{
    private const char Replacement = '\uFFFD';
    private const int ReadsAtOnce = 16;
    private static readonly string[] Escapes = [.. Enumerable.Range(0x80, 0x80).Select(static b => $"%{b:X2}"), "%EF%BF%BD"];

    /// <param name="unreachable">Gets each listed name that no URL leads to. Its keys keep that name.</param>
    public static async Task<JsonNode[]> RestoreAsync(AgentClient agent, JsonNode[] listed, Action<string> unreachable)
    {
        ILookup<bool, JsonNode> byDamage = listed.ToLookup(static key => key.TextAt("Key").Contains(Replacement));
        List<JsonNode> keys = [.. byDamage[false]];
        foreach (IGrouping<string, JsonNode> alike in byDamage[true].GroupBy(static key => key.TextAt("Key")))
        {
            List<JsonNode> found = await FindAsync(agent, alike.Key);
            bool isWhole = found.Count >= alike.Count();
            keys.AddRange(isWhole ? found : alike);
            if (!isWhole)
            {
                unreachable(alike.Key);
            }
        }

        return [.. keys];
    }

    private static async Task<List<JsonNode>> FindAsync(AgentClient agent, string listedName)
    {
        string[] pieces = Array.ConvertAll(listedName.Split(Replacement), AgentClient.Escape);
        List<string> paths = [pieces[0]];
        foreach (string piece in pieces[1..])
        {
            string[] candidates = [.. paths.SelectMany(path => Escapes.Select(escape => path + escape + piece))];
            paths.Clear();
            foreach (string[] batch in candidates.Chunk(ReadsAtOnce))
            {
                JsonNode?[] below = await Task.WhenAll(batch.Select(prefix => ReadAsync(agent, prefix + "?keys")));
                paths.AddRange(batch.Where((_, i) => below[i].Strings().Contains(listedName)));
            }
        }

        List<JsonNode> found = [];
        foreach (string path in paths)
        {
            if ((await ReadAsync(agent, path)).Elements() is [JsonNode key])
            {
                key["Key"] = Uri.UnescapeDataString(path);
                found.Add(key);
            }
        }

        return found;
    }

    private static async Task<JsonNode?> ReadAsync(AgentClient agent, string target)
    {
        try
        {
            return await agent.GetAsync("kv/" + target);
        }
        catch (ConsulException e) when (e.Status is 301 or 400)
        {
            return null; // The path has a dot segment or an unprintable character.
        }
    }
}
