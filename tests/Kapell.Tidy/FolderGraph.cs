using System.Text.RegularExpressions;

namespace Kapell.Tidy;

/// <summary>
/// The dependency graph of a project's folders, derived from names: a file depends on a folder if it names a type that is declared there in
/// a namespace visible to the file.
/// </summary>
internal sealed partial class FolderGraph
{
    private readonly Dictionary<string, HashSet<string>> _uses = new(StringComparer.Ordinal);

    private FolderGraph(string project)
    {
        Source[] sources = [.. Repository.Files("*.cs", Repository.Relative(project)).Select(f => new Source(project, f))];
        ILookup<string, Source> declared = sources.SelectMany(static s => s.Types.Select(t => (Type: t, Source: s)))
            .ToLookup(static t => t.Type, static t => t.Source);
        foreach (Source user in sources)
        {
            HashSet<string> uses = _uses.TryGetValue(user.Folder, out HashSet<string>? known) ? known
                : _uses[user.Folder] = new(StringComparer.Ordinal);
            uses.UnionWith(user.Names.SelectMany(name => declared[name].Where(s => s.Folder != user.Folder && user.Sees(s.Namespace, name)))
                .Select(static s => s.Folder));
        }
    }

    /// <param name="project">The project's folder.</param>
    public static FolderGraph Of(string project) => new(project);

    /// <summary>Returns the dependency cycles, each as one line of sorted folder names.</summary>
    public IEnumerable<string> Circles()
    {
        Dictionary<string, HashSet<string>> reached = _uses.Keys.ToDictionary(static f => f, Reached, StringComparer.Ordinal);
        return _uses.Keys.Where(f => reached[f].Contains(f))
            .Select(f => string.Join(", ", reached[f].Where(other => reached[other].Contains(f)).Order(StringComparer.Ordinal))).Distinct()
            .Order(StringComparer.Ordinal);
    }

    private HashSet<string> Reached(string from)
    {
        HashSet<string> reached = new(StringComparer.Ordinal);
        Stack<string> next = new([from]);
        while (next.TryPop(out string? folder))
        {
            foreach (string used in _uses[folder].Where(reached.Add))
            {
                next.Push(used);
            }
        }

        return reached;
    }

    [GeneratedRegex(@"//.*|""(\\.|[^""\\\n])*""")]
    private static partial Regex CommentOrText();

    [GeneratedRegex(@"\b[A-Z]\w*")]
    private static partial Regex Name();

    [GeneratedRegex(@"^namespace ([\w.]+);", RegexOptions.Multiline)]
    private static partial Regex NamespaceLine();

    [GeneratedRegex(@"^using (?:static |\w+ = )?([\w.]+);", RegexOptions.Multiline)]
    private static partial Regex UsingLine();

    [GeneratedRegex(@"^(?:\w+ )*(?:class|struct|interface|enum|record|delegate [\w<>\[\],?. ]+?) (\w+)(?=\W)", RegexOptions.Multiline)]
    private static partial Regex Declaration();

    private sealed class Source
    {
        private readonly string _text;
        private readonly HashSet<string> _usings;

        public Source(string project, string file)
        {
            _text = CommentOrText().Replace(File.ReadAllText(file), "");
            Folder = Path.GetRelativePath(project, Path.GetDirectoryName(file)!);
            Namespace = NamespaceLine().Match(_text).Groups[1].Value;
            // The namespace Kapell.Component is not the class Component.
            Names = [.. Name().Matches(_text.Replace("using Kapell.Component", "", StringComparison.Ordinal)).Select(static m => m.Value)];
            // Ignore Program: no code uses the entry point, but some properties have the same name.
            Types = [.. Declaration().Matches(_text).Select(static m => m.Groups[1].Value).Where(static t => t != "Program")];
            _usings = [.. UsingLine().Matches(_text).Select(static m => m.Groups[1].Value)];
        }

        public string Folder { get; }

        public string Namespace { get; }

        public HashSet<string> Names { get; }

        public HashSet<string> Types { get; }

        /// <summary>
        /// True if this file can see the type: through a using directive, from the same or a nested namespace, or by a partly qualified
        /// name.
        /// </summary>
        public bool Sees(string space, string type) =>
            Namespace == space
            || _usings.Contains(space) || _usings.Contains($"{space}.{type}") || Namespace.StartsWith(space + ".", StringComparison.Ordinal)
            || _text.Contains($"{space.Split('.')[^1]}.{type}", StringComparison.Ordinal);
    }
}
