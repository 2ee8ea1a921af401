using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Consul.Tests;

/// <summary>Seeded sequences of calls.</summary>
public sealed partial class RandomCallTests
{
    private static readonly string[] Names = ["a", "a/b", "a/c", "ab", "b"];

    public static TheoryData<ulong> Seeds => [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];

    [Theory]
    [MemberData(nameof(Seeds))]
    public async Task Keys_transactions_and_sessions_behave_as_in_Consul(ulong seed)
    {
        string consul = TestAgent.Peer;
        await using TestAgent ours = await TestAgent.DevAsync(), theirs = await TestAgent.DevAsync(program: consul);
        await theirs.UntilAsync("health/service/consul", static a => a.Text.Contains("serfHealth", StringComparison.Ordinal));
        Assert.Equal(await PlayAsync(theirs, seed), await PlayAsync(ours, seed));
    }

    /// <summary>Answers are cached by their index, and blocking queries wait for it.</summary>
    [Fact]
    public async Task An_answer_never_changes_without_its_index_and_a_key_does_not_move_other_indexes()
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        string[] reads = ["kv/a?", "kv/a?recurse", "kv/?keys", "session/list?", "catalog/nodes?", "catalog/services?",
            "catalog/services?node-meta=m:1",
            "catalog/service/s0?", "catalog/node/x0?", "health/service/s0?", "health/checks/s1?", "health/node/x1?",
            "health/state/critical?node-meta=m:1"];
        Prng random = new(1);
        Answer[] before = await Task.WhenAll(reads.Select(read => agent.GetAsync(read)));
        for (int step = 0; step < 400; step++)
        {
            int N() => random.NextInt(0, 2);
            string node = $"\"Node\":\"x{N()}\"", key = Names[random.NextInt(0, Names.Length)];
            (string method, string path, string body) = random.NextInt(0, 8) switch
            {
                0 => ("PUT", "kv/" + key, $"{N()}"),
                1 => ("DELETE", $"kv/{key}{(N() == 0 ? "?recurse" : "")}", ""),
                2 or 3 => ("PUT", "catalog/register",
                    $$$"""{{{{node}}},"Address":"a{{{N()}}}","NodeMeta":{"m":"{{{N()}}}"},"Service":{"ID":"i{{{N()}}}","Service":"s{{{N()}}}","Tags":["t{{{N()}}}"]}}"""),
                4 or 5 => ("PUT", "catalog/register",
                    $$$"""{{{{node}}},"SkipNodeUpdate":true,"Check":{"Name":"c{{{N()}}}","Status":"{{{(N() == 0 ? "passing" : "critical")}}}","ServiceID":"{{{(N() == 0 ? "" : "i" + N())}}}"}}"""),
                6 => ("PUT", "catalog/deregister",
                    $"{{{node}{new[] { "", ",\"ServiceID\":\"i0\"", ",\"CheckID\":\"c0\"" }[random.NextInt(0, 3)]}}}"),
                _ => ("PUT", "session/create", $$"""{{{node}},"Checks":["c{{N()}}"]}"""),
            };
            await agent.SendAsync(method, path, body);

            // A new parameter keeps the cache out of the comparison.
            Answer[] after = await Task.WhenAll(reads.Select(read => agent.GetAsync($"{read}&step={step}")));
            foreach ((string read, Answer old, Answer now) in reads.Zip(before, after))
            {
                bool isUnrelated = path.StartsWith("kv/", StringComparison.Ordinal) != read.StartsWith("kv/", StringComparison.Ordinal);
                Assert.True(now.Text != old.Text ? now.Index > old.Index : isUnrelated ? now.Index == old.Index : now.Index >= old.Index,
                    $"{read} after {method} {path} {body}: {old.Index} {old.Text}, then {now.Index} {now.Text}");
            }

            before = after;
        }
    }

    // Indexes and sessions are numbered in the order of their first appearance.
    private static async Task<List<string>> PlayAsync(TestAgent agent, ulong seed)
    {
        Prng random = new(seed);
        List<string> sessions = [], indexes = ["0"], transcript = [];
        string Numbered(string index) => "#" + (indexes.Contains(index) ? indexes : indexes = [.. indexes, index]).IndexOf(index);
        T Any<T>(params T[] choices) => choices[random.NextInt(0, choices.Length)];
        for (int step = 0; step < 500; step++)
        {
            string Session() => sessions[^random.NextInt(1, Math.Min(sessions.Count, 3) + 1)];
            string Index() => Any("0", indexes[^1], indexes[^Math.Min(2, indexes.Count)]);
            string Operation() => $$$"""{"KV":{"Verb":"{{{Any("set", "cas", "lock", "unlock", "get", "get-tree", "check-index", "check-session", "check-not-exists", "delete", "delete-cas", "delete-tree")}}}","Key":"{{{Any(Names)}}}","Value":"{{{Any("", "eA==")}}}","Index":{{{Index()}}},"Session":"{{{Session()}}}"}}""";
            (string method, string path, string body) = (sessions.Count == 0 ? 0 : random.NextInt(0, 16)) switch
            {
                0 => ("PUT", "session/create",
                    $$"""{"LockDelay":"{{Any("0s", "0s", "0s", "0s", "0s", "60s")}}","Behavior":"{{Any("release", "delete")}}"}"""),
                1 => ("PUT", $"session/{Any("destroy", "renew")}/{Session()}", ""),
                < 8 => ("PUT", $"kv/{Any(Names)}?flags={Any(0, 1)}&"
                    + Any("", "cas=" + Index(), "acquire=" + Session(), "release=" + Session()), Any("", "x")),
                8 => ("DELETE", $"kv/{Any(Names)}?{Any("", "recurse", "cas=" + Index())}", ""),
                < 12 => ("PUT", "txn", $"[{string.Join(',', Enumerable.Range(0, Any(1, 1, 2, 3)).Select(_ => Operation()))}]"),
                _ => ("GET", $"kv/{Any(Names)}?{Any("", "", "recurse", "keys", "keys&separator=/")}", ""),
            };
            Answer answer = await agent.SendAsync(method, path, method == "GET" ? null : body);
            sessions.AddRange(path == "session/create" ? [(string)answer.Json["ID"]!] : []);

            // For a write that changes nothing, Consul 1.7.3's transaction reports an index that it has not stored. So the keys are read.
            string shown = path == "txn" ? AnswerTests.Show(answer) + AnswerTests.Show(await agent.GetAsync("kv/?recurse"), Numbered)
                : AnswerTests.Show(answer, Numbered);
            string line = Stated().Replace($"{method} {path} {body} -> {shown}", "index");
            transcript.Add(sessions.Index().Aggregate(line,
                static (text, s) => text.Replace(s.Item, $"S{s.Index}", StringComparison.Ordinal)));
        }

        return transcript;
    }

    [GeneratedRegex(@"cas=\d+|""Index"":\d+|index \d+ != \d+")]
    private static partial Regex Stated();
}
