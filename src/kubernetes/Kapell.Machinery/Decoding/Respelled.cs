using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// The decoded objects in which, at any depth, an empty list or map was dropped or a quantity was rewritten. Where upstream compares with
/// reflect.DeepEqual, such an object differs from the stored one. The mark is on the node itself: a copy lacks it.
/// </summary>
internal static class Respelled
{
    private static readonly ConditionalWeakTable<JsonNode, List<string>?> Nodes = [];

    public static void Add(JsonObject node, List<string>? emptyFields) => Nodes.TryAdd(node, emptyFields);

    /// <summary>Returns the object's own fields that were dropped for being empty. In Go they are not nil.</summary>
    public static IReadOnlyList<string> EmptyFieldsOf(JsonNode? node) =>
        node is not null && Nodes.TryGetValue(node, out List<string>? names) ? names ?? [] : [];

    public static bool Contains(JsonNode? node) => node is not null && Nodes.TryGetValue(node, out _);
}
