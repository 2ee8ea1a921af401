using System.Text.Json.Nodes;
using Kapell.Kube.Tests.Server;
using Kapell.Machinery;
using Kapell.Machinery.Patches;
using Xunit;

namespace Kapell.Kube.Tests.Registry;

/// <summary>Replays <c>field-rules.txt</c>: requests for built-in kinds, each with the answer of kube-apiserver.</summary>
public sealed class FieldRuleTests
{
    private static readonly Dictionary<string, string[]> Stories = Read();

    public static TheoryData<string> Urls => [.. Stories.Keys];

    [Theory]
    [MemberData(nameof(Urls))]
    public async Task Objects_are_accepted_refused_and_stored_as_upstream_does(string url)
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.Post("/api/v1/namespaces/default/serviceaccounts", """{"metadata":{"name":"default"}}""");
        string collection = url[..url.LastIndexOf('/')];
        JsonObject valid = Parse(Stories[url][0]);
        (await server.Post(collection, Named(valid, Path.GetFileName(url), []))).Is(201);

        List<string> wrong = [];
        foreach (string line in Stories[url].Skip(1))
        {
            string[] sides = line.Split(" => "), request = sides[0].Split(' ', 2), expected = sides[1].Split(' ', 3);
            JsonObject change = Parse(request[1]);
            TestAnswer answer = await (request[0] switch
            {
                "create" => server.Post(collection + "?dryRun=All", Named(valid, "other", change)),
                "replace" => server.Send("PUT", url, Named(valid, Path.GetFileName(url), change)),
                "patch" => server.Patch(url, "application/merge-patch+json", change.ToJsonString()),
                string subresource => server.Patch($"{url}/{subresource}", "application/merge-patch+json", change.ToJsonString()),
            });
            bool sameValue = expected.Length == 1 || JsonNode.DeepEquals(At(answer.Json, expected[1]), JsonNode.Parse(expected[2]));
            if (answer.Code.ToString() != expected[0] || !sameValue)
            {
                wrong.Add($"{line}\n  but {answer.Code} {(sameValue ? answer.Message : At(answer.Json, expected[1]))}");
            }
        }

        Assert.True(wrong.Count == 0, string.Join('\n', wrong));
    }

    [Theory]
    [InlineData("{}", 422)]
    [InlineData("{rawSelector: a}", 201)]
    [InlineData("{rawSelector: a, requirements: [{key: a, operator: Exists}]}", 422)]
    public async Task The_selector_of_an_access_review_has_one_form(string selector, int code)
    {
        await using TestServer server = await TestServer.StartAsync();
        JsonObject review = Parse("spec: {user: a, resourceAttributes: {labelSelector: " + selector + "}}");
        (await server.Post("/apis/authorization.k8s.io/v1/subjectaccessreviews", review.ToJsonString())).Is(code);
    }

    private static JsonObject Parse(string yaml) => YamlObject.Of(yaml).ToNode();

    private static string Named(JsonObject valid, string name, JsonObject change)
    {
        JsonObject copy = valid.DeepClone().AsObject();
        copy.ObjectOrNew("metadata")["name"] = name;
        return MergePatch.Apply(copy, change)!.ToJsonString();
    }

    private static JsonNode? At(JsonNode? node, string path) =>
        path.Split('.').Aggregate(node, static (at, step) => int.TryParse(step, out int index) ? at?[index] : at?[step]);

    private static Dictionary<string, string[]> Read()
    {
        using StreamReader file = new(typeof(FieldRuleTests).Assembly.GetManifestResourceStream("field-rules.txt")!);
        return file.ReadToEnd().ReplaceLineEndings("\n").Trim().Split("\n\n").Skip(1).Select(static story => story.Split('\n'))
            .ToDictionary(static lines => lines[0], static lines => lines[1..]);
    }
}
