using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.TestKit;

namespace Kapell.Differential.Cel;

/// <summary>
/// Finds the type, value and actual cost of expressions. They become a policy's variables, and the policy denies a pod with the value of
/// the variable that the pod is named after.
/// </summary>
internal sealed class PolicyProbe(ApiClient client, string name)
{
    private const string Policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
    private const string Bindings = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";
    private const string Chosen = "dyn(variables)[object.metadata.name]";

    // The padding costs 999 * 999, and 1 for every ten characters of the annotation "fine". The limit is a million.
    private const int CoarseLength = 9990;
    private const int HeadroomMax = 2048;

    private const string Padding = "object.metadata.annotations.coarse.contains(object.metadata.annotations.coarse)"
        + " && object.metadata.annotations.fine.startsWith('')";

    public async Task<Outcomes> RunAsync(string[] texts)
    {
        Outcomes outcomes = new(texts.Length);
        Answer compiled = await client.SendAsync("POST", Policies + "?dryRun=All",
            Policy(texts.Select(static (text, i) => ($"v{i}", text)),
                texts.Select(static text => new JsonObject { ["expression"] = text })));
        List<int> valid = [];
        for (int i = 0; i < texts.Length; i++)
        {
            if (Outcomes.CauseAt(compiled, $"variables[{i + 3}].expression") is { } error)
            {
                outcomes.Refuse(i, error);
                continue;
            }

            valid.Add(i);
            string type = Outcomes.CauseAt(compiled, $"validations[{i}].expression")?.Split("but got ")[^1] ?? "bool";
            outcomes.Facts[i] = type.Replace("google.protobuf.", "", StringComparison.Ordinal).ToLowerInvariant();
        }

        await InstallAsync(valid.Select(i => ($"v{i}", texts[i]))
            .Concat(valid.Where(IsMeasured).Select(i => ($"c{i}", $"size([{texts[i]}]) > 0 && {Padding}"))));
        foreach (int i in valid)
        {
            string value = await ValueAsync($"v{i}");
            outcomes.Errors[i] = IsError(value) ? value : null;
            outcomes.Facts[i] += IsError(value) ? " error" : $" {value}";
            outcomes.Facts[i] += IsError(value) || !IsMeasured(i) ? "" : $" headroom {await HeadroomAsync($"c{i}")}";
        }

        (await client.SendAsync("DELETE", $"{Bindings}/{name}")).Expect();
        (await client.SendAsync("DELETE", $"{Policies}/{name}")).Expect();
        return outcomes;
    }

    // Measuring a cost takes eleven requests.
    private static bool IsMeasured(int index) => index % 8 == 0;

    private static bool IsError(string value) => value.Contains("resulted in error", StringComparison.Ordinal);

    private async Task InstallAsync(IEnumerable<(string, string)> variables)
    {
        // Booleans need no messageExpression, which cannot ask the authorizer.
        JsonObject[] validations =
        [
            new() { ["expression"] = $"{Chosen} != true", ["message"] = "true" },
            new() { ["expression"] = $"{Chosen} != false", ["message"] = "false" },
            new() { ["expression"] = "false", ["message"] = "opaque", ["messageExpression"] = $"strings.quote('%s'.format([{Chosen}]))" },
        ];
        (await client.SendAsync("POST", Policies, Policy(variables, validations))).Expect();
        (await client.SendAsync("POST", Bindings, new JsonObject
        {
            ["metadata"] = new JsonObject { ["name"] = name },
            ["spec"] = new JsonObject { ["policyName"] = name, ["validationActions"] = new JsonArray("Deny") },
        })).Expect();
        await Wait.ForAsync(() => ValueAsync("text"), static value => value == "\"abc\"");
    }

    /// <summary>Finds the least further cost at which the variable exceeds the cost limit.</summary>
    private async Task<int> HeadroomAsync(string variable)
    {
        int headroom = 0;
        for (int step = HeadroomMax / 2; step > 0; step /= 2)
        {
            headroom += IsError(await ValueAsync(variable, headroom + step)) ? 0 : step;
        }

        return headroom;
    }

    private async Task<string> ValueAsync(string variable, int extraCost = 0)
    {
        JsonObject pod = JsonNode.Parse("""
            {"spec": {"hostNetwork": false, "automountServiceAccountToken": false, "initContainers": [], "containers": [
              {"name": "a", "image": "a.test/x:1", "args": ["-v", "b"], "ports": [{"containerPort": 80}],
               "resources": {"limits": {"cpu": 0.5, "memory": "1024Mi"}}},
              {"name": "b", "image": "i"}]}}
            """)!.AsObject();
        pod["metadata"] = new JsonObject
        {
            ["name"] = variable,
            ["labels"] = new JsonObject { ["app"] = "a", ["policy"] = name },
            ["annotations"] = new JsonObject
            {
                ["coarse"] = new string('a', extraCost == 0 ? 0 : CoarseLength),
                ["fine"] = new string('a', 10 * extraCost),
            },
        };
        Answer answer = await client.SendAsync("POST", "/api/v1/namespaces/cel/pods?dryRun=All", pod);
        return answer.Body.Text("message").Split("denied request: ")[^1];
    }

    private JsonObject Policy(IEnumerable<(string, string)> variables, IEnumerable<JsonObject> validations)
    {
        (string Name, string Text)[] all = [("text", "'abc'"), ("texts", "['a', 'b']"), ("maybe", "optional.of('a')"), .. variables];
        JsonObject spec = JsonNode.Parse("""
            {"matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["*"], "operations": ["*"], "resources": ["pods"]}]}}
            """)!.AsObject();
        spec["matchConstraints"]!["objectSelector"] = new JsonObject { ["matchLabels"] = new JsonObject { ["policy"] = name } };
        spec["variables"] = Outcomes.ArrayOf(all.Select(static v => new JsonObject { ["name"] = v.Name, ["expression"] = v.Text }));
        spec["validations"] = Outcomes.ArrayOf(validations);
        return new JsonObject { ["metadata"] = new JsonObject { ["name"] = name }, ["spec"] = spec };
    }
}
