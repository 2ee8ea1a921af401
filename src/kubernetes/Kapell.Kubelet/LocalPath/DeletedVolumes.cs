using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Kubelet.LocalPath;

/// <summary>The folder of a deleted volume. Its name is <c>VOLUME.NUMBER.UNTIL.CLAIM</c>, with the time in Unix seconds.</summary>
/// <param name="Number">The order of the deletions, which no clock can confuse.</param>
/// <param name="Claim">The UID of the volume's last claim. A restored volume keeps its name, but its claim gets a new UID.</param>
internal sealed record DeletedVolume(string Path, string Volume, long Number, long Until, string Claim)
{
    public string Name => System.IO.Path.GetFileName(Path);
}

/// <summary>Says which deletion of a volume a restore takes.</summary>
/// <param name="Claim">The UID of the claim that is restored.</param>
/// <param name="IsExact">True if a backup has the volume too. That is better than an empty folder, or one of another claim.</param>
internal sealed record WantedDeletion(string Claim, bool IsExact)
{
    private const string Exact = ";exact";

    public static WantedDeletion Last { get; } = new("", IsExact: false);

    /// <summary>Names the deletion of a volume's own claim. A cluster that is restored to before it has that same claim again.</summary>
    /// <returns>Null unless the volume is bound.</returns>
    public static WantedDeletion? Of(KubeObject volume) =>
        volume.Status.Text("phase") == "Bound" && volume.Spec.Get("claimRef").Text("uid") is { Length: > 0 } claim
            ? new(claim, IsExact: true) : null;

    /// <summary>Reads the value of <see cref="DeletedVolumes.Header"/>.</summary>
    public static WantedDeletion Parse(string? header) =>
        header is null ? Last : new(header.Split(';')[0], header.EndsWith(Exact, StringComparison.Ordinal));

    public string ToHeader() => IsExact ? Claim + Exact : Claim;
}

/// <summary>
/// The folders of deleted local-path volumes, from which <c>kapell restore</c> undoes a deletion. Each change is one rename, so several
/// processes may use them at once.
/// </summary>
/// <param name="volumes">The folder of all volumes.</param>
internal sealed class DeletedVolumes(string volumes)
{
    public const string FolderName = ".deleted";

    /// <summary>The annotation of a StorageClass that says how long the files of its deleted volumes stay.</summary>
    public const string Annotation = "kapell.io/keep-deleted";

    /// <summary>The header by which a kubelet says that it keeps a deleted volume, and a server what it wants.</summary>
    public const string Header = "Kapell-Volume-Deleted";

    /// <summary>Stands for the claim of a folder that a move has copied. No undo takes such a folder.</summary>
    public const string Replaced = "replaced";

    /// <summary>Stands for the claim of a folder that a restore has replaced. Commands ask before they cause its erasure.</summary>
    public const string Rewound = "rewound";

    /// <summary>The folder beside the volumes' one in which a restore or a verification has its temporary files.</summary>
    public const string Scratch = "restore-aside";

    /// <summary>Stands for the claim of a folder that may be a stale copy.</summary>
    private const string NoClaim = "none";

    /// <summary>The prefix that replaces <c>pvc-</c> when the erasure begins, so that no restore takes a part of the files.</summary>
    private const string Erasing = "old-";

    public static readonly TimeSpan UsualKeep = TimeSpan.FromDays(7);

    public string Folder { get; } = Path.Combine(volumes, FolderName);

    /// <summary>True while there is a <see cref="Scratch"/> folder. A running server deletes that of a killed command.</summary>
    public bool IsRoomBorrowed => Directory.Exists(Path.Combine(DurableFile.ParentOf(volumes), Scratch));

    /// <summary>True while a copy has a <see cref="RoomLoan"/>.</summary>
    public bool IsCopyRunning => OperatingSystem.IsLinux() && RoomLoan.Exists(volumes);

    public static bool IsBeingErased(DeletedVolume deleted) => deleted.Volume.StartsWith(Erasing, StringComparison.Ordinal);

    /// <summary>Lists the folders, the first deletion first. An entry with any other name is not ours, and is left alone.</summary>
    public List<DeletedVolume> List()
    {
        try
        {
            return [.. Directory.GetFileSystemEntries(Folder).Select(Parse).OfType<DeletedVolume>().OrderBy(static d => d.Number)];
        }
        catch (DirectoryNotFoundException)
        {
            return [];
        }
    }

    /// <summary>Returns the volume's deletion with the wanted claim, or else its last one; null if none will do.</summary>
    public DeletedVolume? Find(string volume, WantedDeletion wanted)
    {
        List<DeletedVolume> all = List().FindAll(deleted => deleted.Volume == volume && deleted.Claim is not (Replaced or Rewound));
        if (wanted.IsExact)
        {
            return all.FindLast(deleted => deleted.Claim == UidOf(wanted.Claim) && VolumeFolder.HasFiles(deleted.Path));
        }

        return all.FindLast(deleted => deleted.Claim == wanted.Claim) ?? all.LastOrDefault();
    }

