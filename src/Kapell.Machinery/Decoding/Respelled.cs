using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// The decoded objects in which, at any depth, an empty list or map was dropped or a quantity was rewritten. Where upstream compares with
/// reflect.DeepEqual, such an object differs from the stored one. The mark is on the node itself: a copy lacks it.
/// </summary>
internal static class Respelled
{
    private static readonly ConditionalWeakTable<JsonNode, object?> Nodes = [];

    public static void Add(JsonObject node) => Nodes.TryAdd(node, null);

    public static bool Contains(JsonNode? node) => node is not null && Nodes.TryGetValue(node, out _);
}
