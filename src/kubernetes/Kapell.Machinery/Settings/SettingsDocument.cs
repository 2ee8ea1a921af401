using System.Text.Json.Nodes;
using Kapell.Machinery.Yaml;

namespace Kapell.Machinery.Settings;

/// <summary>
/// The one reader for files of settings, YAML or JSON. The content is handed out only after its types have been checked against a
/// <see cref="SettingsShape"/>, so a value of the wrong type never reads as absent. Every error is a <see cref="FormatException"/> that
/// names the file, the line and the field.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class SettingsDocument
{
    private const int BytesMax = 16 << 20;
    private const int ReportedMax = 200;
    private readonly JsonObject _root;
    private readonly string _path;
    private readonly IReadOnlyDictionary<string, long> _lines;
    private readonly IReadOnlyList<string> _duplicates;

    private SettingsDocument(string source, JsonObject root, string path, IReadOnlyDictionary<string, long> lines,
        IReadOnlyList<string> duplicates) => (Source, _root, _path, _lines, _duplicates) = (source, root, path, lines, duplicates);

    /// <summary>The name of the file in messages.</summary>
    public string Source { get; }

    /// <summary>The document's <c>kind</c>; empty if it has none.</summary>
    public string Kind => _root.Text("kind");

    /// <summary>True if the document has no fields.</summary>
    public bool IsEmpty => _root.Count == 0;

    private bool HasMore { get; init; }

    /// <summary>Reads the first document of a file of at most 16 MiB.</summary>
    /// <param name="path">The file; it may be a pipe.</param>
    /// <param name="open">Opens the file: <c>File.OpenRead</c>.</param>
    /// <exception cref="FormatException">The file is unreadable, too large, not YAML or not an object.</exception>
    public static SettingsDocument Load(string path, Func<string, Stream> open) => Parse(path, ReadBytes(path, open));

    /// <summary>Reads the bytes of a file of at most 16 MiB.</summary>
    /// <exception cref="FormatException">The file is unreadable or too large.</exception>
    public static byte[] ReadBytes(string path, Func<string, Stream> open)
    {
        try
        {
            using Stream file = open(path);
            using MemoryStream content = new();
            byte[] buffer = new byte[16 << 10];
            while (content.Length <= BytesMax && file.Read(buffer) is int count and > 0)
            {
                content.Write(buffer, 0, count);
            }

            return content.Length <= BytesMax ? content.ToArray() : throw new FormatException($"{path}: larger than {BytesMax >> 20} MiB");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new FormatException($"{path}: {e.Message}", e);
        }
    }

    /// <summary>Parses the first document. A file without one is an empty object.</summary>
    /// <exception cref="FormatException">The content is not YAML, or not an object.</exception>
    public static SettingsDocument Parse(string source, ReadOnlySpan<byte> content) =>
        Parse(source, content, 2) switch
        {
            [] => Of(source, []),
            [var only] => only,
            var all => new(source, all[0]._root, "", all[0]._lines, all[0]._duplicates) { HasMore = true },
        };

    /// <summary>Parses all documents, skipping empty ones.</summary>
    /// <exception cref="FormatException">The content is not YAML, or a document is not an object.</exception>
    public static IReadOnlyList<SettingsDocument> ParseAll(string source, ReadOnlySpan<byte> content) =>
        Parse(source, content, int.MaxValue);

    /// <summary>Wraps settings that do not come from a file, such as those built from flags.</summary>
    public static SettingsDocument Of(string source, JsonObject root) => new(source, root, "", new Dictionary<string, long>(), []);

    /// <summary>Returns an object inside this document as a document of its own, for settings embedded in others.</summary>
    /// <param name="path">The object's path in this document, such as <c>plugins[0].configuration</c>.</param>
    /// <param name="part">The object.</param>
    public SettingsDocument Part(string path, JsonObject part) => new(Source, part, Below(path), _lines, []);

    /// <summary>Requires a <c>kind</c> and one of the given values of <c>apiVersion</c>.</summary>
    /// <exception cref="FormatException">The document has another kind or version.</exception>
    public SettingsDocument OfKind(string kind, params string[] apiVersions)
    {
        if (Kind != kind || !apiVersions.Contains(_root.Text("apiVersion")))
        {
            throw Wrong(Kind != kind ? "kind" : "apiVersion", $"must be {kind} of {string.Join(" or ", apiVersions)}");
        }

        return this;
    }

    /// <summary>Checks the document against its shape, and returns its content.</summary>
    /// <param name="shape">The fields and their types.</param>
    /// <param name="warn">
    /// Null refuses unknown and duplicate fields. For a kind of file in which upstream tolerates them, receives a message for each.
    /// </param>
    /// <exception cref="FormatException">The document does not fit the shape.</exception>
    public JsonObject Read(SettingsShape shape, Action<string>? warn = null)
    {
        List<string> errors = [];
        Action<string> report = warn ?? errors.Add;
        if (HasMore)
        {
            report($"{Source}: only the first of its YAML documents would count; merge them, or remove the others");
        }

        foreach (string duplicate in _duplicates)
        {
            report($"{Source}: {duplicate}: duplicate key; remove one");
        }

        foreach ((string path, string problem, bool isUnknown) in shape.Faults("", _root))
        {
            (isUnknown ? report : errors.Add)($"{Where(path)}: {problem}");
        }

        Refuse(errors);
        return _root;
    }

    /// <summary>Names a field for a message: <c>policy.yaml: line 3: rules[0].users</c>. A missing field has its parent's line.</summary>
    public string Where(string path)
    {
        string whole = Below(path), known = whole;
        while (known.Length > 0 && !_lines.ContainsKey(known))
        {
            known = known[..Math.Max(0, known.AsSpan().LastIndexOfAny('.', '['))];
        }

        return Source + (known.Length > 0 ? $": line {_lines[known]}" : "") + (whole.Length > 0 ? ": " + whole : "");
    }

    /// <summary>Creates the exception for an invalid value.</summary>
    public FormatException Wrong(string path, string problem) => new($"{Where(path)}: {problem}");

    /// <summary>Throws unless <paramref name="errors"/> is empty.</summary>
    /// <exception cref="FormatException">The message lists the errors with their lines.</exception>
    public void Demand(IEnumerable<FieldError> errors) => Refuse([.. errors.Select(e => $"{Where(e.Path.ToString())}: {e.Body}")]);

    private static List<SettingsDocument> Parse(string source, ReadOnlySpan<byte> content, int documentsMax)
    {
        List<YamlDocument> documents;
        try
        {
            documents = YamlToJson.Read(content, documentsMax, withLines: true);
        }
        catch (FormatException e)
        {
            throw new FormatException($"{source}: {e.Message}", e);
        }

        return documents.ConvertAll(d => new SettingsDocument(
            source, d.Root as JsonObject ?? throw new FormatException($"{source}: must be an object, not {SettingsShape.KindOf(d.Root)}"),
            "", d.Lines, d.Duplicates));
    }

    private string Below(string path) => _path.Length == 0 ? path : path.Length == 0 ? _path : _path + "." + path;

    private void Refuse(List<string> errors)
    {
        if (errors.Count > 0)
        {
            IEnumerable<string> shown = errors.Take(ReportedMax).Select((e, i) => i == 0 ? e : e[(Source.Length + 2)..]);
            throw new FormatException(
                string.Join("; ", shown) + (errors.Count > ReportedMax ? $"; and {errors.Count - ReportedMax} more" : ""));
        }
    }
}
