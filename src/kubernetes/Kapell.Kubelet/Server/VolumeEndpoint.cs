using System.Formats.Tar;
using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Component;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Trees;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;
using Kapell.Storage;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Kubelet.Server;

/// <summary>
/// Serves the files of local-path volumes for backups, at <c>/localVolumes/NAME</c>. The caller needs <c>nodes/proxy</c>, which also allows
/// exec in every pod of the node.
/// </summary>
/// <param name="root">The folder of all volumes.</param>
/// <param name="client">Null on a node without an API server.</param>
[SupportedOSPlatform("linux")]
internal sealed class VolumeEndpoint(string root, string node, KubeClient? client, PodFreezer freezer, TimeProvider time)
{
    public static bool IsName(string volume) =>
        volume.StartsWith("pvc-", StringComparison.Ordinal) && volume.All(static c => char.IsAsciiLetterOrDigit(c) || c == '-');

    /// <summary>
    /// GET returns an archive; 204 if the volume is empty, and 410 if its folder is missing. PUT fills a volume that has no files. The
    /// archive is a <see cref="TreeArchive"/> if the request has that format's header, and tar otherwise. POST takes such a volume back
    /// from the <see cref="DeletedVolumes"/>. A PUT with the volume's <see cref="VolumeHold"/> replaces its files, which join those.
    /// </summary>
    public async Task ServeAsync(HttpContext context, string volume)
    {
        if (!IsName(volume))
        {
            await KubeletServer.TextAsync(context, 400, "this is not the name of a local-path volume");
            return;
        }

        string folder = Path.Combine(root, volume);
        bool hasFiles = VolumeFolder.HasFiles(folder);
        bool isTar = context.Request.Headers[TreeArchive.Header].FirstOrDefault() != TreeArchive.Version;
        if (!isTar)
        {
            context.Response.Headers[TreeArchive.Header] = TreeArchive.Version;
        }

        WantedDeletion wanted = WantedDeletion.Parse(context.Request.Headers[DeletedVolumes.Header].FirstOrDefault());
        context.Features.GetRequiredFeature<IHttpBodyControlFeature>().AllowSynchronousIO = true;
        switch (context.Request.Method, hasFiles)
        {
            case ("GET", true):
                context.Response.ContentType = isTar ? "application/x-tar" : "application/octet-stream";
                await Task.Run(() => Send(context, volume, isTar), context.RequestAborted);
                break;
            case ("GET", false):
                context.Response.StatusCode = Directory.Exists(folder) ? 204 : 410;
                if (new DeletedVolumes(root).Find(volume, wanted) is not null)
                {
                    context.Response.Headers[DeletedVolumes.Header] = "true";
                }

                break;
            case ("POST", false):
                context.Response.StatusCode = new DeletedVolumes(root).TryTakeBack(volume, wanted) ? 204 : 410;
                break;
            case ("PUT", true) when context.Request.Headers.ContainsKey(VolumeHold.Header):
            case ("PUT", false):
                await ReceiveAsync(context, volume, isTar);
                break;
            case ("PUT" or "POST", true):
                await KubeletServer.TextAsync(context, 409, "the volume has files, and none is overwritten");
                break;
            default:
                await KubeletServer.TextAsync(context, 405, "use GET, PUT or POST");
                break;
        }
    }

    private void Send(HttpContext context, string volume, bool isTar)
    {
        try
        {
            if (!isTar)
            {
                TreeArchive.Write(context.Response.Body, TreeWalker.Read(root, volume), context.RequestAborted);
                return;
            }

            // The last entry tells the reader that the archive is complete, and how many paths it lacks.
            using TarWriter tar = new(context.Response.Body, TarEntryFormat.Pax, leaveOpen: true);
            int leftOut = new VolumeArchive(root).Write(tar, volume).Count;
            tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, $"{VolumeArchive.EndPrefix}{leftOut}"));
        }
        catch
        {
            context.Abort();
            throw;
        }
    }

    /// <summary>Builds the volume, and answers with its <see cref="TreeBuilder.Shortfall"/>.</summary>
    private async Task ReceiveAsync(HttpContext context, string volume, bool isTar)
    {
        string staging = ReceivingFolders.PathOf(root, volume);
        if (!ReceivingFolders.TryTake(staging))
        {
            await KubeletServer.TextAsync(context, 409, "another request is filling the volume");
            return;
        }

        string? shortfall;
        try
        {
            shortfall = await Task.Run(BuildAsync, context.RequestAborted);
        }
        finally
        {
            ReceivingFolders.Release(staging);
        }

        await context.Response.WriteAsync(shortfall ?? "", context.RequestAborted);

        async Task<string?> BuildAsync()
        {
            Stream body = context.Request.Body;
            using TreeBuilder builder = new(staging);
            builder.Build(isTar ? VolumeArchive.Read(body, volume, isFromKubelet: false) : TreeArchive.Read(body));
            if (context.Request.Headers[VolumeHold.Header].FirstOrDefault() is { } hold)
            {
                builder.Sync(); // so that the volume is without a folder only for a moment
                await SetAsideAsync(volume, hold, context.RequestAborted);
            }

            VolumeFolder.Vacate(Path.Combine(root, volume));
            builder.Commit(Path.Combine(root, volume));
            return builder.Shortfall.Summary;
        }
    }

    /// <exception cref="IOException">The caller has lost its hold, or a pod still uses the files.</exception>
    private async Task SetAsideAsync(string volume, string hold, CancellationToken cancellation)
    {
        KubeObject? current = client is null ? null : await client.FindAsync(Resources.PersistentVolumes, new("", volume), cancellation);
        if (current is null || VolumeHold.Of(current) != hold)
        {
            throw new IOException("another command has taken the volume over");
        }

        if (freezer.CompanionsOf(volume) is not [])
        {
            throw new IOException("a pod uses the volume");
        }

        if (MountTable.AtOrBelow(Path.Combine(root, volume)) is [var mount, ..])
        {
            throw new IOException($"{mount} is a mount point; unmount it first");
        }

        if (!VolumeFolder.HasFiles(Path.Combine(root, volume)))
        {
            return;
        }

        bool isOwn = VolumeHold.NodesOf(current).Contains(node);
        string mark = isOwn ? DeletedVolumes.Rewound : DeletedVolumes.Replaced;
        if (!isOwn && VolumeFolder.MayBeOnlyPlace(root, current, node))
        {
            VolumeFolder.SetAside(root, volume);
        }
        else if (!new DeletedVolumes(root).TryKeep(volume, mark, time.GetUtcNow() + DeletedVolumes.UsualKeep))
        {
            throw new IOException("the disk is too full to set the volume's files aside");
        }
    }

    /// <summary><c>/localVolumes/NAME/usage</c> gives the bytes of the volume, and the free and all bytes of its disk.</summary>
    public async Task UsageAsync(HttpContext context, string volume)
    {
        if (!IsName(volume))
        {
            await KubeletServer.TextAsync(context, 400, "this is not the name of a local-path volume");
            return;
        }

        string folder = Path.Combine(root, volume);
        using OpenFolder? open = Directory.Exists(folder) ? OpenFolder.Open(folder) : null;
        long used = open is null ? 0 : await Task.Run(open.BytesUsed, context.RequestAborted);
        FileSystemUsage disk = FileSystemUsage.Of(root) ?? FileSystemUsage.Of(DurableFile.ParentOf(root))
            ?? throw new IOException($"the disk of {root} cannot be measured");
        await KubeletServer.TextAsync(context, 200, $"{used} {disk.AvailableBytes} {disk.CapacityBytes}");
    }
}
