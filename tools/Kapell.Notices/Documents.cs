using System.Text;
using System.Text.Json.Nodes;

namespace Kapell.Notices;

/// <summary>The two forms of the list of dependencies: for people, and as CycloneDX for scanners.</summary>
internal static class Documents
{
    public static string Notices(IReadOnlyList<Dependency> shipped)
    {
        StringBuilder text = new(File.ReadAllText("NOTICE") + "\n");
        void AddSection(string title, string content) => text.Append($"\n{new string('=', 80)}\n{title}\n\n{content.Trim()}\n");
        text.AppendJoin("", shipped.Select(static d => $"{d.Name} {d.Version}, {d.License}: {d.Copyright}\n"));
        foreach (string license in shipped.Select(static d => d.License).Distinct())
        {
            // A new kind of license fails here, until somebody has read it and added its file.
            string file = license == "Apache-2.0" ? "LICENSE" : $"packaging/licenses/{license}.txt";
            AddSection($"{license}, with the copyright holders above", File.ReadAllText(file));
        }

        foreach (IGrouping<string, string> same in from d in shipped from file in d.NoticeFiles group d.Name by File.ReadAllText(file))
        {
            AddSection("From " + string.Join(", ", same), same.Key);
        }

        return text.ToString().ReplaceLineEndings("\n");
    }

    public static string Sbom(string version, IReadOnlyList<Dependency> shipped) => new JsonObject
    {
        ["bomFormat"] = "CycloneDX",
        ["specVersion"] = "1.6",
        ["version"] = 1,
        ["metadata"] = new JsonObject
        {
            ["component"] = new JsonObject { ["type"] = "application", ["name"] = "kapell", ["version"] = version },
        },
        ["components"] = new JsonArray([.. shipped.Select(Component)]),
    } + "\n";

    private static JsonObject Component(Dependency dependency) => new()
    {
        ["type"] = "library",
        ["name"] = dependency.Name,
        ["version"] = dependency.Version,
        ["purl"] = $"pkg:nuget/{dependency.Name}@{dependency.Version}",
        ["copyright"] = dependency.Copyright,
        ["licenses"] = new JsonArray(new JsonObject { ["license"] = new JsonObject { ["id"] = dependency.License } }),
    };
}
