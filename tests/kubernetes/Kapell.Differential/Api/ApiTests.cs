using System.Text;
using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.TestKit;

namespace Kapell.Differential.Api;

public sealed class ApiTests(Servers servers) : IClassFixture<Servers>
{
    private static readonly string[] MergeKeywords =
        ["type", "x-kubernetes-list-map-keys", "x-kubernetes-patch-merge-key", "x-kubernetes-patch-strategy"];

    private readonly CaseRunner _runner = new(servers);

    [Fact]
    public async Task Every_kind_has_a_sample()
    {
        await servers.StartAsync();
        List<string> kinds = [];
        foreach (string apiVersion in await servers.ApiVersionsAsync())
        {
            kinds.AddRange((await servers.ResourcesAsync(apiVersion))
                .Where(static resource => !resource.Text("name").Contains('/') && resource.Texts("verbs").Contains("create"))
                .Select(resource => $"{apiVersion} {resource["kind"]}"));
        }

        JsonObject[] samples = [.. Samples.Read(), .. Samples.Read("more-objects.yaml")];
        Assert.Empty(kinds.Except(samples.Select(static sample => $"{sample["apiVersion"]} {sample["kind"]}")));
    }

    [Fact]
    public async Task Every_field_has_the_same_type_and_merge_rules()
    {
        await servers.StartAsync();
        SortedSet<string> differences = [];
        foreach (string apiVersion in await servers.ApiVersionsAsync())
        {
            Answer document = await servers.Ours.GetAsync("/openapi/v3" + ApiClient.PathOf(apiVersion));
            JsonObject ours = document.Expect().Object("components", "schemas")!;
            JsonObject upstream = await servers.SchemasAsync(apiVersion);
            foreach (string type in upstream.Select(static type => type.Key).Where(ours.ContainsKey))
            {
                Schema left = new(ours[type], ours);
                Schema right = new(upstream[type], upstream);
                differences.UnionWith(right.Properties
                    .SelectMany(name => JsonDifference.Between(MergeRules(left.Child(name)), MergeRules(right.Child(name)), name))
                    .Select(difference => $"schema {type}.{difference}"));
            }
        }

        differences.RemoveWhere(new Intended("API").Explains);
        Assert.True(differences.Count == 0, string.Join('\n', differences));
    }

    [Fact]
    public async Task Writes_of_built_in_kinds_agree()
    {
        await servers.StartAsync();
        foreach (Subject subject in await servers.SubjectsAsync())
        {
            // A sample with many fields gets more steps.
            int size = 4 + (subject.Main.Body.ToJsonString().Count(static c => c == ':') / 10);
            foreach (int seed in Seeds.Range(3))
            {
                await _runner.RunAsync(subject, seed, new StepGenerator(subject, Seeds.RandomOf(subject.Name, seed)).Steps(size, 2 * size));
            }
        }

        _runner.Finish();
    }

    [Fact]
    public async Task Custom_resources_with_generated_schemas_agree()
    {
        const string Name = "custom";
        await servers.StartAsync();

        // All definitions come first, because upstream delays each create in the first seconds of a definition.
        List<int> defined = [];
        foreach (int seed in Seeds.Range(25).Where(static _ => Seeds.Includes(Name)))
        {
            JsonObject definition = new DefinitionGenerator(Seeds.RandomOf(Name, seed)).Next(GroupOf(seed));
            (Answer ours, Answer upstream) = await servers.BothAsync(c => c.SendAsync("POST", DefinitionGenerator.Collection, definition));
            _runner.Check(Name, seed, definition.ToJsonString(), (ours, upstream));
            if (ours.IsSuccess && upstream.IsSuccess)
            {
                defined.Add(seed);
            }
        }

        foreach (int seed in defined)
        {
            Subject subject = await CustomSubjectAsync(Name, GroupOf(seed));
            await _runner.RunAsync(subject, seed, new StepGenerator(subject, Seeds.RandomOf(Name, seed)).Steps(creates: 8, writes: 32));
        }

        _runner.Finish();

        static string GroupOf(int seed) => $"seed{seed}.example.org";
    }

