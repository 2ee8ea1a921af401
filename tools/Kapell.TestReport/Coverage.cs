using System.Xml.Linq;

namespace Kapell.TestReport;

/// <summary>Lists the lines of <c>src</c> that no test reached.</summary>
internal static class Coverage
{
    private const int FilesShown = 30;

    public static void Print(string list, string[] reports)
    {
        SourceFile[] files = [.. Read(reports).OrderByDescending(static file => file.Missed)];
        if (files.Length == 0)
        {
            throw new InvalidDataException("The coverage reports name no file in this checkout's src.");
        }

        File.WriteAllLines(list, files.Where(static f => f.Missed > 0).Select(static f => $"{f.Path}: {string.Join(' ', Gaps(f))}"));
        Console.WriteLine("== lines that no test reached, by project");
        foreach (IGrouping<string, SourceFile> project in files.GroupBy(ProjectOf).OrderBy(static p => p.Key))
        {
            Console.WriteLine($"{project.Sum(static f => f.Missed),6} of {project.Sum(static f => f.Reached.Count),6}  {project.Key}");
        }

        Console.WriteLine($"== the files with the most such lines; {list} has all line numbers");
        foreach (SourceFile file in files.Take(FilesShown))
        {
            Console.WriteLine($"{file.Missed,6} of {file.Reached.Count,6}  {file.Path}");
        }
    }

    private static string ProjectOf(SourceFile file) =>
        file.Path.Split('/').First(static name => name.StartsWith("Kapell", StringComparison.Ordinal));

    private static IEnumerable<SourceFile> Read(string[] reports)
    {
        IEnumerable<IGrouping<string, XElement>> classesByFile = reports
            .SelectMany(static report => XDocument.Load(report).Descendants("class"))
            .GroupBy(static type => Path.GetRelativePath(".", (string)type.Attribute("filename")!))
            .Where(static file => file.Key.StartsWith("src/", StringComparison.Ordinal))
            .Where(static file => !file.Key.Contains("/obj/", StringComparison.Ordinal));
        foreach (IGrouping<string, XElement> file in classesByFile)
        {
            SortedDictionary<int, bool> reached = [];
            foreach (XElement line in file.Descendants("line"))
            {
                int number = (int)line.Attribute("number")!;
                reached[number] = reached.GetValueOrDefault(number) || (long)line.Attribute("hits")! > 0;
            }

            yield return new SourceFile(file.Key, reached);
        }
    }

    /// <summary>Returns the runs of unreached lines, such as "7" and "12-19".</summary>
    private static List<string> Gaps(SourceFile file)
    {
        List<string> gaps = [];
        int? first = null;
        foreach ((int line, bool isReached) in file.Reached)
        {
            if (isReached)
            {
                first = null;
            }
            else if (first is null)
            {
                first = line;
                gaps.Add($"{line}");
            }
            else
            {
                gaps[^1] = $"{first}-{line}";
            }
        }

        return gaps;
    }

    private sealed record SourceFile(string Path, SortedDictionary<int, bool> Reached)
    {
        public int Missed => Reached.Count(static line => !line.Value);
    }
}