    /// <summary>
    /// Finds the deletion that a restore of the cluster has gone back behind: that of a bound volume's own claim, or else the last one
    /// since the volume was created. An undo after the restored time has given that deletion's claim another UID.
    /// </summary>
    [SupportedOSPlatform("linux")]
    public WantedDeletion? FindUndone(KubeObject volume)
    {
        if (WantedDeletion.Of(volume) is not { } own)
        {
            return null;
        }

        DeletedVolume? exact = Find(volume.Name, own);
        if ((exact ?? Find(volume.Name, WantedDeletion.Last)) is not { Claim: not NoClaim } kept || !VolumeFolder.HasFiles(kept.Path))
        {
            return null;
        }

        // A volume that has moved since that deletion has newer files elsewhere.
        DateTimeOffset deleted = DateTimeOffset.FromUnixTimeSeconds(VolumeFolder.ChangedAt(kept.Path));
        bool isOutdated = VolumeHold.LastMoveOf(volume)?.Time > deleted;
        bool isOfThisVolume = exact is not null
            || (KubeTime.TryParse(volume.Metadata.Text("creationTimestamp"), out DateTimeOffset created) && deleted > created);
        return isOfThisVolume && !isOutdated ? new WantedDeletion(kept.Claim, IsExact: true) : null;
    }

    /// <summary>Moves a volume's folder here.</summary>
    /// <returns>False if there is nothing to keep, or the disk is too full for the rename.</returns>
    public bool TryKeep(string volume, string claim, DateTimeOffset until)
    {
        string folder = Path.Combine(volumes, volume);

        // The provisioner leaves an empty folder when it must repeat a deletion. That must not hide the files of the first attempt.
        if (!Directory.Exists(folder) || (!VolumeFolder.HasFiles(folder) && Find(volume, WantedDeletion.Last) is not null))
        {
            return false;
        }

        try
        {
            long number = (List().LastOrDefault()?.Number ?? 0) + 1;
            string owner = claim is Replaced or Rewound ? claim : UidOf(claim);
            Directory.CreateDirectory(Folder);
            DurableFile.SyncName(Folder);
            DurableFile.Rename(folder, PathOf(new("", volume, number, Math.Max(0, until.ToUnixTimeSeconds()), owner)));
            return true;
        }
        catch (IOException e) when (DiskError.IsFull(e))
        {
            return false;
        }
    }

    /// <summary>Makes the folder that <see cref="Find"/> returns the volume again.</summary>
    /// <returns>False if they are not kept.</returns>
    /// <exception cref="IOException">The volume has files, or the erasure has just begun.</exception>
    public bool TryTakeBack(string volume, WantedDeletion wanted)
    {
        if (Find(volume, wanted) is not { } deleted)
        {
            return false;
        }

        VolumeFolder.Vacate(Path.Combine(volumes, volume));
        UnsyncedFile.Rename(deleted.Path, Path.Combine(volumes, volume));
        DurableFile.SyncName(Path.Combine(volumes, volume)); // not the former name, whose folder Tidy may just have removed
        return true;
    }

    /// <exception cref="IOException">A file cannot be deleted, or a restore has just taken the folder.</exception>
    public void Erase(DeletedVolume deleted)
    {
        string path = PathOf(deleted with { Volume = Erasing + deleted.Volume[Erasing.Length..] });
        if (!IsBeingErased(deleted))
        {
            DurableFile.Rename(deleted.Path, path);
        }

        FolderTree.Delete(path);
    }

    /// <summary>Removes <see cref="Folder"/> if it is empty.</summary>
    public void Tidy()
    {
        try
        {
            Directory.Delete(Folder);
        }
        catch (IOException e) when (e is DirectoryNotFoundException || DiskError.IsNotEmpty(e))
        {
            // The folder is gone already, or still in use.
        }
    }

    /// <returns>Null if the path's name is not that of a deleted volume.</returns>
    public static DeletedVolume? Parse(string path)
    {
        static long? Number(string text) =>
            long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : null;

        if (Path.GetFileName(path).Split('.') is not [.. var name, string first, string second, string claim]
            || Number(first) is not { } order || Number(second) is not { } until)
        {
            return null;
        }

        string volume = string.Join('.', name);
        bool isOurs = volume.StartsWith("pvc-", StringComparison.Ordinal) || volume.StartsWith(Erasing, StringComparison.Ordinal);
        return isOurs ? new DeletedVolume(path, volume, order, until, claim) : null;
    }

    private static string UidOf(string claim) => Guid.TryParseExact(claim, "D", out Guid uid) ? $"{uid}" : NoClaim;

    private string PathOf(DeletedVolume deleted) => Path.Combine(Folder,
        string.Create(CultureInfo.InvariantCulture, $"{deleted.Volume}.{deleted.Number}.{deleted.Until}.{deleted.Claim}"));
}
