using System.Formats.Tar;
using System.Net;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

internal enum VolumeContent
{
    Missing,
    Empty,
    Files,
}

/// <summary>Reads and fills the local-path volumes of other nodes, through the API server and their kubelets.</summary>
/// <param name="client">A client with an administrator's rights.</param>
internal sealed class NodeVolumes(KubeClient client, ClusterLayout layout, TimeProvider time)
{
    private const int SlowLineBytesPerSecond = 256 << 10;

    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(30);

    /// <summary>Adds the volumes of all other nodes to a backup. A node that fails costs only its own volumes.</summary>
    /// <param name="fetched">Gets the names of the volumes that other nodes have delivered.</param>
    /// <returns>A line for each claim whose files are missing or incomplete.</returns>
    [SupportedOSPlatform("linux")]
    public async Task<IReadOnlyList<string>> AddAllAsync(TarWriter tar, string server, HashSet<string> fetched, CancellationToken stopping)
    {
        List<string> leftOut = [];
        HashSet<string> silent = [];
        IReadOnlyList<LocalClaim> claims;
        try
        {
            claims = await LocalClaims.ListAsync(client, stopping);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return [$"the backup lacks the volumes of other nodes, which cannot be listed: {Polling.Reason(e)}"];
        }

        foreach (LocalClaim claim in claims.Where(static c => c.IsProvisioned))
        {
            string? fault = claim switch
            {
                _ when claim.Node == server => Path.Exists(Path.Combine(layout.Volumes, claim.Volume)) ? null : "its folder is missing",
                _ when silent.Contains(claim.Node) => "the node does not answer",
                _ => await AddAsync(tar, claim, silent, stopping),
            };
            if (fault is not null)
            {
                leftOut.Add(VisibleText.Line($"the backup lacks files of {claim}: {fault}"));
            }
            else if (claim.Node != server)
            {
                fetched.Add(claim.Volume);
            }
        }

        return leftOut;
    }

    public async Task<VolumeContent> LookAsync(LocalClaim claim, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(SilenceMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Get, claim, null, deadline.Token);
        return ContentOf(answer);
    }

    /// <summary>Sends a volume to its node, which refuses it if the volume has files there.</summary>
    /// <param name="folder">The local folder that holds the volume's folder.</param>
    [SupportedOSPlatform("linux")]
    public async Task FillAsync(LocalClaim claim, string folder, CancellationToken stopping)
    {
        await using FileStream spool = OpenSpool();
        await using (TarWriter tar = new(spool, TarEntryFormat.Pax, leaveOpen: true))
        {
            new VolumeArchive(folder).Write(tar, claim.Volume);
        }

        spool.Position = 0;
        using CancellationTokenSource deadline = new(SilenceMax + TimeSpan.FromSeconds(spool.Length / SlowLineBytesPerSecond), time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Put, claim, new StreamContent(spool), deadline.Token);
    }

    private static VolumeContent ContentOf(HttpResponseMessage answer) => answer.StatusCode switch
    {
        HttpStatusCode.Gone => VolumeContent.Missing,
        HttpStatusCode.NoContent => VolumeContent.Empty,
        _ => VolumeContent.Files,
    };

    private static IEnumerable<TarEntry> Entries(FileStream spool)
    {
        spool.Position = 0;
        using TarReader reader = new(spool, leaveOpen: true);
        while (reader.GetNextEntry() is { } entry)
        {
            yield return entry;
        }
    }

    /// <summary>Downloads and checks a volume before it adds any of it, because a broken entry would spoil the whole backup.</summary>
    /// <param name="silent">Gets the claim's node if that does not answer.</param>
    /// <returns>Why files are missing; null if none is.</returns>
    [SupportedOSPlatform("linux")]
    private async Task<string?> AddAsync(TarWriter tar, LocalClaim claim, HashSet<string> silent, CancellationToken stopping)
    {
        await using FileStream spool = OpenSpool();
        string[] others;
        try
        {
            VolumeContent content = await DownloadAsync(claim, spool, stopping);
            if (content != VolumeContent.Files)
            {
                return content == VolumeContent.Missing ? "its folder is missing" : null;
            }

            others = [.. Entries(spool).Where(entry => !VolumeArchive.IsOf(entry, claim.Volume)).Select(static entry => entry.Name)];
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            silent.Add(claim.Node);
            return "the node does not answer";
        }
        catch (Exception e) when (e is InvalidDataException or FormatException || Polling.IsTransient(e, stopping))
        {
            return Polling.Reason(e);
        }

        if (others is not [var end] || !end.StartsWith(VolumeArchive.EndPrefix, StringComparison.Ordinal))
        {
            return "the node's archive is incomplete, or has entries outside the volume";
        }

        foreach (TarEntry entry in Entries(spool).Where(entry => entry.Name != end))
        {
            entry.Name = $"nodes/{claim.Node}/{entry.Name}";
            tar.WriteEntry(entry);
        }

        return end == VolumeArchive.EndPrefix + "0" ? null : "its volume is a link, or has paths that are too deep or not named in UTF-8";
    }

    private async Task<VolumeContent> DownloadAsync(LocalClaim claim, FileStream spool, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(SilenceMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Get, claim, null, deadline.Token);
        Stream body = await answer.Content.ReadAsStreamAsync(deadline.Token);

        // The spool and its copy in the backup must leave room for the store.
        long bytesMax = new DriveInfo(layout.DataDir).AvailableFreeSpace / 3;
        byte[] buffer = new byte[64 << 10];
        while (await body.ReadAsync(buffer, deadline.Token) is > 0 and int count)
        {
            if (spool.Position > bytesMax)
            {
                throw new IOException($"it is larger than a third of the free space in {layout.DataDir}");
            }

            await spool.WriteAsync(buffer.AsMemory(0, count), stopping);
            deadline.CancelAfter(SilenceMax);
        }

        return ContentOf(answer);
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
    private async Task<HttpResponseMessage> SendAsync(HttpMethod method, LocalClaim claim, HttpContent? body, CancellationToken deadline)
    {
        string path = $"/api/v1/nodes/{Uri.EscapeDataString(claim.Node)}/proxy/localVolumes/{Uri.EscapeDataString(claim.Volume)}";
        using HttpRequestMessage request = new(method, new Uri(path, UriKind.Relative)) { Content = body };
        HttpResponseMessage answer = await client.SendAsync(request, deadline);
        if (answer.IsSuccessStatusCode || answer.StatusCode == HttpStatusCode.Gone)
        {
            return answer;
        }

        using (answer)
        {
            throw new IOException(answer.StatusCode == HttpStatusCode.NotFound
                ? $"node {claim.Node} is removed, or runs an older program"
                : $"node {claim.Node} is unreachable or refuses (HTTP {(int)answer.StatusCode})");
        }
    }
}
