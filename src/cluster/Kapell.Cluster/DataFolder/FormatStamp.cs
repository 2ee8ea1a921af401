using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Cluster.DataFolder;

/// <summary>
/// The format version of the data folder. An older program refuses to start on a newer format, because it could hide or lose data.
/// </summary>
/// <remarks>Raise <see cref="Known"/> with every change that an older program would misread. A new field
/// that it only ignores needs no new number.</remarks>
internal static class FormatStamp
{
    /// <summary>
    /// The newest format that this program reads. Format 1: secrets are encrypted (pki/encryption.yaml), and the node's pod CIDR and flags
    /// are saved (conf).
    /// </summary>
    public const int Known = 1;

    /// <summary>Checks the folder's format. Call it before anything else in the folder is read or written.</summary>
    /// <param name="version">This program's version.</param>
    /// <exception cref="UpException">The folder has a newer format, or the stamp is damaged.</exception>
    public static void Check(ClusterLayout layout, string version)
    {
        if (!File.Exists(layout.FormatFile))
        {
            return; // the folder predates the stamp, so every program can read it
        }

        try
        {
            using JsonDocument file = JsonDocument.Parse(File.ReadAllBytes(layout.FormatFile));
            long format = file.RootElement.Long("format");
            if (format > Known)
            {
                string writer = file.RootElement.Text("program");
                throw new UpException($"{layout.DataDir} was written by kapell {writer}, and kapell {version} would hide or lose a part of "
                    + $"it (format {format}, this program knows {Known})",
                    $"start kapell {writer} or a newer one; nothing was changed");
            }
        }
        catch (JsonException e)
        {
            throw new UpException($"{layout.FormatFile} is damaged: {e.Message}",
                "put it back from a copy; or remove it, if no newer kapell has run on this folder");
        }
    }

    /// <summary>Stamps the folder with this program's format and version. The caller holds the instance lock.</summary>
    public static void Write(ClusterLayout layout, string version) => PrivateFile.WritePublic(
        layout.FormatFile, Encoding.UTF8.GetBytes(new JsonObject { ["format"] = Known, ["program"] = version }.ToJsonString() + "\n"));
}
