using System.Runtime.InteropServices;
using System.Text.Json;
using System.Xml.Linq;

namespace Kapell.Notices;

/// <summary>Somebody else's work that a packaged program contains.</summary>
/// <param name="License">An SPDX identifier.</param>
/// <param name="Folder">The folder with the work's own files of licenses and notices.</param>
internal sealed record Dependency(string Name, string Version, string License, string Copyright, string Folder)
{
    public IEnumerable<string> NoticeFiles => Directory.GetFiles(Folder).Order(StringComparer.Ordinal).Where(static file =>
        Path.GetFileName(file).StartsWith("LICENSE", StringComparison.OrdinalIgnoreCase)
        || Path.GetFileName(file).Contains("NOTICE", StringComparison.OrdinalIgnoreCase));

    /// <summary>The frameworks that Native AOT links into the program. The SDK's root is three levels above a framework.</summary>
    public static IEnumerable<Dependency> OfRuntime() =>
        from name in (string[])["Microsoft.NETCore.App", "Microsoft.AspNetCore.App"]
        select new Dependency(name, Environment.Version.ToString(), "MIT", ".NET Foundation and Contributors",
            Path.Combine(RuntimeEnvironment.GetRuntimeDirectory(), "../../.."));

    /// <summary>The packages with libraries. Analyzers and build tools have none, and are not shipped.</summary>
    public static IEnumerable<Dependency> OfLockFile(string file, string cache)
    {
        JsonElement frameworks = JsonElement.Parse(File.ReadAllText(file)).GetProperty("dependencies");
        foreach (JsonProperty package in frameworks.EnumerateObject().First().Value.EnumerateObject())
        {
            // The SDK chooses the version of its trimmer, so another SDK's cache lacks the one of the lock file.
            if (!package.Value.TryGetProperty("resolved", out JsonElement version) || package.Name == "Microsoft.NET.ILLink.Tasks")
            {
                continue;
            }

            string id = package.Name.ToLowerInvariant(), folder = Path.Combine(cache, id, version.ToString());
            XElement manifest = XElement.Load(Path.Combine(folder, id + ".nuspec"));
            string? Field(string name) => manifest.Descendants(manifest.Name.Namespace + name).FirstOrDefault()?.Value;
            if (Directory.Exists(Path.Combine(folder, "lib")))
            {
                string license = Field("license") ?? throw new InvalidDataException($"{package.Name} names no license");
                yield return new Dependency(package.Name, version.ToString(), license, Field("copyright") ?? Field("authors")!, folder);
            }
        }
    }
}
