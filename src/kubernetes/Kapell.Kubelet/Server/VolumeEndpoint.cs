using System.Formats.Tar;
using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Trees;
using Kapell.Kubelet.Usage;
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
                Stream body = context.Request.Body;
                await ReceiveAsync(context, [volume],
                    _ => isTar ? VolumeArchive.Read(body, volume, isFromKubelet: false) : TreeArchive.Read(body));
                break;
            case ("PUT" or "POST", true):
                await KubeletServer.TextAsync(context, 409, "the volume has files, and none is overwritten");
                break;
            default:
                await KubeletServer.TextAsync(context, 405, "use GET, PUT or POST");
                break;
        }
    }

    /// <summary>
    /// A PUT to <c>/localVolumes/NAMES/replacement</c> replaces the files of several held volumes together. Its <see cref="TreeArchive"/>
    /// has one <see cref="VolumePart"/> for each, in the same order.
    /// </summary>
    public async Task ReplaceAsync(HttpContext context, string[] volumes)
    {
        if (context.Request.Method != "PUT" || !context.Request.Headers.ContainsKey(VolumeHold.Header) || !volumes.All(IsName))
        {
            await KubeletServer.TextAsync(context, 400, "use PUT, with the names of local-path volumes and their hold");
            return;
        }

        context.Features.GetRequiredFeature<IHttpBodyControlFeature>().AllowSynchronousIO = true;
        using IEnumerator<TreeEntry> entries = TreeArchive.Read(context.Request.Body).GetEnumerator();
        bool hasMore = await Task.Run(entries.MoveNext, context.RequestAborted);
        await ReceiveAsync(context, volumes, ReadPart);

        IEnumerable<TreeEntry> ReadPart(string volume)
        {
            if (!hasMore || entries.Current != new VolumePart(volume))
            {
                throw new InvalidDataException($"the archive lacks {volume}");
            }

            while ((hasMore = entries.MoveNext()) && entries.Current is not VolumePart)
            {
                yield return entries.Current;
            }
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

    /// <summary>Builds the volumes, and answers with a line for each: its <see cref="TreeBuilder.Shortfall"/>, or nothing.</summary>
    /// <param name="read">Gives the entries of each volume in turn.</param>
    private async Task ReceiveAsync(HttpContext context, string[] volumes, Func<string, IEnumerable<TreeEntry>> read)
    {
        string[] staging = [.. volumes.Select(volume => ReceivingFolders.PathOf(root, volume)).Where(ReceivingFolders.TryTake)];
        string? answer;
        try
        {
            answer = staging.Length < volumes.Length ? null : await Task.Run(BuildAsync, context.RequestAborted);
        }
        finally
        {
            Array.ForEach(staging, ReceivingFolders.Release);
        }

        await (answer is null ? KubeletServer.TextAsync(context, 409, "another request is filling the volume")
            : context.Response.WriteAsync(answer, context.RequestAborted));

        async Task<string> BuildAsync()
        {
            using VolumeReplacement replacement = new(root, node, client, freezer, time);
            string[] shortfalls = [.. volumes.Select(volume => replacement.Build(volume, read(volume)) ?? "")];
            await replacement.CommitAsync(context.Request.Headers[VolumeHold.Header].FirstOrDefault(), context.RequestAborted);
            return string.Join('\n', shortfalls.Select(static line => line.ReplaceLineEndings(" ")));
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
