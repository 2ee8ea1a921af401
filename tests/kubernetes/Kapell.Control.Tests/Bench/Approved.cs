using System.Runtime.CompilerServices;

namespace Kapell.Control.Tests.Bench;

/// <summary>
/// Compares output with the reviewed golden files in the folder <c>Approved</c>. With <c>KAPELL_APPROVE=1</c> a test overwrites its file
/// instead: read the diff before you commit it.
/// </summary>
internal static class Approved
{
    public static readonly bool IsWriting = Environment.GetEnvironmentVariable("KAPELL_APPROVE") == "1";

    public static string Read(string name) => File.Exists(PathOf(name)) ? File.ReadAllText(PathOf(name)) : "";

    /// <summary>Returns the names of all approved files below a folder.</summary>
    public static IEnumerable<string> Names(string folder)
    {
        string path = Path.ChangeExtension(PathOf(folder), null);
        return Directory.EnumerateFiles(path, "*.txt", SearchOption.AllDirectories)
            .Select(f => Path.ChangeExtension(Path.GetRelativePath(path, f), null).Replace('\\', '/')).Order(StringComparer.Ordinal);
    }

    public static void Check(string name, string text)
    {
        if (IsWriting)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(PathOf(name))!);
            File.WriteAllText(PathOf(name), text);
            return;
        }

        Same(Read(name), text, name);
    }

    /// <summary>Asserts that a text equals the approved one. The failure shows the first differing lines with context.</summary>
    public static void Same(string approved, string text, string name)
    {
        string[] expected = approved.Split('\n'), actual = text.Split('\n');
        int at = 0;
        while (at < expected.Length && at < actual.Length && expected[at] == actual[at])
        {
            at++;
        }

        if (at < expected.Length || at < actual.Length)
        {
            string heading = Array.FindLast(actual[..Math.Min(at, actual.Length)], static l => l.StartsWith('#')) ?? "";
            Assert.Fail($"{name}, line {at + 1}, {heading}\napproved: {Around(expected, actual, at)}\nnow:      "
                + $"{Around(actual, expected, at)}");
        }
    }

    /// <summary>Returns a line from its first difference on, and the beginning of the next two lines.</summary>
    private static string Around(string[] lines, string[] others, int at)
    {
        if (at >= lines.Length)
        {
            return "(the end)";
        }

        int same = lines[at].AsSpan().CommonPrefixLength(others.ElementAtOrDefault(at));
        int from = Math.Max(0, same - 60);
        string line = from > 60 ? $"{lines[at][..40]} ...{Cut(lines[at][from..], 300)}" : Cut(lines[at], 300);
        return string.Join("\n          ", [line, .. lines.Skip(at + 1).Take(2).Select(static l => Cut(l, 120))]);
    }

    private static string Cut(string text, int length) => text.Length > length ? text[..length] + "..." : text;

    private static string PathOf(string name, [CallerFilePath] string here = "") =>
        Path.Combine(Path.GetDirectoryName(here)!, "..", "Approved", name + ".txt");
}