    [Fact]
    public async Task String_formats_agree()
    {
        const string Group = "formats.example.org";
        await servers.StartAsync();
        JsonObject properties = [];
        foreach (string format in ValueGenerator.Formats.Keys)
        {
            properties[format] = DefinitionGenerator.Typed("string", "format", format);
        }

        await servers.EnsureAsync(DefinitionGenerator.Collection, "things." + Group, DefinitionGenerator.Definition(Group, properties, []));
        Subject subject = await CustomSubjectAsync("formats", Group);
        foreach ((string format, string[] values) in ValueGenerator.Formats)
        {
            Step Sets(string value) => new(Verb.Merge, subject.Main, [new Change([format], value)], Step.DryRun);
            await _runner.RunAsync(subject, 1, [.. values.Select(Sets)]);
        }

        _runner.Finish();
    }

    [Fact]
    public async Task Field_selectors_agree()
    {
        await servers.StartAsync();
        foreach (Subject subject in (await servers.SubjectsAsync()).Where(static s => s.IsStored).DistinctBy(static s => s.Collection))
        {
            string name = subject.Main.Body.Object("metadata").Text("name");
            Step Selects(string term) =>
                new(Verb.List, subject.Main, [], "fieldSelector=" + Uri.EscapeDataString($"metadata.name={name},{term}"));
            await _runner.RunAsync(subject, 1, [.. FieldTerms(subject.Main.Body, subject.Main.Schema, "").Select(Selects)]);
        }

        _runner.Finish();
    }

    [Fact]
    public async Task Label_selectors_and_pages_agree()
    {
        const string Name = "lists";
        const string Collection = "/api/v1/namespaces/lists/configmaps";
        await servers.StartAsync();
        await servers.EnsureAsync("/api/v1/namespaces", Name);
        string[] values = ["", "1", "2", "x"];
        for (int i = 0; i < 12; i++)
        {
            JsonObject labels = new() { [i % 3 == 0 ? "a" : "b"] = values[i % 4], [i % 2 == 0 ? "a" : "in"] = values[i / 3] };
            await servers.EnsureAsync(Collection, $"m{i}", new JsonObject { ["metadata"] = new JsonObject { ["labels"] = labels } });
        }

        foreach (int seed in Seeds.Range(80).Where(static _ => Seeds.Includes(Name)))
        {
            Random random = Seeds.RandomOf(Name, seed);
            string selector = string.Join(',', Enumerable.Range(0, random.Pick(0, 1, 1, 1, 2, 2)).Select(_ => LabelTerm(random)));
            string query = $"labelSelector={Uri.EscapeDataString(selector)}&limit={random.Pick(-1, 0, 2, 5, 12)}";
            _runner.Check(Name, seed, query, await servers.BothAsync(client => PagesAsync(client, $"{Collection}?{query}")));
        }

        _runner.Finish();
    }

    [Fact]
    public async Task Options_of_the_wrong_type_destroy_and_grant_no_more_than_upstream()
    {
        const string Name = "odd";
        const string Namespaces = "/api/v1/namespaces";
        const string Pod = """{"spec": {"nodeName": "n", "containers": [{"name": "c", "image": "i"}]}}""";
        await servers.StartAsync();
        await servers.EnsureAsync(Namespaces, Name);
        await servers.EnsureAsync($"{Namespaces}/{Name}/serviceaccounts", "default");
        int objects = 0;
        async Task CompareAsync(string collection, string content, OddRequest request)
        {
            string name = $"{Name}-{++objects}";
            await servers.EnsureAsync(collection, name, JsonNode.Parse(content)!.AsObject());
            _runner.Check(Name, 1, $"{request}", await servers.BothAsync(client => OutcomeAsync(client, collection, name, request)));
        }

        foreach (OddRequest request in OddRequests.OfPod().Where(static _ => Seeds.Includes(Name)))
        {
            await CompareAsync($"{Namespaces}/{Name}/pods", Pod, request);
        }

        foreach (OddRequest request in OddRequests.OfNamespace().Where(static _ => Seeds.Includes(Name)))
        {
            await CompareAsync(Namespaces, "{}", request);
        }

        foreach (OddRequest request in OddRequests.OfServiceAccount().Where(static _ => Seeds.Includes(Name)))
        {
            await CompareAsync($"{Namespaces}/{Name}/serviceaccounts", "{}", request);
        }

        _runner.Finish();
    }

