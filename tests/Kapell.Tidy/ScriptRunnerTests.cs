using System.Text.RegularExpressions;
using Xunit;

namespace Kapell.Tidy;

/// <summary>A script that nothing runs goes stale unnoticed.</summary>
public sealed class ScriptRunnerTests
{
    // This script is no test: it writes a page from the results of tests.
    private const string Report = "tests/system/conformance";

    private static readonly string[] Folders = ["tests/system", "tests/upstream"];

    [Fact]
    public void Each_script_is_named_by_a_test_or_by_a_script_that_runs()
    {
        List<string> unreached = [.. Folders
            .SelectMany(static folder => Directory.GetFiles(Path.Combine(Repository.Root, folder)))
            .Select(Repository.Relative)];
        Queue<string> callers = new(
            Repository.Files("*.cs", "tests").Where(static file => !file.Contains("/Kapell.Tidy/", StringComparison.Ordinal)));
        while (callers.TryDequeue(out string? caller))
        {
            string code = string.Join('\n', File.ReadLines(caller).Where(static line => line.TrimStart() is not ['#' or '/', ..]));
            foreach (string script in unreached.FindAll(script => Names(code, script)))
            {
                unreached.Remove(script);
                callers.Enqueue(Path.Combine(Repository.Root, script));
            }
        }

        Assert.Equal([Report], unreached);
    }

    private static bool Names(string code, string script)
    {
        string name = Path.GetFileName(script);

        // A file of functions may be sourced by a relative path.
        string path = name.EndsWith(".sh", StringComparison.Ordinal) ? $"/{name}" : script;
        return code.Contains($"Script.Named(\"{name}\"", StringComparison.Ordinal)
            || (code.Contains(path, StringComparison.Ordinal) && Regex.IsMatch(code, $@"{Regex.Escape(path)}(?![\w./-])"));
    }
}
