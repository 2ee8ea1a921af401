using System.Text.Json.Nodes;
using YamlDotNet.Core;
using YamlDotNet.Core.Events;

namespace Kapell.Machinery.Yaml;

/// <summary>
/// Converts YAML to JSON as Kubernetes does: YAML 1.1 booleans, octal and hexadecimal integers and merge keys are supported, and keys
/// become strings. Documents are limited by <see cref="NodesMax"/> and <see cref="DepthMax"/>.
/// </summary>
/// <remarks>Kubernetes: sigs.k8s.io/yaml</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class YamlToJson
{
    /// <summary>The maximum nesting depth of a document.</summary>
    public const int DepthMax = JsonDepth.Max;

    /// <summary>The maximum number of values after aliases are expanded.</summary>
    public const int NodesMax = 200_000;

    /// <summary>Converts the first YAML document. An empty document becomes JSON null.</summary>
    /// <exception cref="StatusException">BadRequest: not YAML, too deep, too large.</exception>
    public static JsonNode? Convert(ReadOnlySpan<byte> utf8, out List<string> duplicates)
    {
        List<JsonNode?> documents = ConvertAll(utf8, 1, out duplicates);
        return documents.Count > 0 ? documents[0] : null;
    }

    /// <summary>
    /// Converts the first YAML document to UTF-8 JSON. Of duplicate keys the last wins; they are listed in <paramref name="duplicates"/>
    /// for strict field validation.
    /// </summary>
    public static byte[] ToUtf8(ReadOnlySpan<byte> utf8, out List<string> duplicates) =>
        Convert(utf8, out duplicates) is { } node ? JsonBytes.Of(node) : "null"u8.ToArray();

    /// <summary>Converts all documents of a YAML stream, skipping empty ones.</summary>
    public static List<JsonNode?> ConvertAll(ReadOnlySpan<byte> utf8) => ConvertAll(utf8, int.MaxValue, out _);

    internal static List<JsonNode?> ConvertAll(ReadOnlySpan<byte> utf8, int documentsMax, out List<string> duplicates)
    {
        try
        {
            List<YamlDocument> documents = Read(utf8, documentsMax, withLines: false);
            duplicates = [.. documents.SelectMany(static d => d.Duplicates)];
            return [.. documents.Select(static d => d.Root)];
        }
        catch (FormatException e)
        {
            throw new StatusException(Status.BadRequest("error converting YAML to JSON: yaml: " + e.Message));
        }
    }

    /// <exception cref="FormatException">The content is not YAML, too deep or too large; the message names the line.</exception>
    internal static List<YamlDocument> Read(ReadOnlySpan<byte> content, int documentsMax, bool withLines)
    {
        string text = FileText.Decode(content);
        try
        {
            return Compose(text, documentsMax, withLines);
        }
        catch (Exception first) when (first is YamlException or InvalidOperationException or ArgumentException)
        {
            // YamlDotNet requires continuation lines of quoted scalars and flow collections to be indented. Kubernetes does not, so indent
            // them and retry.
            string indented = FlowIndentation.Indent(text);
            try
            {
                return indented != text ? Compose(indented, documentsMax, withLines) : throw Fault(first, text);
            }
            catch (Exception second) when (second is YamlException or InvalidOperationException or ArgumentException)
            {
                throw Fault(first, text);
            }
        }
    }

    private static List<YamlDocument> Compose(string text, int documentsMax, bool withLines) =>
        new YamlComposer(new Parser(new StringReader(text)), withLines).Documents(documentsMax);

    private static FormatException Fault(Exception e, string text)
    {
        if (e is not YamlException yaml)
        {
            // YamlDotNet throws other exception types for some invalid YAML, with messages that do not help the user.
            return new FormatException("it is not valid YAML");
        }

        string why = yaml.InnerException?.Message ?? yaml.Message;
        long line = yaml.Start.Line;
        if (why.Contains("invalid tab", StringComparison.Ordinal))
        {
            // YamlDotNet reports the line where the mapping begins: find the line with the tab.
            string[] lines = text.Split('\n');
            int tab = Array.FindIndex(lines, (int)Math.Clamp(line - 1, 0, lines.Length),
                static l => l.AsSpan(0, l.Length - l.AsSpan().TrimStart().Length).Contains('\t'));
            (line, why) = (tab < 0 ? line : tab + 1, "found a tab where only spaces may indent");
        }

        return new FormatException($"line {line}: {why}");
    }

    /// <summary>Resolves a scalar's value by the rules of YAML 1.1, as gopkg.in/yaml.v2 does.</summary>
    internal static JsonNode? Resolve(Scalar scalar)
    {
        string text = scalar.Value;
        string tag = scalar.Tag.IsEmpty ? "" : scalar.Tag.Value.Replace("tag:yaml.org,2002:", "!!", StringComparison.Ordinal);
        if (tag is "!!str" or "!" || (scalar.Style != ScalarStyle.Plain && tag is not ("!!null" or "!!bool" or "!!int" or "!!float")))
        {
            return JsonValue.Create(text);
        }

        return text switch
        {
            "" or "~" or "null" or "Null" or "NULL" => null,
            "y" or "Y" or "yes" or "Yes" or "YES" or "true" or "True" or "TRUE" or "on" or "On" or "ON" => JsonValue.Create(true),
            "n" or "N" or "no" or "No" or "NO" or "false" or "False" or "FALSE" or "off" or "Off" or "OFF" => JsonValue.Create(false),
            _ => YamlNumbers.Parse(text) ?? JsonValue.Create(text),
        };
    }
}
