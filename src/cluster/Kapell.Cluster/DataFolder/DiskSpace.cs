using Kapell.Base;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Usage;
using Kapell.Storage;

namespace Kapell.Cluster.DataFolder;

/// <summary>The free space on etcd's disk. When the disk is full, etcd accepts no new objects.</summary>
internal sealed record DiskSpace(string Folder, long FreeBytes, long TotalBytes)
{
    private const long LowMin = 512L << 20;
    private const long LowMax = 5L << 30;
    private const double LowShare = 0.05;
    private const long LogBytesMin = 64L << 20, LogBytesMax = 1L << 30;
    private const long StartBytes = 16 << 20;
    private const int LogParts = 32, LowInodesMax = 100_000;

    /// <summary>
    /// True if less than 5% of the disk is free. The threshold is between 512 MiB and 5 GiB: 5% of a large disk lasts for days.
    /// </summary>
    public bool IsLow => LacksInodes || FreeBytes < Math.Clamp((long)(TotalBytes * LowShare), LowMin, LowMax);

    /// <summary>The free and all inodes; both 0 on a file system without a limit.</summary>
    public (long Free, long All) Inodes { get; init; }

    /// <summary>True if the store has given up its reserve, and has not got it back.</summary>
    public bool WasFull { get; init; }

    private bool LacksInodes => Inodes.Free < Math.Min((long)(Inodes.All * LowShare), LowInodesMax);

    /// <summary>The warning for low disk space, with the remedy.</summary>
    public UpException Warning => LacksInodes
        ? new($"the disk under {Folder} has {Inodes.Free} inodes left of {Inodes.All}; without any, this server stops",
            $"delete files there; du --inodes --threshold 1000 {ShellText.Quote(Folder)} shows the folders that have many")
        : new($"the disk under {Folder} has {FreeBytes >> 20} MiB left of {TotalBytes >> 20}; when it is full, this server takes no new "
            + "objects" + (WasFull ? ". It was full, and takes none until at least 320 MiB are free" : ""), RoomAdvice);

    /// <summary>Once other files have taken its reserve, a store with value files refuses the update that begins a deletion.</summary>
    private string RoomAdvice => FreeBytes > 4 * StartBytes ? "make room there: kubectl delete what is not needed, or enlarge the disk"
        : "make room there: kubectl delete what is not needed. If that is refused, enlarge the disk or delete files by hand, "
            + $"but none in etcd; du -xh --threshold 100M {ShellText.Quote(Folder)} shows the largest folders";

    /// <summary>The default ceiling of each of audit log, history and change logs. Some file systems report no size.</summary>
    public long LogBytes => TotalBytes > 0 ? Math.Clamp(TotalBytes / LogParts, LogBytesMin, LogBytesMax) : LogBytesMax;

    /// <summary>The <see cref="LogBytes"/> of a data folder, which need not exist while flags are only checked.</summary>
    public static long LogBytesOf(ClusterLayout layout) => Directory.Exists(layout.DataDir) ? Of(layout).LogBytes : LogBytesMax;

    /// <summary>
    /// Releases the store's reserve on a full disk, as the store itself would, and then some of the runtime's. A start writes small files
    /// before either runs.
    /// </summary>
    /// <param name="hasPods">Tells whether containers run, which may take the room at once.</param>
    public static void ReleaseReserveIfFull(ClusterLayout layout, Func<bool> hasPods)
    {
        if (new FileInfo(layout.StoreReserve) is { Exists: true, Length: > 0 }
            && new DriveInfo(layout.Etcd).AvailableFreeSpace < StartBytes)
        {
            UnsyncedFile.Write(layout.StoreReserve, []);
        }

        ReleaseRuntimeReserveIfFull(layout, hasPods);
    }

    /// <inheritdoc cref="ReleaseReserveIfFull" path="/param"/>
    public static void ReleaseRuntimeReserveIfFull(ClusterLayout layout, Func<bool> hasPods)
    {
        // While containers run, half of the reserve stays for a start after kapell down, and for their deletion.
        if (new RuntimeReserve(layout.Kubelet) is { Exists: true, IsDiskFull: true } runtime && (runtime.IsAboveHalf || !hasPods()))
        {
            runtime.Release();
        }
    }

    public static DiskSpace Of(ClusterLayout layout) =>
        In(layout.DataDir) with { WasFull = new FileInfo(layout.StoreReserve) is { Exists: true, Length: 0 } };

    public static DiskSpace In(string folder)
    {
        DriveInfo drive = new(folder);
        FileSystemUsage? usage = Platform.IsLinux ? FileSystemUsage.Of(folder) : null;
        return new DiskSpace(folder, drive.AvailableFreeSpace, drive.TotalSize)
        {
            Inodes = (usage?.InodesFree ?? 0, usage?.Inodes ?? 0),
        };
    }
}
