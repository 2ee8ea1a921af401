using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Kapell.TestKit;

namespace Kapell.Cluster.Tests.Neighbours;

/// <summary>Generates objects from the shapes in <c>shapes.txt</c>, which explains their notation.</summary>
/// <param name="bytes">About how long an object's growing lists are together, without the API server's defaults.</param>
internal sealed partial class LargeObjects(Prng random, int bytes)
{
    private const string Pods = "selector: {matchLabels: {app: a}}, template: {metadata: {labels: {app: a}}, spec: {containers: [{%a}]}}";

    /// <summary>Returns the groups of shapes that refer to each other, in a random order.</summary>
    public string[][] Groups()
    {
        string text = File.ReadAllText(Checkout.PathOf("tests/cluster/Kapell.Cluster.Tests/Neighbours/shapes.txt"));
        return [.. text.Trim().Replace("\n  ", " ").Split("\n\n")
            .Select(static paragraph => Array.FindAll(paragraph.Split('\n'), static line => !line.StartsWith('#')))
            .Where(static shapes => shapes.Length > 0).OrderBy(_ => random.NextUInt64())];
    }

    /// <param name="scale">The share of the full size.</param>
    public (GroupVersionResource Resource, JsonObject Document) Make(string shape, double scale)
    {
        string[] words = shape.Split(' ', 4);
        string fields = words[3].Replace("%pods", Pods).Replace("%a", "name: a, image: web");
        fields = Repeated().Replace(fields, static m => string.Concat(Enumerable.Repeat(m.Groups[2].Value, CountOf(m))));

        Match[] growing = [.. List().Matches(fields).Where(static m => !m.Groups[1].Success).OrderBy(_ => random.NextUInt64()).Take(2)];
        int count = (int)(scale * bytes / (1 + growing.Sum(m => Item(m, 10_000).Length + 4)));
        int LengthOf(Match list) => growing.Any(m => m.Index == list.Index) ? count : CountOf(list);
        fields = List().Replace(fields, list => string.Join(", ", Enumerable.Range(1, LengthOf(list)).Select(n => Item(list, n))));

        JsonObject document = YamlToJson.Convert(Encoding.UTF8.GetBytes($"{{{fields}}}"), out _)!.AsObject();
        (document["apiVersion"], document["kind"]) = (words[0], words[1]);
        (document["metadata"] ??= new JsonObject())["name"] = words[2];
        string[] version = ("/" + words[0]).Split('/');
        string plural = (words[1].ToLowerInvariant() + "s").Replace("cys", "cies");
        return (new GroupVersionResource(version[^2], version[^1], plural), document);
    }

    private static int CountOf(Match match) => match.Groups[1].Success ? int.Parse(match.Groups[1].Value, CultureInfo.InvariantCulture) : 1;

    private string Item(Match list, int n) => Placeholder().Replace(list.Groups[2].Value, m => m.Value switch
    {
        "%n" => $"{n}",
        "%m" => $"{n - 1}",
        "%ip" => $"198.{18 + (n >> 16)}.{(n >> 8) & 255}.{n & 255}",
        "%cidr" => $"10.{random.NextInt(0, 256)}.{16 * random.NextInt(0, 16)}.0/{random.NextInt(20, 33)}",
        _ => PortRange(random.NextInt(1, 65_527)),
    });

    private string PortRange(int first) => $"port: {first}, endPort: {first + random.NextInt(0, 10)}";

    [GeneratedRegex(@"<<(?:(\d+)\*)?(.*?)>>")]
    private static partial Regex List();

    [GeneratedRegex(@"\(\((\d+)\*(.*?)\)\)")]
    private static partial Regex Repeated();

    [GeneratedRegex("%(?:n|m|ip|cidr|ports)")]
    private static partial Regex Placeholder();
}
