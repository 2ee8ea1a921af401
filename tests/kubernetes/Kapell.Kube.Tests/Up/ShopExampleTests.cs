using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery.Yaml;
using Xunit;

namespace Kapell.Kube.Tests.Up;

/// <summary>Tests that the Helm chart in <c>examples/shop</c> and its pre-rendered manifest are equal.</summary>
public sealed partial class ShopExampleTests
{
    [Fact]
    public void The_rendered_file_is_the_chart_with_its_default_values()
    {
        DirectoryInfo root = new(AppContext.BaseDirectory);
        while (!File.Exists(Path.Combine(root.FullName, "Kapell.slnx")))
        {
            root = root.Parent ?? throw new InvalidOperationException("this test runs inside the repository");
        }

        string shop = Path.Combine(root.FullName, "examples", "shop");
        JsonNode values = YamlToJson.Convert(File.ReadAllBytes(Path.Combine(shop, "chart", "values.yaml")), out _)!;
        string rendered = string.Join("---\n", Directory.GetFiles(Path.Combine(shop, "chart", "templates")).Order(StringComparer.Ordinal)
            .Select(f => Value().Replace(File.ReadAllText(f), m =>
            {
                string value = m.Groups["path"].Value.Split('.').Aggregate(values, static (node, name) => node[name]!).ToString();
                return m.Groups["quote"].Success ? $"\"{value}\"" : value;
            })));
        string file = Path.Combine(shop, "shop.yaml");
        Assert.True(rendered == File.ReadAllText(file), $"{file} is not what the chart gives:\n{rendered}");
        Assert.All(YamlToJson.ConvertAll(Encoding.UTF8.GetBytes(rendered)), Assert.NotNull);
    }

    [GeneratedRegex(@"\{\{ \.Values\.(?<path>[a-z.]+)(?<quote> \| quote)? \}\}")]
    private static partial Regex Value();
}
