using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;

namespace Kapell.Machinery.Views;

/// <summary>
/// The decoded values in which, at any depth, an empty list or map was dropped or a quantity was rewritten. Where upstream compares with
/// reflect.DeepEqual, such a value differs from the stored one. This class keeps the marks of trees; an index keeps its own.
/// A copy of a value has no mark.
/// </summary>
internal static class Respelled
{
    private static readonly ConditionalWeakTable<JsonNode, IReadOnlyList<string>> Nodes = [];

    /// <summary>Returns the object's own fields that were dropped for being empty. In Go they are not nil.</summary>
    public static IReadOnlyList<string> EmptyFieldsOf(JsonNode? node) =>
        node is not null && Nodes.TryGetValue(node, out IReadOnlyList<string>? names) ? names : [];

    public static bool Contains(JsonNode? node) => node is not null && Nodes.TryGetValue(node, out _);

    /// <summary>Gives a view and a tree of the same JSON each other's marks.</summary>
    public static void Share(JsonView view, JsonNode? node)
    {
        if (node is null or JsonValue || !(view.IsRespelled || Contains(node)))
        {
            return;
        }

        Nodes.TryAdd(node, view.EmptyFields);
        view.MarkRespelled();
        foreach (string name in EmptyFieldsOf(node))
        {
            view.MarkRespelled(name);
        }

        int position = 0;
        foreach (JsonView child in view)
        {
            Share(child, node[position++]);
        }
    }
}