    /// <summary>Sends the request, and returns its acceptance, and then the object's existence, grace period and finalizers.</summary>
    private static async Task<Answer> OutcomeAsync(ApiClient client, string collection, string name, OddRequest request)
    {
        byte[]? body = request.Body is null ? null : Encoding.UTF8.GetBytes(request.Body.Replace(OddRequests.Name, name));
        Answer answer = await client.SendBytesAsync(
            request.Method, $"{collection}/{name}{request.Suffix}", body, ApiClient.Json, ApiClient.Json);
        Answer left = await client.GetAsync($"{collection}/{name}");
        JsonObject outcome = new()
        {
            ["accepted"] = $"{answer.IsSuccess}",
            ["exists"] = $"{left.IsSuccess}",
            ["grace"] = $"{left.Body.Object("metadata")?["deletionGracePeriodSeconds"]}",
            ["finalizers"] = $"{left.Body.Object("metadata")?["finalizers"]} {left.Body.Object("spec")?["finalizers"]}",
        };
        return new Answer(200, JsonBytes.Of(outcome), []);
    }

    private static JsonObject MergeRules(Schema field)
    {
        JsonObject rules = new(MergeKeywords.Select(keyword => KeyValuePair.Create(keyword, field[keyword]?.DeepClone())))
        {
            ["list"] = field["x-kubernetes-list-type"].AsText() ?? "atomic",
            ["map"] = (field["x-kubernetes-map-type"] ?? field.Items["x-kubernetes-map-type"]).AsText() ?? "granular",
        };
        return rules;
    }

    /// <summary>Returns a selector's term for each scalar of the schema's first two levels, with its value in the sample.</summary>
    private static IEnumerable<string> FieldTerms(JsonNode? value, Schema schema, string path) => schema.Type switch
    {
        "object" when path != ".metadata" && path.AsSpan().Count('.') < 2 =>
            schema.Properties.SelectMany(name => FieldTerms(value?[name], schema.Child(name), $"{path}.{name}")),
        "string" => [$"{path[1..]}={value}"],
        "integer" => [$"{path[1..]}={value ?? 0}"],
        "boolean" => [$"{path[1..]}={value ?? false}"],
        _ => [],
    };

    private static string LabelTerm(Random random)
    {
        string Value() => random.Pick("", "1", "1", "2", "x", "x", "in", "-");
        string key = random.Pick("a", "a", "b", " b ", "in", "example.org/c", "");
        return random.Next(4) switch
        {
            0 => random.Pick("", "!") + key,
            1 => $"{key} {random.Pick("in", "notin")} ({string.Join(',', Enumerable.Range(0, random.Next(4)).Select(_ => Value()))})",
            _ => key + random.Pick("=", "==", "!=", ">", "<") + Value(),
        };
    }

    /// <summary>Reads a list to its end, and returns the names on each page. A server may end with an empty page.</summary>
    private static async Task<Answer> PagesAsync(ApiClient client, string url)
    {
        JsonArray pages = [];
        string token = "";
        do
        {
            Answer page = await client.GetAsync($"{url}&continue={Uri.EscapeDataString(token)}");
            if (!page.IsSuccess)
            {
                return page;
            }

            token = page.Body.Object("metadata").Text("continue");
            if (page.Body.HasItems("items"))
            {
                string names = string.Join(' ', page.Body.Items("items").Select(static item => item.Object("metadata").Text("name")));
                pages.Add($"{names}; {page.Body.Object("metadata").Long("remainingItemCount")} remain");
            }
        }
        while (token.Length > 0);
        return new Answer(200, JsonBytes.Of(new JsonObject { ["pages"] = pages }), []);
    }

    private async Task<Subject> CustomSubjectAsync(string name, string group)
    {
        string apiVersion = group + "/v1";
        await servers.BothAsync(client => Wait.ForAsync(() => client.GetAsync($"/apis/{apiVersion}/things"), static a => a.IsSuccess));
        Subject subject = Subject.Of(
            name, "", DefinitionGenerator.Sample(group), await servers.ResourcesAsync(apiVersion), await servers.SchemasAsync(apiVersion));
        return subject with { Targets = [subject.Main with { Focus = "spec" }, .. subject.Targets.Skip(1)] };
    }
}
