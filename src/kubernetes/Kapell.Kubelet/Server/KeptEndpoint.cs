using System.Runtime.Versioning;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Kubelet.Usage;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Kubelet.Server;

/// <summary>Serves a node's <see cref="DeletedVolumes"/>, to the callers of <see cref="VolumeEndpoint"/>.</summary>
[SupportedOSPlatform("linux")]
internal sealed class KeptEndpoint(DeletedVolumes deleted)
{
    /// <summary><c>/localVolumes/.deleted</c> has a line for each <see cref="KeptFolder"/>.</summary>
    public async Task ListAsync(HttpContext context)
    {
        List<KeptFolder> folders = await Task.Run(() => DeletedVolumeSweeper.Survey(deleted, FileSystemUsage.Of), context.RequestAborted);
        await KubeletServer.TextAsync(context, 200, string.Join('\n', folders.Select(static folder => folder.ToLine())));
    }

    /// <summary><c>/localVolumes/.deleted/NAME</c> gives a folder as a <see cref="TreeArchive"/>; 410 if it is erased.</summary>
    public async Task SendAsync(HttpContext context, string name)
    {
        if (deleted.List().Find(volume => volume.Name == name && !DeletedVolumes.IsBeingErased(volume)) is not { } kept)
        {
            await KubeletServer.TextAsync(context, 410, "the folder is erased");
            return;
        }

        context.Features.GetRequiredFeature<IHttpBodyControlFeature>().AllowSynchronousIO = true;
        try
        {
            await Task.Run(() => TreeArchive.Write(context.Response.Body, Read(kept), context.RequestAborted), context.RequestAborted);
        }
        catch
        {
            context.Abort();
            throw;
        }
    }

    /// <summary>An erasure begins with a rename, so a folder that still has its name has lost no file during the walk.</summary>
    private IEnumerable<TreeEntry> Read(DeletedVolume kept)
    {
        foreach (TreeEntry entry in TreeWalker.Read(deleted.Folder, kept.Name))
        {
            if (entry is FolderEnd && !Directory.Exists(kept.Path))
            {
                throw new IOException($"{kept.Name} has just been erased");
            }

            yield return entry;
        }
    }
}
