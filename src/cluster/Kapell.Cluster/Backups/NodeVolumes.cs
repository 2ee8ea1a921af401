using System.Buffers;
using System.Formats.Tar;
using System.IO.Pipelines;
using System.Net;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

internal enum VolumeContent
{
    Missing,
    Empty,
    Files,
}

/// <summary>The bytes of a volume, and the free and all bytes of its disk.</summary>
internal sealed record VolumeUsage(long Bytes, long DiskFree, long DiskBytes);

/// <summary>Reads and fills the local-path volumes of other nodes, through the API server and their kubelets.</summary>
/// <param name="client">A client with an administrator's rights.</param>
internal sealed class NodeVolumes(KubeClient client, ClusterLayout layout, TimeProvider time)
{
    private const int SlowLineBytesPerSecond = 64 << 10; // also a thousand empty files
    private const int AnswerBytesMax = 16 << 10, ListBytesMax = 16 << 20;

    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(30), SurveyMax = TimeSpan.FromMinutes(5);

    /// <summary>Streams a volume from its node.</summary>
    /// <param name="read">Gets the volume's entries if it has files. Their enumeration blocks the thread.</param>
    /// <exception cref="OperationCanceledException">The node is silent for too long.</exception>
    [SupportedOSPlatform("linux")]
    public async Task<VolumeContent> ReadAsync(LocalClaim claim, Action<IEnumerable<TreeEntry>> read, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(SilenceMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Get, claim, null, deadline.Token);
        if (ContentOf(answer) == VolumeContent.Files)
        {
            using Download body = new(await answer.Content.ReadAsStreamAsync(deadline.Token), deadline, layout.DataDir);
            await Task.Run(
                () => read(IsTar(answer) ? VolumeArchive.Read(body, claim.Volume, isFromKubelet: true) : TreeArchive.Read(body)), stopping);
        }

        return ContentOf(answer);
    }

