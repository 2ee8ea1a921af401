namespace Kapell.Cluster.DataFolder;

/// <summary>The free space on etcd's disk. When the disk is full, etcd accepts no new objects.</summary>
internal sealed record DiskSpace(string Folder, long FreeBytes, long TotalBytes)
{
    private const long LowMin = 512L << 20;
    private const long LowMax = 5L << 30;
    private const double LowShare = 0.05;

    /// <summary>
    /// True if less than 5% of the disk is free. The threshold is between 512 MiB and 5 GiB: 5% of a large disk lasts for days.
    /// </summary>
    public bool IsLow => FreeBytes < Math.Clamp((long)(TotalBytes * LowShare), LowMin, LowMax);

    /// <summary>The warning for low disk space, with the remedy.</summary>
    public UpException Warning => new(
        $"the disk under {Folder} has {FreeBytes >> 20} MiB left of {TotalBytes >> 20}; when it is full, this server takes no new objects",
        "make room there: kubectl delete what is not needed, or enlarge the disk");

    public static DiskSpace Of(ClusterLayout layout)
    {
        DriveInfo drive = new(layout.DataDir);
        return new DiskSpace(layout.DataDir, drive.AvailableFreeSpace, drive.TotalSize);
    }
}
