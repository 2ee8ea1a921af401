using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.TestKit;

namespace Kapell.Differential.Cel;

/// <summary>Finds the estimated cost and the value of expressions in the rules of a CRD, whose schema is in Data/cel/thing.json.</summary>
internal sealed class RuleProbe(ApiClient client, string name)
{
    private const string Definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    private readonly JsonNode _thing =
        JsonNode.Parse(File.ReadAllText(Path.Combine(AppContext.BaseDirectory, "Data", "cel", "thing.json")))!;
    private readonly string _group = $"{name}.example.org";

    public async Task<Outcomes> RunAsync(string[] texts)
    {
        // The padding alone uses up the budget, so the refusal's factor 1.000123 shows a further cost of 123.
        Outcomes outcomes = new(texts.Length);
        Answer estimated = await client.SendAsync("POST", Definitions + "?dryRun=All",
            Definition(texts.Select(static text =>
                new JsonObject { ["rule"] = $"size([{text}]) > 0 && self.padding.contains(self.padding)" })));
        List<int> cheap = [];
        for (int i = 0; i < texts.Length; i++)
        {
            string cause = Outcomes.CauseAt(estimated, $"validations[{i}].rule")!;
            outcomes.Facts[i] = Regex.Match(cause, "factor of .*?x").Value;
            if (outcomes.Facts[i].Length == 0)
            {
                outcomes.Refuse(i, cause);
            }
            else if (cause.Contains("factor of 1.", StringComparison.Ordinal))
            {
                cheap.Add(i);
            }
        }

        string[] messages = await MessagesAsync(cheap.Select(i => new JsonObject
        {
            ["rule"] = "self.count == oldSelf.count",
            ["message"] = $"#{i}# error",
            ["messageExpression"] = $"'#{i}# <%s>'.format([dyn([{texts[i]}][0])])",
        }));
        foreach (int i in cheap)
        {
            outcomes.Facts[i] += Assert.Single(messages, message => message.Contains($"#{i}#", StringComparison.Ordinal))
                .Split($"#{i}#")[1];
        }

        return outcomes;
    }

    /// <summary>Installs transition rules, and returns their messages about an update.</summary>
    private async Task<string[]> MessagesAsync(IEnumerable<JsonObject> rules)
    {
        string things = $"/apis/{_group}/v1/things";
        (await client.SendAsync("POST", Definitions, Definition(rules))).Expect();
        JsonObject thing = new()
        {
            ["apiVersion"] = $"{_group}/v1",
            ["kind"] = "Thing",
            ["metadata"] = new JsonObject { ["name"] = "a" },
            ["spec"] = new JsonObject { ["a"] = _thing["before"]!.DeepClone() },
        };
        JsonObject stored = (await Wait.ForAsync(() => client.SendAsync("POST", things, thing), IsServed)).Expect();
        stored["spec"]!["a"] = _thing["after"]!.DeepClone();
        Answer refusal = await Wait.ForAsync(() => client.SendAsync("PUT", things + "/a", stored), IsServed);
        (await client.SendAsync("DELETE", $"{Definitions}/things.{_group}")).Expect();
        return [.. refusal.Body.Object("details").Items("causes").Select(static cause => cause.Text("message"))];
    }

    // Upstream can answer 503 while it replaces the storage of a new definition.
    private static bool IsServed(Answer answer) => answer.Code is not (404 or 503);

    private JsonObject Definition(IEnumerable<JsonObject> rules)
    {
        JsonObject spec = JsonNode.Parse("""
            {"scope": "Cluster", "names": {"plural": "things", "kind": "Thing"},
             "versions": [{"name": "v1", "served": true, "storage": true,
             "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": {"type": "object", "maxProperties": 10}}}}}]}
            """)!.AsObject();
        JsonNode schema = _thing["schema"]!.DeepClone();
        schema["x-kubernetes-validations"] = Outcomes.ArrayOf(rules);
        spec["group"] = _group;
        spec["versions"]![0]!["schema"]!["openAPIV3Schema"]!["properties"]!["spec"]!["additionalProperties"] = schema;
        return new JsonObject { ["metadata"] = new JsonObject { ["name"] = $"things.{_group}" }, ["spec"] = spec };
    }
}
