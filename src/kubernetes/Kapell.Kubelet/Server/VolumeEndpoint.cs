using System.Formats.Tar;
using System.Runtime.Versioning;
using Kapell.Kubelet.LocalPath;
using Kapell.Storage;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Kubelet.Server;

/// <summary>
/// Serves the files of local-path volumes for backups, at <c>/localVolumes/NAME</c>. The caller needs <c>nodes/proxy</c>, which also allows
/// exec in every pod of the node.
/// </summary>
/// <param name="root">The folder of all volumes.</param>
[SupportedOSPlatform("linux")]
internal sealed class VolumeEndpoint(string root)
{
    /// <summary>
    /// GET returns a tar archive; 204 if the volume is empty, and 410 if its folder is missing. PUT fills a volume that has no files.
    /// </summary>
    public async Task ServeAsync(HttpContext context, string volume)
    {
        if (!volume.StartsWith("pvc-", StringComparison.Ordinal) || !volume.All(static c => char.IsAsciiLetterOrDigit(c) || c == '-'))
        {
            await KubeletServer.TextAsync(context, 400, "this is not the name of a local-path volume");
            return;
        }

        string folder = Path.Combine(root, volume);
        bool hasFiles = Directory.Exists(folder) && Directory.EnumerateFileSystemEntries(folder).Any();
        switch (context.Request.Method, hasFiles)
        {
            case ("GET", true):
                context.Features.GetRequiredFeature<IHttpBodyControlFeature>().AllowSynchronousIO = true;
                context.Response.ContentType = "application/x-tar";
                await Task.Run(() => Send(context, volume), context.RequestAborted);
                break;
            case ("GET", false):
                context.Response.StatusCode = Directory.Exists(folder) ? 204 : 410;
                break;
            case ("PUT", true):
                await KubeletServer.TextAsync(context, 409, "the volume has files, and none is overwritten");
                break;
            case ("PUT", false):
                await ReceiveAsync(context, volume);
                break;
            default:
                await KubeletServer.TextAsync(context, 405, "use GET or PUT");
                break;
        }
    }

    private void Send(HttpContext context, string volume)
    {
        using TarWriter tar = new(context.Response.Body, TarEntryFormat.Pax, leaveOpen: true);
        try
        {
            // The last entry tells the reader that the archive is complete, and how many paths it lacks.
            int leftOut = new VolumeArchive(root).Write(tar, volume).Count;
            tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, $"{VolumeArchive.EndPrefix}{leftOut}"));
        }
        catch
        {
            context.Abort();
            throw;
        }
    }

    /// <summary>Extracts beside the volume and renames, so that the volume appears whole or not at all.</summary>
    private async Task ReceiveAsync(HttpContext context, string volume)
    {
        string staging = Path.Combine(root, ".receiving-" + volume);
        string folder = Path.Combine(root, volume);
        FolderTree.Delete(staging); // left by a crash
        try
        {
            VolumeArchive archive = new(staging);
            await using TarReader tar = new(context.Request.Body, leaveOpen: true);
            while (await tar.GetNextEntryAsync(copyData: false, context.RequestAborted) is { } entry)
            {
                if (!VolumeArchive.IsOf(entry, volume))
                {
                    throw new InvalidDataException("the archive has an entry that is no file, folder or link of this volume");
                }

                await archive.ExtractAsync(entry);
            }

            archive.Complete();
            if (Directory.Exists(folder))
            {
                Directory.Delete(folder); // fails unless it is empty
            }

            DurableFile.Rename(Path.Combine(staging, volume), folder);
        }
        finally
        {
            FolderTree.Delete(staging);
        }
    }
}
