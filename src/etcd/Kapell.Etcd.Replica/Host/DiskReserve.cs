using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// A file that reserves disk space for the time when the disk is full. The member then frees the reserve and refuses new keys, while
/// updates, deletions and the checkpoints that shorten the log continue. When there is space again, the reserve is restored.
/// </summary>
public sealed class DiskReserve(IDisk disk, string directory, TimeProvider time, ILogger logger)
{
    /// <summary>With less free space than this the disk is treated as full, before any write fails.</summary>
    private const long FreeBytesMin = 64L << 20;

    /// <summary>A disk that had no room for a reserve takes new keys again with this much free space.</summary>
    private const long SmallDiskFreeBytes = 8L << 20;
    private readonly Lock _lock = new(); // Guards the reserve file, _held and _hadNone.
    private readonly string _file = Path.Combine(directory, FileName);
    private long _held = HeldBefore(disk, directory);
    private long _room = long.MaxValue; // the free space with the reserve, less what was admitted since the last look
    private int _isRefusalLogged; // 1 until the next look
    private bool _hadNone; // true if the disk filled up without a reserve
    // An empty reserve file means that the disk was full before the last stop.
    private volatile bool _isFull = disk.List(directory).Contains(FileName) && HeldBefore(disk, directory) == 0;

    /// <summary>The name of the reserve file in the data directory.</summary>
    public const string FileName = "reserve";

    /// <summary>The reserve is a multiple of this size: two steps for the log, and room for a checkpoint.</summary>
    public long StepBytes { get; init; } = 64L << 20;

    /// <summary>The period in which the free space is checked. A write that finds no space does not wait for it.</summary>
    internal TimeSpan LookEvery { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>True while the disk is treated as full and new keys are refused.</summary>
    public bool IsFull => _isFull;

    /// <summary>Admits a write of so many bytes, unless less than <paramref name="keptBytes"/> would stay free. Thread-safe.</summary>
    internal bool TryAdmit(long bytes, long keptBytes)
    {
        if (Volatile.Read(ref _room) - bytes >= keptBytes && Interlocked.Add(ref _room, -bytes) >= keptBytes)
        {
            return true;
        }

        if (Interlocked.Exchange(ref _isRefusalLogged, 1) == 0)
        {
            ReplicaLog.NoRoomForValues(logger, directory, keptBytes >> 20);
        }

        return false;
    }

    /// <summary>Marks the disk as full and releases the reserve. Called when a write finds no space, or free space is low.</summary>
    /// <returns>False if the disk filled up without a reserve. True also if another thread has just released it.</returns>
    public bool GiveUp()
    {
        lock (_lock)
        {
            _hadNone |= !_isFull && _held == 0;
            _isFull = true;
            if (_held == 0)
            {
                return !_hadNone;
            }

            // Keep an empty file, which tells the next start that the disk was full.
            disk.Open(_file, DiskOpen.Create).Dispose();
            ReplicaLog.ReserveGivenUp(logger, directory, _held >> 20);
            _held = 0;
            return true;
        }
    }

    /// <summary>Calls <see cref="Look"/> periodically until cancelled; I/O errors are logged.</summary>
    public async Task RunAsync(Func<long> liveBytes, CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                Look(liveBytes());
            }
            catch (IOException e)
            {
                ReplicaLog.ReserveFailed(logger, directory, e.Message);
            }

            await Task.WhenAny(Task.Delay(LookEvery, time, stopping)); // WhenAny does not throw on cancellation.
        }
    }

    /// <summary>The size of the reserve file from an earlier run, which a member that starts on a full disk may need.</summary>
    private static long HeldBefore(IDisk disk, string directory)
    {
        if (!disk.List(directory).Contains(FileName))
        {
            return 0;
        }

        using IDiskFile file = disk.Open(Path.Combine(directory, FileName), DiskOpen.Read);
        return file.Length;
    }

    /// <summary>Checks the free space once: releases the reserve if space is low, or restores or enlarges it if there is enough.</summary>
    /// <param name="live">The size of the store in bytes; a checkpoint needs as much.</param>
    public void Look(long live)
    {
        long wanted = ((3 * StepBytes) + live - 1) / StepBytes * StepBytes;
        lock (_lock)
        {
            long free = disk.FreeBytes(directory);
            Volatile.Write(ref _isRefusalLogged, 0);
            Volatile.Write(ref _room, free + Math.Min(_held, long.MaxValue - free));
            if (_held > wanted + (8 * StepBytes))
            {
                using IDiskFile file = disk.Open(_file, DiskOpen.ReadWrite);
                file.SetLength(wanted);
                (free, _held) = (disk.FreeBytes(directory), wanted);
            }

            if (_hadNone && free >= SmallDiskFreeBytes)
            {
                ReplicaLog.ReserveBack(logger, directory);
                (_hadNone, _isFull) = (false, false);
            }

            if (free < FreeBytesMin)
            {
                // A disk too small to have held a reserve is used until it is really full.
                if (_held > 0)
                {
                    GiveUp();
                }

                return;
            }

            if (_held >= wanted)
            {
                return;
            }

            // Require twice the minimum of free space afterwards, so restoring the reserve does not make the disk full again.
            if (free + _held - wanted >= 2 * FreeBytesMin)
            {
                disk.Allocate(_file, wanted);
                if (_isFull)
                {
                    ReplicaLog.ReserveBack(logger, directory);
                }

                (_held, _isFull) = (wanted, false);
            }
        }
    }
}