    /// <summary>Asks which volumes a node copies together with one that has files.</summary>
    /// <returns>No companions if no pod uses the volume, and null if the node makes no copies of one moment.</returns>
    public async Task<(VolumeContent Content, string[] Companions)?> FindCompanionsAsync(LocalClaim claim, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(SilenceMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpRequestMessage request = new(HttpMethod.Get, RouteOf(claim, "/companions"));
        using HttpResponseMessage answer = await client.SendAsync(request, deadline.Token);
        if (answer.StatusCode == HttpStatusCode.NotFound)
        {
            return null;
        }

        await DemandAsync(answer, claim, deadline.Token);
        await answer.Content.LoadIntoBufferAsync(AnswerBytesMax, deadline.Token);
        string names = await answer.Content.ReadAsStringAsync(deadline.Token);
        return (ContentOf(answer), names.Split(',', StringSplitOptions.RemoveEmptyEntries));
    }

    /// <summary>Streams a <see cref="MomentCopy"/> of some claims of one node.</summary>
    /// <param name="known">See <see cref="MomentCopy.Skip"/>.</param>
    /// <param name="mayFillDisk">True if the reader watches the free space itself, or if the node is this machine.</param>
    /// <param name="read">Gets the entries. Their enumeration blocks the thread.</param>
    /// <exception cref="OperationCanceledException">The node is silent for too long.</exception>
    public async Task CopyAsync(IReadOnlyList<LocalClaim> claims, IEnumerable<FileStamp> known, bool mayFillDisk,
        Action<IEnumerable<TreeEntry>> read, CancellationToken stopping)
    {
        await using Spool stamps = new(layout.DataDir);
        BinaryWriter writer = new(new BufferedStream(stamps));
        foreach (FileStamp stamp in known)
        {
            stamp.Write(writer);
        }

        writer.Flush();
        stamps.Position = 0;
        using CancellationTokenSource deadline = new(SilenceMax + TimeSpan.FromSeconds(stamps.Length / SlowLineBytesPerSecond), time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        LocalClaim all = Joined(claims);
        using HttpRequestMessage request = new(HttpMethod.Post, RouteOf(all, "/copy")) { Content = new StreamContent(stamps) };
        using HttpResponseMessage answer = await client.SendAsync(request, deadline.Token);
        await DemandAsync(answer, all, deadline.Token);
        Stream content = await answer.Content.ReadAsStreamAsync(deadline.Token);
        using Download body = new(content, deadline, mayFillDisk ? null : layout.DataDir);
        await Task.Run(() => read(TreeArchive.Read(body)), stopping);
    }

    public async Task<VolumeContent> LookAsync(LocalClaim claim, CancellationToken stopping) => (await AskAsync(claim, stopping)).Content;

    /// <summary>True if a volume without files has an earlier folder among its node's <see cref="DeletedVolumes"/>.</summary>
    public async Task<bool> IsKeptAsync(LocalClaim claim, WantedDeletion wanted, CancellationToken stopping) =>
        (await AskAsync(claim, stopping, wanted)).IsKept;

    /// <summary>Lists a node's <see cref="DeletedVolumes"/>, which it measures for that.</summary>
    /// <returns>None for a node that keeps none, such as a simulated one or one of an earlier release.</returns>
    public async Task<KeptFolder[]> ListKeptAsync(string node, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(SurveyMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        LocalClaim all = new("", DeletedVolumes.FolderName, node, IsProvisioned: true);
        using HttpRequestMessage request = new(HttpMethod.Get, RouteOf(all, ""));
        using HttpResponseMessage answer = await client.SendAsync(request, deadline.Token);
        if (answer.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.BadRequest)
        {
            return [];
        }

        await DemandAsync(answer, all, deadline.Token);
        await answer.Content.LoadIntoBufferAsync(ListBytesMax, deadline.Token);
        string lines = await answer.Content.ReadAsStringAsync(deadline.Token);
        return [.. lines.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(KeptFolder.Parse)];
    }

    /// <summary>Streams one of a node's <see cref="DeletedVolumes"/>.</summary>
    /// <param name="read">Gets the entries. Their enumeration blocks the thread.</param>
    public async Task ReadKeptAsync(string node, DeletedVolume kept, Action<IEnumerable<TreeEntry>> read, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(SilenceMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        LocalClaim all = new("", DeletedVolumes.FolderName, node, IsProvisioned: true);
        using HttpRequestMessage request = new(HttpMethod.Get, RouteOf(all, "/" + Uri.EscapeDataString(kept.Name)));
        using HttpResponseMessage answer = await client.SendAsync(request, deadline.Token);
        await DemandAsync(answer, all, deadline.Token);
        if (answer.StatusCode == HttpStatusCode.Gone)
        {
            throw new IOException($"{node} has just erased its folder of {kept.Volume}");
        }

        using Download body = new(await answer.Content.ReadAsStreamAsync(deadline.Token), deadline, dataDir: null);
        await Task.Run(() => read(TreeArchive.Read(body)), stopping);
    }

    /// <summary>Lets a node take a volume back from its <see cref="DeletedVolumes"/>.</summary>
    /// <returns>False if the node has erased the files.</returns>
    public async Task<bool> TryTakeBackAsync(LocalClaim claim, WantedDeletion wanted, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(SilenceMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Post, claim, null, deadline.Token, wanted);
        return answer.IsSuccessStatusCode;
    }

    /// <summary>Sends a volume to its node, which refuses it if the volume has files there.</summary>
    /// <param name="folder">The local folder that holds the volume's folder.</param>
    /// <returns>How the volume on the node differs from the local one; null if it does not.</returns>
    [SupportedOSPlatform("linux")]
    public async Task<string?> FillAsync(LocalClaim claim, string folder, CancellationToken stopping)
    {
        if (!(await AskAsync(claim, stopping)).IsTar)
        {
            return await FillAsync(claim, TreeWalker.Read(folder, claim.Volume), hold: null, stopping);
        }

        await using FileStream spool = OpenSpool();
        await using (TarWriter tar = new(spool, TarEntryFormat.Pax, leaveOpen: true))
        {
            if (new VolumeArchive(folder).Write(tar, claim.Volume).Count > 0)
            {
                throw new IOException($"the older program on {claim.Node} cannot take all its paths; upgrade that node");
            }
        }

        spool.Position = 0;
        using CancellationTokenSource deadline = new(SilenceMax + TimeSpan.FromSeconds(spool.Length / SlowLineBytesPerSecond), time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Put, claim, new StreamContent(spool), deadline.Token);
        return $"the older program on {claim.Node} keeps no hard links, holes, special files or extended attributes";
    }

    /// <summary>Streams a tree into a volume on its node.</summary>
    /// <param name="entries">Their enumeration may block, and has ended when this returns.</param>
    /// <param name="hold">The volume's <see cref="VolumeHold"/>, with which its files are replaced. Null: it must have none.</param>
    /// <returns>How the volume on the node differs from the tree; null if it does not.</returns>
    public async Task<string?> FillAsync(LocalClaim claim, IEnumerable<TreeEntry> entries, string? hold, CancellationToken stopping) =>
        await PutAsync(claim, "", entries, hold, stopping) is { Length: > 0 } difference ? difference : null;

    /// <summary>Replaces the files of some held volumes of one node. The node changes none before it has the trees of all.</summary>
    /// <param name="entries">A <see cref="VolumePart"/> and a tree for each claim, in their order.</param>
    /// <returns>For each claim, how its volume differs from the tree; empty if it does not.</returns>
    public async Task<string[]> ReplaceAsync(
        IReadOnlyList<LocalClaim> claims, IEnumerable<TreeEntry> entries, string hold, CancellationToken stopping) =>
        (await PutAsync(Joined(claims), "/replacement", entries, hold, stopping)).Split('\n');

    /// <summary>Measures a volume, which may be missing, and its node's disk.</summary>
    public async Task<VolumeUsage> MeasureAsync(LocalClaim claim, TimeSpan within, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(within, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpRequestMessage request = new(HttpMethod.Get, RouteOf(claim, "/usage"));
        using HttpResponseMessage answer = await client.SendAsync(request, deadline.Token);
        await DemandAsync(answer, claim, deadline.Token);
        await answer.Content.LoadIntoBufferAsync(AnswerBytesMax, deadline.Token);
        return (await answer.Content.ReadAsStringAsync(deadline.Token)).Split(' ') is [var used, var free, var all]
            && long.TryParse(used, out long bytes) && long.TryParse(free, out long left) && long.TryParse(all, out long capacity)
            ? new VolumeUsage(bytes, left, capacity) : throw new IOException($"node {claim.Node} gives no sizes");
    }

    /// <returns>A sentence if the node would erase the folder of a deleted claim for so many bytes; else null.</returns>
    [SupportedOSPlatform("linux")]
    public async Task<string?> FindErasureAsync(string node, long bytes, CancellationToken stopping)
    {
        KeptFolder[] kept = bytes == 0 ? []
            : Array.FindAll(await ListKeptAsync(node, stopping), static folder => folder.Deleted.Claim != DeletedVolumes.Replaced);
        string Erases(string why, KeptFolder[] folders) => $"{why}, {node} will ERASE the kept files of "
            + $"{CountedNoun.Of(folders.Length, "deleted or restored claim")}, "
            + $"such as volumes/{DeletedVolumes.FolderName}/{folders[0].Deleted.Name}";
        if (Array.FindAll(kept, folder => folder.Room < bytes) is [_, ..] erased)
        {
            return Erases("for lack of room", erased);
        }

        long inodes = kept.Length > 0 ? kept[0].SpareInodes : long.MaxValue;
        return inodes < bytes / SnapshotReader.DiskBlockBytes ? Erases($"if it gets more than {Math.Max(0, inodes)} files", kept) : null;
    }

    /// <returns>Null for a node of an earlier release, which does not tell its room.</returns>
    public async Task<WriteLimit?> FindLimitAsync(string node, CancellationToken stopping)
    {
        try
        {
            VolumeUsage disk = await MeasureAsync(new LocalClaim("", "pvc-none", node, IsProvisioned: true), SilenceMax, stopping);
            return WriteLimit.OfDisk(node, disk.DiskFree, disk.DiskBytes);
        }
        catch (MissingRouteException)
        {
            return null; // If the node is removed instead, the write reports that.
        }
    }

    private static bool IsTar(HttpResponseMessage answer) => !answer.Headers.Contains(TreeArchive.Header);

    private static VolumeContent ContentOf(HttpResponseMessage answer) => answer.StatusCode switch
    {
        HttpStatusCode.Gone => VolumeContent.Missing,
        HttpStatusCode.NoContent => VolumeContent.Empty,
        _ => VolumeContent.Files,
    };

    private async Task<(VolumeContent Content, bool IsTar, bool IsKept)> AskAsync(
        LocalClaim claim, CancellationToken stopping, WantedDeletion? wanted = null)
    {
        using CancellationTokenSource deadline = new(SilenceMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Get, claim, null, deadline.Token, wanted);
        return (ContentOf(answer), IsTar(answer), answer.Headers.Contains(DeletedVolumes.Header));
    }

    private async Task<string> PutAsync(
        LocalClaim claim, string ending, IEnumerable<TreeEntry> entries, string? hold, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(Timeout.InfiniteTimeSpan, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        Pipe pipe = new(new PipeOptions(pauseWriterThreshold: 1 << 20, resumeWriterThreshold: 1 << 19, minimumSegmentSize: 64 << 10));
        Task writing = Task.Run(() => Upload.Write(entries, pipe.Writer, deadline), CancellationToken.None);
        try
        {
            StreamContent body = new(pipe.Reader.AsStream(), Extent.BytesMax);
            using HttpRequestMessage request = new(HttpMethod.Put, RouteOf(claim, ending)) { Content = body };
            request.Headers.Add(TreeArchive.Header, TreeArchive.Version);
            if (hold is not null)
            {
                request.Headers.Add(VolumeHold.Header, hold);
            }

            using HttpResponseMessage answer = await client.SendAsync(request, deadline.Token);
            string text = await ReadTextAsync(answer, deadline.Token);
            if (!answer.IsSuccessStatusCode)
            {
                string reason = answer.StatusCode == HttpStatusCode.NotFound ? "it is removed, or runs an older program" : text.Trim();
                throw new IOException($"node {claim.Node} has not taken the files (HTTP {(int)answer.StatusCode}): {reason}");
            }

            return text;
        }
        finally
        {
            await deadline.CancelAsync();
            await writing; // A fault of the tree has broken the request off, and is the one to report.
        }
    }

    /// <summary>Opens a file without a name, so that no crash leaves a volume's files behind.</summary>
    private FileStream OpenSpool()
    {
        string path = Path.Combine(layout.DataDir, $"volume-{Guid.NewGuid():n}");
        UnsyncedFile.Create(path, DurableFile.Private).Dispose();
        FileStream spool = new(path, FileMode.Open, FileAccess.ReadWrite);
        File.Delete(path);
        return spool;
    }

    /// <exception cref="IOException">The API server or the kubelet refuses the request.</exception>
    private async Task<HttpResponseMessage> SendAsync(
        HttpMethod method, LocalClaim claim, HttpContent? body, CancellationToken deadline, WantedDeletion? wanted = null)
    {
        using HttpRequestMessage request = new(method, RouteOf(claim, "")) { Content = body };
        request.Headers.Add(TreeArchive.Header, TreeArchive.Version);
        if (wanted is not null)
        {
            request.Headers.Add(DeletedVolumes.Header, wanted.ToHeader());
        }

        HttpResponseMessage answer = await client.SendAsync(request, deadline);
        await DemandAsync(answer, claim, deadline);
        return answer;
    }

    private static LocalClaim Joined(IReadOnlyList<LocalClaim> claims) =>
        claims[0] with { Volume = string.Join(',', claims.Select(static claim => claim.Volume)) };

    private static Uri RouteOf(LocalClaim claim, string ending) => new(
        $"/api/v1/nodes/{Uri.EscapeDataString(claim.Node)}/proxy/localVolumes/{Uri.EscapeDataString(claim.Volume)}{ending}",
        UriKind.Relative);

    private static async Task DemandAsync(HttpResponseMessage answer, LocalClaim claim, CancellationToken deadline)
    {
        if (answer.IsSuccessStatusCode || answer.StatusCode == HttpStatusCode.Gone)
        {
            return;
        }

        using (answer)
        {
            if (answer.StatusCode == HttpStatusCode.NotFound)
            {
                throw new MissingRouteException($"node {claim.Node} is removed, or runs an older program");
            }

            string reason = (await ReadTextAsync(answer, deadline)).Trim();
            throw new IOException($"node {claim.Node} is unreachable or refuses (HTTP {(int)answer.StatusCode}): {reason}");
        }
    }

    /// <summary>Reads a kubelet's short answer, or the message of the API server's Status.</summary>
    private static async Task<string> ReadTextAsync(HttpResponseMessage answer, CancellationToken deadline)
    {
        await answer.Content.LoadIntoBufferAsync(AnswerBytesMax, deadline);
        byte[] body = await answer.Content.ReadAsByteArrayAsync(deadline);
        return answer.Content.Headers.ContentType?.MediaType == "application/json" && body is [(byte)'{', ..]
            ? new KubeObject(body).Root.Text("message") : Encoding.UTF8.GetString(body);
    }

    private sealed class MissingRouteException(string message) : IOException(message);

    /// <summary>The body of a node's answer, with a deadline for each read.</summary>
    /// <param name="dataDir">The folder in which the answer must leave room for the store; null for no limit.</param>
    private sealed class Download(Stream body, CancellationTokenSource deadline, string? dataDir) : OneWayStream(FileAccess.Read)
    {
        private readonly byte[] _buffer = new byte[Extent.BytesMax];
        private long _room = dataDir is null ? long.MaxValue : new DriveInfo(dataDir).AvailableFreeSpace / 3 * 2;

        public override int Read(Span<byte> buffer)
        {
            deadline.CancelAfter(SilenceMax);
            int count = body.ReadAsync(_buffer, 0, Math.Min(buffer.Length, _buffer.Length), deadline.Token).GetAwaiter().GetResult();
            deadline.CancelAfter(Timeout.InfiniteTimeSpan); // A slow local disk is not the node's silence.
            _room -= count;
            if (_room < 0)
            {
                throw new IOException($"it is larger than two thirds of the free space in {dataDir}");
            }

            _buffer.AsSpan(0, count).CopyTo(buffer);
            return count;
        }
    }

    /// <summary>The body of a request to a node, with a deadline for each write and for the answer.</summary>
    private sealed class Upload(PipeWriter pipe, CancellationTokenSource deadline) : OneWayStream(FileAccess.Write)
    {
        /// <summary>A node syncs its disk before it answers.</summary>
        private static readonly TimeSpan StallMax = TimeSpan.FromMinutes(2), AnswerMax = TimeSpan.FromMinutes(10);

        /// <summary>Ends quietly when the deadline is cancelled, because the request then has a fault of its own.</summary>
        public static void Write(IEnumerable<TreeEntry> entries, PipeWriter pipe, CancellationTokenSource deadline)
        {
            try
            {
                using Upload body = new(pipe, deadline);
                TreeArchive.Write(body, entries, deadline.Token);
                deadline.CancelAfter(AnswerMax);
                pipe.Complete();
            }
            catch (OperationCanceledException e) when (deadline.IsCancellationRequested)
            {
                pipe.Complete(e);
            }
            catch (Exception e)
            {
                pipe.Complete(e);
                throw;
            }
        }

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            deadline.CancelAfter(StallMax);
            pipe.Write(buffer);
            pipe.FlushAsync(deadline.Token).AsTask().GetAwaiter().GetResult();
            deadline.CancelAfter(Timeout.InfiniteTimeSpan); // The source has deadlines of its own.
        }
    }
}
