using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>The last import, build or push of one tag in one folder.</summary>
/// <param name="Archive">The archive's file name; null for a push.</param>
/// <param name="SharedId">
/// In the shared folder, a random id. In a cluster's own folder, the id that the shared folder had for the tag at that moment, or null. A
/// difference between the two proves, without a clock, that the shared import is the later one.
/// </param>
/// <param name="IsForAllNodes">True if nodes that lack the tag load it too.</param>
internal sealed record ImportRecord(string? Archive, string? SharedId, bool IsForAllNodes);

/// <summary>The <see cref="ImportRecord"/>s of a folder of archives. Each is a file of its own, so imports need no lock.</summary>
/// <param name="report">Is told of damaged records, which count as missing.</param>
internal sealed class ImportRecords(string folder, Action<string> report)
{
    private string Folder => Path.Combine(folder, ".imports");

    public ImportRecord? Find(string image)
    {
        string file = FileOf(image);
        if (!File.Exists(file))
        {
            return null;
        }

        try
        {
            JsonElement record = JsonElement.Parse(File.ReadAllBytes(file));
            string? TextOf(string field) => record.Text(field) is { Length: > 0 } text ? text : null;
            return new ImportRecord(TextOf("archive"), TextOf("sharedId"), record.Bool("forAllNodes"));
        }
        catch (Exception e) when (e is IOException or JsonException)
        {
            report($"{file} cannot be read: {e.Message}; import {image} again");
            return null;
        }
    }

    public void Write(string image, ImportRecord record)
    {
        JsonObject json = new()
        {
            ["image"] = image,
            ["archive"] = record.Archive,
            ["sharedId"] = record.SharedId,
            ["forAllNodes"] = record.IsForAllNodes,
        };
        Directory.CreateDirectory(Folder);
        DurableFile.SyncName(Folder);
        DurableFile.WriteText(FileOf(image), json.ToJsonString(), DurableFile.Public);
    }

    public void Remove(string image) => FolderTree.Delete(FileOf(image));

    private string FileOf(string image) => Path.Combine(Folder, Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(image))));
}
