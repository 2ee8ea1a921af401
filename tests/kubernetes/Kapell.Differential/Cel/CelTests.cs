using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Differential.Api;
using Kapell.Differential.Harness;

namespace Kapell.Differential.Cel;

/// <summary>Compares generated CEL expressions: whether they compile, and their types, values and costs. A seed is one batch.</summary>
public sealed class CelTests(Servers servers) : IClassFixture<Servers>
{
    private const int BatchSize = 32;
    private const double DifferentShareMax = 0.005;

    // cel-go's lists extension is for new expressions from Kubernetes 1.35: k8s.io/apiserver/pkg/cel/environment/base.go
    private const string Newer = "undeclared reference to '(sort|sortBy|distinct|reverse|slice|lists|flatten)'";

    // 1.34 says "a qualified name": k8s.io/apimachinery/pkg/api/validate/content, IsLabelKey
    private const string NewerMessage = "a valid label key must";

    [Fact]
    public async Task Expressions_in_policies_agree()
    {
        await servers.StartAsync();
        await servers.EnsureAsync("/api/v1/namespaces", "cel");
        await servers.EnsureAsync("/api/v1/namespaces/cel/serviceaccounts", "default");
        await CompareAsync("policy", static (client, name, texts) => new PolicyProbe(client, name).RunAsync(texts));
    }

    [Fact]
    public Task Rules_in_definitions_agree() =>
        CompareAsync("rule", static (client, name, texts) => new RuleProbe(client, name).RunAsync(texts));

    [Fact]
    public Task Device_selectors_agree() => CompareAsync("device", static async (client, name, texts) =>
    {
        IEnumerable<JsonObject> selectors =
            texts.Select(static text => new JsonObject { ["cel"] = new JsonObject { ["expression"] = $"size([{text}]) > 0" } });
        Answer answer = await client.SendAsync("POST", "/apis/resource.k8s.io/v1/deviceclasses?dryRun=All", new JsonObject
        {
            ["metadata"] = new JsonObject { ["name"] = name },
            ["spec"] = new JsonObject { ["selectors"] = Outcomes.ArrayOf(selectors) },
        });
        Outcomes outcomes = new(texts.Length);
        for (int i = 0; i < texts.Length; i++)
        {
            if (Outcomes.CauseAt(answer, $"selectors[{i}].cel.expression") is { } error)
            {
                outcomes.Refuse(i, error);
            }
        }

        return outcomes;
    });

    private async Task CompareAsync(string group, Func<ApiClient, string, string[], Task<Outcomes>> probe)
    {
        await servers.StartAsync();
        string name = $"cel-{group}";
        int[] seeds = Seeds.Includes(name) ? [.. Seeds.Range(6)] : [];
        ConcurrentQueue<string> differences = [];
        int newer = 0, refused = 0;

        // Upstream takes a second or two to apply a policy or a definition.
        await Parallel.ForEachAsync(seeds, new ParallelOptions { MaxDegreeOfParallelism = 6 }, async (seed, _) =>
        {
            CelGrammar grammar = new(Seeds.RandomOf(name, seed), group);
            string[] texts = [.. Enumerable.Range(0, BatchSize).Select(_ => grammar.Next())];
            (Outcomes ours, Outcomes upstream) = await servers.BothAsync(client => probe(client, $"{name}-{seed}", texts));
            Interlocked.Add(ref refused, upstream.Facts.Count(static fact => fact == "refused"));
            foreach (int i in Enumerable.Range(0, BatchSize).Where(i => ours.Facts[i] != upstream.Facts[i]))
            {
                if (Regex.IsMatch(upstream.Errors[i] ?? "", Newer) || ours.Facts[i].Contains(NewerMessage, StringComparison.Ordinal))
                {
                    Interlocked.Increment(ref newer);
                    continue;
                }

                differences.Enqueue(
                    $"{texts[i]}\n  ours: {ours.Describe(i)}\n  upstream: {upstream.Describe(i)}\n  {Seeds.HowToRepeat(name, seed)}");
            }
        });

        int count = seeds.Length * BatchSize;
        string report = $"{name}: {differences.Count} of {count} differ; upstream refuses {refused}; {newer} are newer than 1.34\n"
            + string.Join('\n', differences);
        TestContext.Current.TestOutputHelper?.WriteLine(report);
        Assert.True(differences.Count <= count * DifferentShareMax, report);
    }
}
