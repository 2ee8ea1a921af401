namespace Kapell.Mutants;

/// <summary>Draws random mutants: first a source line, then one of the mutations possible on that line.</summary>
internal static class MutantSampler
{
    private const int AttemptsMax = 1_000_000;

    public static IReadOnlyList<Mutant> Draw(string root, IEnumerable<string> projects, string only, int seed, int count)
    {
        string[] files =
        [
            .. projects.Select(p => Path.Combine(root, "src", "kubernetes", p))
                .SelectMany(static p => Directory.EnumerateFiles(p, "*.cs", SearchOption.AllDirectories))
                .Select(f => Path.GetRelativePath(root, f)).Where(static f => !f.Split('/').Any(static p => p is "obj" or "bin"))
                .Where(f => only.Split(',').Any(o => f.StartsWith(o, StringComparison.Ordinal))).Order(StringComparer.Ordinal),
        ];
        string[] texts = [.. files.Select(f => File.ReadAllText(Path.Combine(root, f)))];
        int[] lines = [.. texts.Select(static t => t.Count(static c => c == '\n'))];
        Dictionary<int, IReadOnlyList<Mutant>> candidates = [];
#pragma warning disable CA5394 // The random choice of lines is not security-sensitive.
        Random random = new(seed);
        List<Mutant> drawn = [];
        for (int attempts = 0; drawn.Count < count; attempts++)
        {
            if (files.Length == 0 || attempts > AttemptsMax)
            {
                throw new InvalidOperationException(
                    $"--only \"{only}\" leaves fewer than {count} mutants; name more files or lower --count");
            }

            int line = random.Next(lines.Sum()), file = 0;
            for (; line >= lines[file]; file++)
            {
                line -= lines[file];
            }

            if (!candidates.TryGetValue(file, out IReadOnlyList<Mutant>? all))
            {
                candidates[file] = all = Candidates.Of(files[file], texts[file]);
            }

            Mutant[] here = [.. all.Where(m => m.Line == line + 1)];
            if (here.Length > 0 && here[random.Next(here.Length)] is var next
                && !drawn.Any(d => d.File == next.File && d.Span.OverlapsWith(next.Span)))
            {
                drawn.Add(next);
            }
        }
#pragma warning restore CA5394

        return drawn;
    }
}
