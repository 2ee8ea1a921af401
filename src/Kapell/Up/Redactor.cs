using System.Text.RegularExpressions;

namespace Kapell.Cli.Up;

/// <summary>Removes secrets from the text of a bug report: the cluster's own by their values, others by their form or context.</summary>
internal sealed partial class Redactor(IReadOnlyCollection<string> known)
{
    private const string Removed = "[removed]";
    private const int SecretFileBytesMax = 256 << 10;

    /// <summary>Learns the keys, phrases and tokens in the files that not every user may read.</summary>
    /// <exception cref="UnauthorizedAccessException">Such a file cannot be read, so its secrets could not be recognized.</exception>
    public static Redactor OfFolders(params string[] folders)
    {
        IEnumerable<FileInfo> files = folders.Where(Directory.Exists)
            .SelectMany(static folder => new DirectoryInfo(folder).EnumerateFiles("*", SearchOption.AllDirectories))
            .Where(static file => file.Length is > 0 and <= SecretFileBytesMax)
            .Where(static file => OperatingSystem.IsWindows() || !file.UnixFileMode.HasFlag(UnixFileMode.OtherRead));
        return new Redactor(files.SelectMany(static file => LongWord().Matches(File.ReadAllText(file.FullName)))
            .Select(static match => match.Value)
            .Where(static word => word.Any(static c => char.IsAsciiDigit(c) || char.IsAsciiLetterUpper(c)))
            .ToHashSet());
    }

    public string Clean(string text)
    {
        text = ByForm().Replace(text, Removed);
        text = AfterMarker().Replace(text, "${marker} " + Removed);
        return known.Aggregate(text, static (rest, secret) => rest.Replace(secret, Removed, StringComparison.Ordinal));
    }

    [GeneratedRegex("[A-Za-z0-9+/]{16,}")]
    private static partial Regex LongWord();

    [GeneratedRegex("""
        -----BEGIN\ [A-Z ]{0,30}PRIVATE\ KEY-----[\w\s+/=\\|]*
        | \beyJ[\w.+/=-]{16,}                       # a JWT, or other JSON in base64
        | \b[a-z0-9]{6}\.[a-z0-9]{16}\b             # a bootstrap token
        | \b(?:[A-Z0-9]{4}[ -]?){7}[A-Z0-9]{4}\b    # a recovery phrase
        | \bA[KS]IA[A-Z0-9]{16}\b                   # a key of AWS
        | (?<=://)[^\s"]{1,300}(?=@(?!sha256:))     # the login in a URL
        | (?<=\b(?:Post|Put|Get)\ "https?://[^/"]{1,300}/)[^\s"]+ # the path of a webhook
        | (?<=[\w/]\?)[^\s"]+                       # the query of a URL
        """, RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex ByForm();

    /// <summary>A secret may hold any character, so the rest of the entry goes, with the lines that continue it.</summary>
    [GeneratedRegex("""
        (?<marker>
          (?:passw(?:or)?d|pwd|phrase|secret(?:_?id)?|token|credentials?|cookie|authorization|\bauth
            |(?:api|access|secret|private)[_-]?key) [\\"']{0,3}\ ?[:=]
          | \bbearer\b
          | probe\ (?:failed|warning|errored)       # a container's output follows
          | hook\ of\ \S+\ failed | exit\ status\ \d+:   # a program's output
          | environment\ variable | \byaml:\ line\ \d+:  # these errors quote their input
          | with\ command | \bexec:                 # a container's command
          | (?:invalid|unsupported|duplicate)\ value: | denied\ the\ request:
        ) .* (?:\n\ \ \|.*)*
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.IgnoreCase)]
    private static partial Regex AfterMarker();
}
