using System.IO.Compression;

namespace Kapell.WebConsole.Http;

/// <summary>The page's static files, loaded from the zip archive that the build embeds.</summary>
internal sealed class PageFiles
{
    private readonly Dictionary<string, (string Type, byte[] Body)> _files = new(StringComparer.Ordinal);

    public PageFiles()
    {
        using Stream archive = typeof(PageFiles).Assembly.GetManifestResourceStream("page.zip")!; // the build always embeds page.zip
        using ZipArchive zip = new(archive);
        foreach (ZipArchiveEntry entry in zip.Entries)
        {
            using MemoryStream body = new();
            using Stream content = entry.Open();
            content.CopyTo(body);
            string path = entry.FullName == "index.html" ? "/" : "/" + entry.FullName.Replace('\\', '/');
            _files[path] = (TypeOf(entry.Name), body.ToArray());
        }
    }

    public (string Type, byte[] Body)? Find(string path) => _files.TryGetValue(path, out (string, byte[]) file) ? file : null;

    private static string TypeOf(string name) => Path.GetExtension(name) switch
    {
        ".html" => "text/html; charset=utf-8",
        ".css" => "text/css; charset=utf-8",
        ".svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
}
