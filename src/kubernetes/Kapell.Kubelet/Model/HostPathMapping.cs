using Kapell.Base;

namespace Kapell.Kubelet.Model;

/// <summary>Gives the volumes that name a path of the node another folder or file of the machine, as a bind mount would.</summary>
internal sealed record HostPathMapping(string Source, string NodePath, bool IsReadOnly)
{
    /// <exception cref="FlagException">The text is not <c>SOURCE:PATH[:ro]</c> with two absolute paths.</exception>
    public static HostPathMapping Parse(string text)
    {
        if (text.Split(':') is not [['/', ..] source, ['/', ..] path, .. var rest] || rest is not ([] or ["ro"]))
        {
            throw new FlagException($"\"{text}\" is not SOURCE:PATH or SOURCE:PATH:ro, with absolute paths");
        }

        return new HostPathMapping(Clean(source), Clean(path), IsReadOnly: rest.Length > 0);
    }

    /// <summary>Translates a volume's path by the longest mapping that covers it, and of two such by the later.</summary>
    public static string Resolve(IReadOnlyList<HostPathMapping> mappings, string path)
    {
        HostPathMapping? found = mappings.Where(m => Covers(m.NodePath, path)).Reverse().MaxBy(static m => m.NodePath.Length);
        return found is null ? path : Clean(Path.Join(found.Source, Clean(path)[found.NodePath.Length..]));
    }

    /// <summary>True if a translated path must be mounted read-only. Of two mappings of one source, the read-only one counts.</summary>
    public static bool Protects(IReadOnlyList<HostPathMapping> mappings, string source) =>
        mappings.Where(m => Covers(m.Source, source)).MaxBy(static m => (m.Source.Length, m.IsReadOnly)) is { IsReadOnly: true };

    public override string ToString() => $"{Source}:{NodePath}{(IsReadOnly ? ":ro" : "")}";

    private static bool Covers(string folder, string path) =>
        (Clean(path) + "/").StartsWith(folder.TrimEnd('/') + "/", StringComparison.Ordinal);

    private static string Clean(string path) => "/" + string.Join('/', path.Split('/').Where(static part => part is not ("" or ".")));
}
