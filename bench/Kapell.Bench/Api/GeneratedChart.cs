using System.Text.Json.Nodes;
using Kapell.Base;

namespace Kapell.Bench.Api;

/// <summary>
/// The objects of one revision of a chart. The chart's number seeds all sizes and texts, so no two charts or Deployments are alike, while
/// the same calls give the next revision the same objects with other image tags.
/// </summary>
internal sealed class GeneratedChart(int number, int revision)
{
    public static readonly string[] Parts = ["front", "api", "worker", "cache"];
    private readonly Prng _random = new((ulong)number);

    public string Name => $"chart-{number}";

    public string Group => $"{Name}.example";

    public JsonObject Namespace() => Object("v1", "Namespace", Name, "spec", []);

    /// <summary>A definition of 70 to 400 KB, most of it descriptions, as operators' charts have them.</summary>
    public JsonObject Definition()
    {
        JsonObject spec = Schema(depth: 3, fields: _random.NextInt(7, 13));
        spec["properties"]!["version"] = new JsonObject { ["type"] = "integer" };
        JsonObject schema = new() { ["type"] = "object", ["properties"] = new JsonObject { ["spec"] = spec } };
        return Object("apiextensions.k8s.io/v1", "CustomResourceDefinition", $"settings.{Group}", "spec", new JsonObject
        {
            ["group"] = Group,
            ["scope"] = "Namespaced",
            ["names"] = new JsonObject { ["plural"] = "settings", ["kind"] = "Setting" },
            ["versions"] = new JsonArray(new JsonObject
            {
                ["name"] = "v1",
                ["served"] = true,
                ["storage"] = true,
                ["schema"] = new JsonObject { ["openAPIV3Schema"] = schema },
            }),
        });
    }

    public JsonObject Setting(string part) => Object($"{Group}/v1", "Setting", part, "spec", new JsonObject { ["version"] = revision });

    /// <summary>Helm's record of a release. Its content is compressed, so random bytes stand for it.</summary>
    public JsonObject Release(string status)
    {
        Prng content = new(_random.NextUInt64() ^ (ulong)revision);
        byte[] bytes = [.. Enumerable.Range(0, _random.NextInt(20_000, 300_000)).Select(_ => (byte)content.NextBelow(256))];
        JsonObject data = new() { ["release"] = Convert.ToBase64String(bytes) };
        JsonObject secret = Object("v1", "Secret", $"sh.helm.release.v1.{Name}.v{revision}", "data", data);
        secret["metadata"]!["labels"] = new JsonObject { ["owner"] = "helm", ["status"] = status };
        return secret;
    }

    public JsonObject ConfigMap(string part) =>
        Object("v1", "ConfigMap", part, "data", new JsonObject { ["settings"] = Text(_random.NextInt(20, 2000)) });

    public JsonObject Service(string part) => Object("v1", "Service", part, "spec", new JsonObject
    {
        ["selector"] = Labels(part),
        ["ports"] = new JsonArray(new JsonObject { ["port"] = _random.NextInt(80, 9000) }),
    });

    public JsonObject Deployment(string part)
    {
        JsonObject pod = new()
        {
            ["containers"] = Several(1, 3, Container),
            ["volumes"] = new JsonArray(new JsonObject { ["name"] = "settings", ["configMap"] = new JsonObject { ["name"] = part } }),
            ["tolerations"] = new JsonArray(new JsonObject { ["key"] = "kapell.io/simulated", ["operator"] = "Exists" }),
        };
        return Object("apps/v1", "Deployment", part, "spec", new JsonObject
        {
            ["replicas"] = _random.NextInt(1, 9),
            ["selector"] = new JsonObject { ["matchLabels"] = Labels(part) },
            ["template"] = new JsonObject { ["metadata"] = new JsonObject { ["labels"] = Labels(part) }, ["spec"] = pod },
        });
    }

    private static JsonObject Object(string apiVersion, string kind, string name, string field, JsonObject content) =>
        new() { ["apiVersion"] = apiVersion, ["kind"] = kind, ["metadata"] = new JsonObject { ["name"] = name }, [field] = content };

    private JsonObject Labels(string part) => new() { ["app.kubernetes.io/instance"] = Name, ["app.kubernetes.io/component"] = part };

    private JsonObject Container() => new()
    {
        ["name"] = Word(),
        ["image"] = $"{Word()}:{revision}",
        ["args"] = Several(0, 8, () => $"--{Word()}={Word()}"),
        ["env"] = Several(0, 20, () => new JsonObject { ["name"] = Word().ToUpperInvariant(), ["value"] = Text(_random.NextInt(1, 6)) }),
        ["resources"] = new JsonObject { ["requests"] = new JsonObject { ["cpu"] = $"{_random.NextInt(10, 200)}m" } },
        ["livenessProbe"] = new JsonObject { ["httpGet"] = new JsonObject { ["path"] = "/" + Word(), ["port"] = 8080 } },
        ["volumeMounts"] = new JsonArray(new JsonObject { ["name"] = "settings", ["mountPath"] = "/etc/" + Word() }),
    };

    private JsonObject Schema(int depth, int fields)
    {
        JsonObject schema = new() { ["type"] = depth > 0 ? "object" : "string", ["description"] = Text(_random.NextInt(5, 30)) };
        if (depth > 0)
        {
            JsonObject properties = [];
            while (properties.Count < fields)
            {
                properties[Word()] = Schema(depth - 1, fields);
            }

            schema["properties"] = properties;
        }

        return schema;
    }

    private JsonArray Several(int least, int most, Func<JsonNode> item) =>
        [.. Enumerable.Range(0, _random.NextInt(least, most + 1)).Select(_ => item())];

    private string Text(int words) => string.Join(' ', Enumerable.Range(0, words).Select(_ => Word()));

    private string Word() => string.Concat(Enumerable.Range(0, _random.NextInt(5, 11)).Select(_ => (char)_random.NextInt('a', 'z' + 1)));
}
