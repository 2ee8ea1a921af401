using System.Runtime.Versioning;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Trees;
using Kapell.Kubelet.Usage;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Kubelet.Server;

/// <summary>Serves a <see cref="MomentCopy"/> of local-path volumes, with the rights of the <see cref="VolumeEndpoint"/>.</summary>
/// <param name="root">The folder of all volumes.</param>
[SupportedOSPlatform("linux")]
internal sealed class CopyEndpoint(string root, PodFreezer freezer, TimeProvider time)
{
    /// <summary>
    /// <c>/localVolumes/NAME/companions</c> lists the volumes that must be copied together, with commas between; none if no pod uses this
    /// one. It answers 204 if the volume is empty, and 410 if its folder is missing.
    /// </summary>
    public Task CompanionsAsync(HttpContext context, string volume)
    {
        if (!VolumeEndpoint.IsName(volume))
        {
            return KubeletServer.TextAsync(context, 400, "this is not the name of a local-path volume");
        }

        if (!VolumeFolder.HasFiles(Path.Combine(root, volume)))
        {
            context.Response.StatusCode = Exists(volume) ? 204 : 410;
            return Task.CompletedTask;
        }

        return KubeletServer.TextAsync(context, 200, string.Join(',', freezer.CompanionsOf(volume).Where(Exists)));
    }

    /// <summary>
    /// A POST to <c>/localVolumes/NAMES/copy</c> has the <see cref="FileStamp"/>s that the caller knows, and gets a
    /// <see cref="TreeArchive"/>.
    /// </summary>
    public async Task CopyAsync(HttpContext context, string[] volumes)
    {
        if (context.Request is not { Method: "POST", ContentLength: { } length } || !volumes.All(Exists))
        {
            await KubeletServer.TextAsync(context, 400, "a copy is a POST with a length, for local-path volumes of this node");
            return;
        }

        context.Features.GetRequiredFeature<IHttpBodyControlFeature>().AllowSynchronousIO = true;
        context.Response.ContentType = "application/octet-stream";
        await Task.Run(() => Send(context, volumes, length / FileStamp.Bytes), context.RequestAborted);
    }

    private bool Exists(string volume) => VolumeEndpoint.IsName(volume) && Directory.Exists(Path.Combine(root, volume));

    private void Send(HttpContext context, string[] volumes, long stamps)
    {
        using IDisposable? loan = RoomLoan.Take(root);
        using MomentCopy copy = new(root, volumes, time)
        {
            Pause = volumes.All(volume => freezer.CompanionsOf(volume) is []) ? null : meanwhile => freezer.Pause(volumes, meanwhile),
            Room = Room(),
        };
        BinaryReader known = new(new BufferedStream(context.Request.Body));
        for (long i = 0; i < stamps; i++)
        {
            copy.Skip(FileStamp.Read(known));
        }

        try
        {
            TreeArchive.Write(context.Response.Body, copy.Read(context.RequestAborted), context.RequestAborted);
        }
        catch when (context.Response.HasStarted)
        {
            context.Abort();
            throw;
        }
    }

    /// <summary>The spool leaves a sixth of the disk free, which is above the thresholds for evictions, or takes very little.</summary>
    private long Room() => FileSystemUsage.Of(root) is { } disk
        ? Math.Max(disk.AvailableBytes - (disk.CapacityBytes / 6), disk.AvailableBytes / 16) : long.MaxValue;
}
