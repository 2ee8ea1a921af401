using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;

namespace Kapell.Mutants;

/// <summary>A copy of the repository that compiles all mutants into one build, each behind a run-time switch.</summary>
internal sealed partial class MutatedCopy(string root, string folder, IReadOnlyList<string> tests)
{
    private readonly Dictionary<int, (int First, int Last)> _places = []; // Each mutant's line range in the copy.

    /// <summary>Builds the copy, dropping the mutants that do not compile.</summary>
    /// <returns>The mutants that compiled, by number.</returns>
    public SortedDictionary<int, Mutant> Build(IReadOnlyList<Mutant> mutants)
    {
        SortedDictionary<int, Mutant> good = new(mutants.Select(static (m, i) => KeyValuePair.Create(i, m)).ToDictionary());
        while (true)
        {
            Write(good);
            HashSet<int> refused = [];
            foreach (string test in tests)
            {
                (int code, string output) = Run("dotnet",
                    ["build", $"tests/kubernetes/{test}", "-c", "Release", "-v", "q", "--nologo", "-clp:ErrorsOnly",
                        "-p:RunAnalyzers=false",
                        "-p:TreatWarningsAsErrors=false", "-p:SharedCompilationId=mutants"], folder);
                foreach (Match error in Error().Matches(output))
                {
                    string file = Path.GetRelativePath(folder, error.Groups[1].Value);
                    int line = int.Parse(error.Groups[2].Value, CultureInfo.InvariantCulture);
                    int[] here = [.. good.Where(m => m.Value.File == file).Select(static m => m.Key)],
                        guilty = [.. here.Where(n => _places[n].First <= line && line <= _places[n].Last)];
                    // An error outside every mutant, such as an unassigned variable, drops all mutants of the file.
                    refused.UnionWith(guilty.Length > 0 ? guilty : here);
                }

                if (code != 0 && refused.Count == 0)
                {
                    throw new InvalidOperationException(output);
                }

                if (refused.Count > 0)
                {
                    break;
                }
            }

            if (refused.Count == 0)
            {
                return good;
            }

            foreach (int n in refused)
            {
                Console.WriteLine($"the compiler refuses {good[n]}");
                good.Remove(n);
            }
        }
    }

    public static (int Code, string Output) Run(string program, IEnumerable<string> arguments, string folder,
        Dictionary<string, string>? environment = null, TimeSpan? limit = null)
    {
        ProcessStartInfo start = new(program, arguments) { WorkingDirectory = folder, RedirectStandardOutput = true,
            RedirectStandardError = true };
        foreach ((string name, string value) in environment ?? [])
        {
            start.Environment[name] = value;
        }

        using Process process = Process.Start(start)!;
        ConcurrentQueue<string?> lines = new();
        process.OutputDataReceived += (_, line) => lines.Enqueue(line.Data);
        process.ErrorDataReceived += (_, line) => lines.Enqueue(line.Data);
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        if (!process.WaitForExit(limit ?? TimeSpan.FromHours(1)))
        {
            process.Kill(entireProcessTree: true);
            return (-1, string.Join('\n', lines));
        }

        process.WaitForExit();
        return (process.ExitCode, string.Join('\n', lines));
    }

    private void Write(SortedDictionary<int, Mutant> mutants)
    {
        ILookup<string, KeyValuePair<int, Mutant>> byFile = mutants.ToLookup(static m => m.Value.File);
        HashSet<string> written =
            ["src/shared/Kapell.Base/MutantSwitch.cs", .. tests.Select(static t => $"tests/kubernetes/{t}/MutantHook.cs")];
        foreach (string file in Run("git", ["ls-files", "--cached", "--others", "--exclude-standard"], root).Output.Split('\n',
            StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            if (!File.Exists(Path.Combine(root, file)))
            {
                continue;
            }

            byte[] bytes = File.ReadAllBytes(Path.Combine(root, file));
            if (byFile.Contains(file))
            {
                string old = File.ReadAllText(Path.Combine(root, file));
                StringBuilder text = new();
                int at = 0, line = 1;
                void Add(string part)
                {
                    text.Append(part);
                    line += part.Count(static c => c == '\n');
                }

                foreach ((int number, Mutant mutant) in byFile[file].OrderBy(static m => m.Value.Span.Start))
                {
                    Add(old[at..mutant.Span.Start]);
                    int first = line;
                    Add(string.Format(CultureInfo.InvariantCulture, mutant.Broken, number));
                    _places[number] = (first, line);
                    at = mutant.Span.End;
                }

                bytes = Encoding.UTF8.GetBytes(text.Append(old, at, old.Length - at).ToString());
            }

            Put(file, bytes);
            written.Add(file);
        }

        // Delete source files left from an earlier copy that the repository no longer has.
        foreach (string old in Directory.EnumerateFiles(folder, "*.cs", SearchOption.AllDirectories)
            .Select(f => Path.GetRelativePath(folder, f))
            .Where(f => !written.Contains(f) && !f.Split('/').Any(static p => p is "obj" or "bin")))
        {
            File.Delete(Path.Combine(folder, old));
        }

        Put("src/shared/Kapell.Base/MutantSwitch.cs", Resource("Switch.cs"));
        foreach (string test in tests)
        {
            Put($"tests/kubernetes/{test}/MutantHook.cs", Resource("Hook.cs"));
        }
    }

    // Writes the file only if its content differs, so that the build stays incremental.
    private void Put(string file, byte[] bytes)
    {
        string path = Path.Combine(folder, file);
        if (!File.Exists(path) || !File.ReadAllBytes(path).AsSpan().SequenceEqual(bytes))
        {
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllBytes(path, bytes);
            File.SetUnixFileMode(path, File.GetUnixFileMode(Path.Combine(root, File.Exists(Path.Combine(root, file)) ? file : "test")));
        }
    }

    private static byte[] Resource(string name)
    {
        using Stream stream = typeof(MutatedCopy).Assembly.GetManifestResourceStream(name)!;
        using MemoryStream bytes = new();
        stream.CopyTo(bytes);
        return bytes.ToArray();
    }

    [GeneratedRegex(@"^\s*(/[^(\n]*)\((\d+),\d+\): error", RegexOptions.Multiline)]
    private static partial Regex Error();
}
