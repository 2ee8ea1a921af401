using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Node.Contexts;

/// <summary>
/// Edits a kubeconfig's lines, so that the rest keeps its comments and layout. Each edit is also made in the parsed form. If the two then
/// differ, as with flow style, the result is the parsed form as JSON, which every client reads.
/// </summary>
internal sealed class KubeconfigEditor
{
    private static readonly SettingsShape Shape =
        SettingsShape.Of("{clusters: [{'*': any}], contexts: [{'*': any}], users: [{'*': any}], '*': any}");

    private static readonly JsonSerializerOptions Readable = new()
    {
        WriteIndented = true,
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    private readonly string _source, _newLine;
    private readonly List<string> _lines;
    private readonly JsonObject _root;

    /// <exception cref="FormatException">The text is not a kubeconfig.</exception>
    public KubeconfigEditor(string source, string text)
    {
        (_source, _newLine) = (source, text.Contains("\r\n", StringComparison.Ordinal) ? "\r\n" : "\n");
        if (Parse(text).Count == 0)
        {
            text = $"apiVersion: v1{_newLine}kind: Config{_newLine}{text.Replace("{}", "", StringComparison.Ordinal)}";
        }

        _root = Parse(text);
        _lines = [.. text.TrimEnd('\r', '\n').Split('\n').Select(static line => line.TrimEnd('\r'))];
        if (_root.Text("kind") is not ("" or "Config"))
        {
            throw new FormatException($"{source} is a {_root.Text("kind")}, and no kubeconfig");
        }
    }

    public string CurrentContext
    {
        get => _root.Text("current-context");
        set
        {
            _root["current-context"] = value;
            int line = LineOf("current-context");
            int comment = _lines[line].IndexOf(" #", StringComparison.Ordinal);
            _lines[line] = "current-context: " + Quote(value) + (comment < 0 ? "" : _lines[line][comment..]);
        }
    }

    /// <param name="list"><c>clusters</c>, <c>contexts</c> or <c>users</c>.</param>
    public IEnumerable<JsonObject> Entries(string list) => _root.Items(list).OfType<JsonObject>();

    public void Add(string list, JsonObject entry)
    {
        (int head, int[] starts, int end) = Section(list);
        if (starts.Length == 0)
        {
            _lines[head] = list + ":"; // in place of null or []
        }

        string indent = new(' ', starts.Length == 0 ? 0 : _lines[starts[0]].IndexOf('-'));
        _lines.InsertRange(end, ItemLines(entry).Select(line => indent + line));
        (_root[list] ??= new JsonArray()).AsArray().Add((JsonNode)entry);
    }

    public void Remove(string list, JsonObject entry)
    {
        (int head, int[] starts, int end) = Section(list);
        int index = entry.GetElementIndex();
        if (index < starts.Length)
        {
            int next = index + 1 < starts.Length ? starts[index + 1] : end;
            _lines.RemoveRange(starts[index], _lines.FindLastIndex(next - 1, HasContent) + 1 - starts[index]);
        }

        entry.Parent!.AsArray().RemoveAt(index);
        if (!Entries(list).Any())
        {
            _lines[head] = list + ": []";
        }
    }

    public override string ToString()
    {
        string edited = string.Join(_newLine, _lines) + _newLine;
        return HasSameContent(edited) ? edited : _root.ToJsonString(Readable) + "\n";
    }

    private static bool HasContent(string line) => line.TrimStart() is [not '#', ..];

    private static string Quote(string text) => $"\"{JsonEncodedText.Encode(text, Readable.Encoder)}\"";

    private static IEnumerable<string> ItemLines(JsonObject item) =>
        FieldLines(item).Select(static (line, number) => (number == 0 ? "- " : "  ") + line);

    private static IEnumerable<string> FieldLines(JsonObject fields) => fields.SelectMany(static field => field.Value switch
    {
        JsonObject inner => FieldLines(inner).Select(static line => "  " + line).Prepend(field.Key + ":"),
        JsonArray items => items.OfType<JsonObject>().SelectMany(ItemLines).Prepend(field.Key + ":"),
        _ => [$"{field.Key}: {Quote($"{field.Value}")}"],
    });

    private bool HasSameContent(string edited)
    {
        try
        {
            return JsonNode.DeepEquals(Parse(edited), _root);
        }
        catch (FormatException)
        {
            return false;
        }
    }

    private JsonObject Parse(string text) => SettingsDocument.Parse(_source, Encoding.UTF8.GetBytes(text)).Read(Shape);

    /// <summary>Finds the line of a top-level key, and appends one if there is none.</summary>
    private int LineOf(string key)
    {
        int found = _lines.FindIndex(line => line.StartsWith(key + ":", StringComparison.Ordinal));
        if (found >= 0)
        {
            return found;
        }

        _lines.Add(key + ":");
        return _lines.Count - 1;
    }

    /// <summary>Finds a list's key, the first line of each item, and the line after the last item.</summary>
    private (int Head, int[] Starts, int End) Section(string list)
    {
        int head = LineOf(list);
        int[] body = [.. Enumerable.Range(head + 1, _lines.Count - head - 1).Where(n => HasContent(_lines[n]))
            .TakeWhile(n => _lines[n][0] is ' ' or '-')];
        if (body.Length == 0)
        {
            return (head, [], head + 1);
        }

        string dash = new string(' ', _lines[body[0]].TakeWhile(static c => c == ' ').Count()) + "-";
        return (head, [.. body.Where(n => _lines[n].StartsWith(dash, StringComparison.Ordinal))], body[^1] + 1);
    }
}
