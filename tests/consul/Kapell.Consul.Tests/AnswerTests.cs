using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Transport.Names;

namespace Kapell.Consul.Tests;

/// <summary>Plays the calls in the folder Answers to our agent, and to Consul's. README.md has the files' form.</summary>
public sealed partial class AnswerTests
{
    public static TheoryData<string> Files => [.. Directory.GetFiles(Folder()).Select(Path.GetFileNameWithoutExtension).OfType<string>()];

    [Theory]
    [MemberData(nameof(Files))]
    public Task Our_agent_gives_the_answers(string name) => CheckAsync(name, null);

    [Theory]
    [MemberData(nameof(Files))]
    public Task Consul_gives_the_same_answers(string name) => CheckAsync(name, TestAgent.Peer);

    /// <summary>Returns status, headers and body, with sorted fields and without indexes, times and hashes.</summary>
    internal static string Show(Answer answer, Func<string, string>? index = null)
    {
        JsonNode? Plain(string name, JsonNode? node) => node switch
        {
            JsonObject fields => new JsonObject(fields.Where(static f => f.Key is not ("Hash" or "consul-network-segment"))
                .OrderBy(static f => f.Key, StringComparer.Ordinal)
                .Select(f => KeyValuePair.Create(f.Key, Plain(f.Key, f.Value)))) is var plain
                && plain.Count == 0 && name.EndsWith("Meta", StringComparison.Ordinal) ? null : plain,
            JsonArray items => new JsonArray([.. items.Select(item => Plain(name, item))]),
            _ when name is "CreateIndex" or "ModifyIndex" && index is not null => index($"{node}"),
            _ => name is "CreateIndex" or "ModifyIndex" or "CreateTime" or "ExpirationTime" or "ContentHash" or "LTime"
                or "CreatedAt" or "UpdatedAt" or "CustomizationHash" ? "*"
                : node?.DeepClone(),
        };
        string type = answer.Headers.GetValueOrDefault("Content-Type", "");
        IEnumerable<string> headers = answer.Status >= 400 && answer.Status is not (404 or 405 or 409) ? [] : answer.Headers.Keys
            .Select(static h => h.ToLowerInvariant()).Order(StringComparer.Ordinal)
            .Where(static h => h is "allow" or "location"
                || (h.StartsWith("x-consul-", StringComparison.Ordinal) && h != "x-consul-reason"))
            .Select(h => h.Replace("x-consul-", "", StringComparison.Ordinal) + (h.EndsWith("index", StringComparison.Ordinal)
                || h.EndsWith("hash", StringComparison.Ordinal) ? "" : "=" + answer.Headers[h].Replace(" ", "", StringComparison.Ordinal)));
        string body = answer.Status == 301 ? "" : type != "application/json" ? answer.Text
            : "json " + System.Text.Encoding.UTF8.GetString(Text.Json.Bytes(Plain("", answer.Json)));
        return $"{answer.Status} [{string.Join(' ', headers)}] {body}".TrimEnd();
    }

    private static string Folder([CallerFilePath] string path = "") => Path.Combine(Path.GetDirectoryName(path)!, "Answers");

    private static async Task CheckAsync(string name, string? program)
    {
        string file = Path.Combine(Folder(), name + ".txt");
        string[] expected = File.ReadAllLines(file);
        await using TestAgent agent =
            await TestAgent.DevAsync(string.Join('\n', expected.Where(static l => l.StartsWith('=')).Select(static l => l[1..])), program);
        await agent.UntilAsync("health/service/consul", static a => a.Text.Contains("serfHealth", StringComparison.Ordinal), "root");
        Dictionary<string, string> ids = [];
        List<string> actual = [];
        foreach ((int at, string line) in expected.Index().Where(static l => !l.Item.StartsWith(' ')))
        {
            actual.Add(line);
            if (line.Length > 0 && line[0] is not ('#' or '='))
            {
                string shown = "  " + await PlayAsync(agent, line.TrimStart('!'), ids);
                actual.Add(program is not null && line[0] == '!' ? expected[at + 1] : shown);
            }
        }

        if (program is null && Environment.GetEnvironmentVariable("KAPELL_APPROVE") == "1")
        {
            File.WriteAllLines(file, expected = [.. actual]);
        }

        string[] differences = [.. actual.Index().Where(l => l.Item != expected.ElementAtOrDefault(l.Index))
            .Select(l => Describe(actual[Math.Max(0, l.Index - 1)], expected.ElementAtOrDefault(l.Index) ?? "", l.Item))];
        Assert.True(differences.Length == 0, string.Join('\n', differences));
    }

    /// <summary>Shows both answers from shortly before their first difference, because the summary of a run cuts long lines.</summary>
    private static string Describe(string call, string expected, string actual)
    {
        int from = Math.Max(0, expected.AsSpan().CommonPrefixLength(actual) - 80);
        return $"{call}\n  file {expected[from..]}\n  now  {actual[from..]}";
    }

    private static async Task<string> PlayAsync(TestAgent agent, string line, Dictionary<string, string> ids)
    {
        line = Named().Replace(line, m => ids.First(id => id.Value == m.Value).Key);
        line = Repeated().Replace(line, static m => string.Concat(Enumerable.Repeat(m.Groups[2].Value, int.Parse(m.Groups[1].Value))));
        string token = line[0] == '@' ? line[1..line.IndexOf(' ', StringComparison.Ordinal)] : "";
        string[] words = line[(token.Length > 0 ? token.Length + 2 : 0)..].Split(' ', 3);
        string shown = words[0] switch
        {
            "DIG" => await agent.DigAsync(words[2], Enum.Parse<DnsType>(words[1], ignoreCase: true)),
            "UNTIL" => $"{(await agent.UntilAsync(words[1], a => Show(a).Contains(words[2], StringComparison.Ordinal), token)).Status}",
            _ => Show(await agent.SendAsync(words[0], words[1], words.ElementAtOrDefault(2), token)),
        };
        return Uuid().Replace(shown,
            m => m.Value.Distinct().Count() <= 3 ? m.Value : ids.GetValueOrDefault(m.Value) ?? (ids[m.Value] = $"${ids.Count + 1}"));
    }

    [GeneratedRegex("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")]
    private static partial Regex Uuid();

    [GeneratedRegex(@"\$\d+")]
    private static partial Regex Named();

    [GeneratedRegex(@"<(\d+)\*(.+?)>")]
    private static partial Regex Repeated();
}
