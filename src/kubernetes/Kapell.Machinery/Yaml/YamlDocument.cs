using System.Text.Json.Nodes;

namespace Kapell.Machinery.Yaml;

/// <summary>One document of a YAML stream as JSON.</summary>
/// <param name="Root">The document's value.</param>
/// <param name="Lines">The line of each key and list item by its path, such as <c>rules[0].level</c>. Empty unless asked for.</param>
/// <param name="Duplicates">A message with the line for each key that appears twice in a mapping.</param>
internal sealed record YamlDocument(JsonNode Root, IReadOnlyDictionary<string, long> Lines, List<string> Duplicates);
