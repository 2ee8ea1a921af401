using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Core.Certificates;

/// <summary>
/// The ConfigMap <c>kube-system/kapell-apiserver-names</c>, which lists every name and address that an API server's certificate has ever
/// held. Clients would trust any certificate for one of them as the API server, so none is issued to anybody else. A hosted cluster
/// lists only names, because its control plane's addresses are those of pods.
/// </summary>
public static class ServedNames
{
    /// <summary>The namespace and name of the ConfigMap.</summary>
    public static readonly ObjectKey Key = new("kube-system", "kapell-apiserver-names");
    private const string Field = "names"; // one name per line

    /// <summary>Returns the names in the ConfigMap, as a case-insensitive set.</summary>
    public static IReadOnlySet<string> Of(KubeObject map) =>
        Split(map.Root.Get("data").Text(Field)).ToHashSet(StringComparer.OrdinalIgnoreCase);

    /// <summary>Adds names to the ConfigMap. Existing names are never removed.</summary>
    public static void Add(JsonObject map, IEnumerable<string> names)
    {
        JsonObject data = map["data"] as JsonObject ?? [];
        data[Field] = string.Join('\n',
            Split((string?)data[Field] ?? "").Union(names, StringComparer.OrdinalIgnoreCase).Order(StringComparer.Ordinal));
        map["data"] = data;
    }

    private static string[] Split(string text) => text.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
}
