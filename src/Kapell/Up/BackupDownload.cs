using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cli.Up;

/// <summary>
/// Downloads a backup that is in a bucket, and deletes it at the end. The credentials come from the environment, so this machine needs no
/// cluster state.
/// </summary>
/// <param name="source">The URL of a copy, or a path, for which nothing is downloaded.</param>
/// <param name="parent">The folder that takes the download.</param>
/// <param name="elsewhere">The value of <c>--download-dir</c>, which takes it instead; null for none.</param>
internal sealed class BackupDownload(string source, string parent, string? elsewhere) : IDisposable
{
    /// <summary>A backup without volumes is rarely larger, and must be readable on a short disk too.</summary>
    private const long SmallBytes = 64 << 20;
    private const int RoundsMax = 100;

    private readonly string _path = Path.Combine(parent, DataPart.Download);
    private DownloadFolder? _folder;

    /// <summary>Gives the bytes that a folder's disk can spare. The default is for a disk that no running node shares.</summary>
    public Func<string, long> RoomIn { get; init; } = static _ => long.MaxValue;

    public BucketOpener Open { get; init; } = BackupSource.OpenBucket;

    public Func<Uri, Dictionary<string, string>> SettingsOf { get; init; } = BackupSource.SettingsOf;

    /// <summary>True once <see cref="FetchRepositoryAsync"/> has downloaded one.</summary>
    public bool HasRepository { get; private set; }

    private long Room => elsewhere is null ? RoomIn(parent) : long.MaxValue;

    private string RoomAdvice => $"If {elsewhere ?? parent} lacks room, --{DownloadFolder.Flag} names a folder on another disk";

    /// <summary>The <see cref="RoomIn"/> of a disk that a running node shares.</summary>
    public static long RoomBesideNode(string folder)
    {
        DriveInfo disk = new(folder);
        return CopyRoom.ForRestore(disk.AvailableFreeSpace, disk.TotalSize);
    }

    /// <returns>The path of the backup.</returns>
    /// <exception cref="UpException">The copy does not exist or does not fit, or access is denied.</exception>
    public async Task<string> FetchAsync(bool withLog, CancellationToken stopping)
    {
        if (BackupSource.UrlOf(source) is not { } copy)
        {
            return source;
        }

        if (!copy.AbsolutePath.EndsWith(ClusterBackup.Ending, StringComparison.Ordinal)
            && await FindNewestAsync(new Uri(source.TrimEnd('/') + "/"), stopping) is { } newest)
        {
            throw new UpException($"{copy} is a folder of backups", VisibleText.Line($"name one of them; the newest is {newest}"));
        }

        string file = Path.Combine(_path, "copy" + ClusterBackup.Ending), name = Uri.UnescapeDataString(copy.Segments[^1]);
        using IBucket bucket = Open(SettingsOf(new Uri(copy, ".")));
        Directory.CreateDirectory(parent);
        _folder = new DownloadFolder(_path, elsewhere);
        Directory.CreateDirectory(_path);
        foreach (string ending in withLog ? (string[])["", BackupLog.Ending] : [""])
        {
            try
            {
                await using FileStream target = UnsyncedFile.Create(file + ending, DurableFile.Private);
                await using LimitedFile limited = new(target, Math.Max(Room, SmallBytes));
                await bucket.GetAsync(name + ending, limited, stopping);
            }
            catch (IOException e)
            {
                string next = ending.Length > 0 ? "without --at, the backup needs no log"
                    : "check the name, and that the credentials may read it";
                throw new UpException($"{copy}{ending} cannot be read: {e.Message}", $"{next}. {RoomAdvice}");
            }
        }

        return file;
    }

    /// <summary>Downloads the repository to which a downloaded copy links, beside it.</summary>
    /// <param name="file">The result of <see cref="FetchAsync"/>.</param>
    public async Task FetchRepositoryAsync(string file, string phrase, CancellationToken stopping)
    {
        if (BackupSource.UrlOf(source) is not { } copy || !NeedsRepository(file, phrase))
        {
            return;
        }

        string name = Uri.UnescapeDataString(copy.Segments[^1]), server = name[..Math.Max(0, name.LastIndexOf('-'))];
        string beside = Path.Combine(_path, VolumeRepository.NameOf(phrase));
        using IBucket bucket = Open(SettingsOf(new Uri(copy, ".")));
        using Repository repository = new(beside, phrase);
        try
        {
            IReadOnlyList<(string Name, long Bytes)> objects = await bucket.ListAsync(stopping);
            RepositoryMirror Mirror() => new(repository, bucket, BackupCopies.PrefixOf(server, beside), objects) { Resumes = true };
            if (Mirror().Bytes > Room)
            {
                throw new IOException($"this disk cannot spare {Mirror().Bytes >> 20} MiB");
            }

            for (int round = 1; !HasRepository; round++)
            {
                try
                {
                    await Mirror().DownloadAsync(stopping);
                    HasRepository = true;
                }
                catch (IOException) when (round < RoundsMax)
                {
                    // A running server may have pruned the bucket meanwhile, and moved blobs into new packs.
                    (IReadOnlyList<(string Name, long Bytes)> before, objects) = (objects, await bucket.ListAsync(stopping));
                    if (!before.Except(objects).Any())
                    {
                        throw;
                    }
                }
            }
        }
        catch (IOException e)
        {
            throw new UpException($"the volumes of {copy} cannot be downloaded: {e.Message}",
                $"check that the credentials may list the bucket. {RoomAdvice}");
        }
    }

    public void Dispose() => _folder?.Dispose();

    /// <summary>True also if a volume was empty or not delivered, because it may have a later snapshot.</summary>
    private static bool NeedsRepository(string file, string phrase) => ClusterBackup.ReadLinks(file, phrase).Count > 0
        || ClusterBackup.ReadTable(file, phrase, TimeProvider.System).Table.Any(static row => row is { Offset: <= 0, HasFiles: false });

    /// <returns>The URL of the newest backup of any server in a bucket's folder; null if it has none, or is no folder.</returns>
    private async Task<string?> FindNewestAsync(Uri place, CancellationToken stopping)
    {
        try
        {
            using IBucket bucket = Open(SettingsOf(place));
            string? newest = (await bucket.ListAsync(stopping)).Select(static copy => copy.Name)
                .Where(static name => name.EndsWith(ClusterBackup.Ending, StringComparison.Ordinal))
                .MaxBy(static name => name[(name.LastIndexOf('-') + 1)..], StringComparer.Ordinal);
            return newest is null ? null : $"{place}{newest}";
        }
        catch (IOException)
        {
            return null; // The download reports the bucket's refusal.
        }
    }

    /// <summary>Counts as it writes, because credentials that may read a copy need not be allowed to list its size.</summary>
    private sealed class LimitedFile(FileStream file, long bytesMax) : OneWayStream(FileAccess.Write)
    {
        public override void Write(ReadOnlySpan<byte> buffer)
        {
            if (file.Position + buffer.Length > bytesMax)
            {
                throw new IOException($"this disk cannot spare more than {bytesMax >> 20} MiB");
            }

            file.Write(buffer);
        }
    }
}
