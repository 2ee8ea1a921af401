using System.Xml.Linq;
using Xunit;

namespace Kapell.Tidy;

/// <summary>The table of projects in docs/ARCHITECTURE.md must match the project files.</summary>
public sealed class ProjectReferenceTests
{
    private const string KubernetesClient = "Kapell.Machinery Kapell.Core Kapell.Client";

    /// <summary>What the projects of each folder of <c>src</c> may use beside each other: folders, or single projects.</summary>
    private static readonly Dictionary<string, string> Arrows = new()
    {
        ["shared"] = "",
        ["etcd"] = "shared",
        ["kubernetes"] = "shared",
        ["consul"] = $"shared etcd {KubernetesClient}",
        ["hosting"] = $"shared {KubernetesClient} Kapell.Component",
        ["cluster"] = "shared etcd kubernetes consul hosting",
        ["learn"] = "shared etcd kubernetes cluster",
        ["sdk"] = "shared etcd kubernetes cluster",
        ["Kapell"] = "shared etcd kubernetes consul hosting cluster learn",
    };

    private static readonly (string From, string To)[] SingleArrows =
    [
        ("Kapell.Etcd.Server", "Kapell.Machinery"), // the reader of settings
        ("Kapell.ApiServer", "Kapell.Etcd.Client"),
        ("Kapell.ApiServer", "Kapell.Etcd.Rpc"), // the client of Shortcut
    ];

    [Fact]
    public void The_systems_use_each_other_only_along_the_arrows()
    {
        Dictionary<string, string> folders = Repository.Files("*.csproj", "src")
            .ToDictionary(Repository.ProjectOf, static file => Repository.Relative(file).Split('/')[1]);
        List<string> wrong = [];
        foreach ((string project, string[] references) in References())
        {
            string[] allowed = [folders[project], .. Arrows[folders[project]].Split(' ')];
            wrong.AddRange(references
                .Where(used => !allowed.Contains(used) && !allowed.Contains(folders[used]) && !SingleArrows.Contains((project, used)))
                .Select(used => $"{project} -> {used}"));
        }

        Assert.Empty(wrong);
    }

    [Fact]
    public void Projects_match_the_zones_and_references_in_the_architecture_table()
    {
        SortedDictionary<string, string> drawn = new(Table(), StringComparer.Ordinal);
        SortedDictionary<string, string> built = new(Projects(), StringComparer.Ordinal);
        Assert.NotEmpty(drawn);
        Assert.Equal(string.Join('\n', drawn.Select(p => p.Key + ": " + p.Value)),
            string.Join('\n', built.Select(p => p.Key + ": " + p.Value)));
    }

    [Fact]
    public void Project_references_have_no_cycle()
    {
        Dictionary<string, string[]> arrows = References();
        HashSet<string> settled = [];
        while (settled.Count < arrows.Count)
        {
            string[] free = [.. arrows.Where(a => !settled.Contains(a.Key) && a.Value.All(settled.Contains)).Select(a => a.Key)];
            Assert.NotEmpty(free);
            settled.UnionWith(free);
        }
    }

    private static Dictionary<string, string[]> References() =>
        Projects().ToDictionary(p => p.Key, p => p.Value.Split(" -> ")[1].Split(", ", StringSplitOptions.RemoveEmptyEntries));

    private static Dictionary<string, string> Table()
    {
        Dictionary<string, string> rooms = new(StringComparer.Ordinal);
        foreach (string line in File.ReadLines(Path.Combine(Repository.Root, "docs/ARCHITECTURE.md"))
            .Where(l => l.StartsWith("| `Kapell", StringComparison.Ordinal)))
        {
            string[] cells = [.. line.Split('|').Select(c => c.Trim())];
            string name = cells[1].Trim('`');
            string[] arrows = [.. cells[3].Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
                .Select(a => "Kapell." + a).Order(StringComparer.Ordinal)];
            rooms.Add(name, cells[2] + " -> " + string.Join(", ", arrows));
        }

        return rooms;
    }

    private static Dictionary<string, string> Projects()
    {
        Dictionary<string, string> rooms = new(StringComparer.Ordinal);
        foreach (string file in Repository.Files("*.csproj", "src"))
        {
            XDocument project = XDocument.Load(file);
            string zone = project.Descendants("KapellZone").Single().Value;
            IEnumerable<string> arrows = project.Descendants("ProjectReference")
                .Where(r => (string?)r.Attribute("ReferenceOutputAssembly") != "false")
                .Select(r => Path.GetFileNameWithoutExtension(r.Attribute("Include")!.Value.Replace('\\', '/')))
                .Order(StringComparer.Ordinal);
            rooms.Add(Path.GetFileNameWithoutExtension(file), zone + " -> " + string.Join(", ", arrows));
        }

        return rooms;
    }
}
