using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Server.Logging;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Hosting;

/// <summary>
/// Verifies the checkpoint and the log once a day, after any other damage, and when the only voter begins or stops. A running
/// member has their content in memory, so a new checkpoint repairs them; its next start would fail.
/// </summary>
internal sealed class FileScrubber(IDisk disk, ReplicaSettings settings, TimeProvider time, ILogger logger)
{
    private static readonly TimeSpan Every = TimeSpan.FromDays(1), Rest = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan RetryMin = TimeSpan.FromSeconds(2), RetryMax = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan StopPause = TimeSpan.FromSeconds(1), StopDelayMax = TimeSpan.FromSeconds(10);

    private readonly DamageSignal _signal = new(time);
    private volatile string? _damagedFile;

    /// <summary>A damaged file that is not replaced yet; null if none is known.</summary>
    public string? DamagedFile => _damagedFile;

    /// <summary>Reports that a read has found damage. Thread-safe.</summary>
    public void Wake() => _signal.Set();

    public async Task RunAsync(ReplicaHost host, DamagedCopies copies, CancellationToken stopping)
    {
        while (true)
        {
            await _signal.WaitAsync(Every, stopping);
            TimeSpan pause = RetryMin;
            while (!await Task.Run(() => Verify(host, copies), stopping))
            {
                await Task.Delay(pause, time, stopping);
                pause = pause < RetryMax ? 2 * pause : pause;
            }

            await Task.Delay(Rest, time, stopping); // Each of many damaged values wakes this loop.
        }
    }

    /// <summary>Repairs the files of the only voter before it stops: no majority could replace it if its next start found damage.</summary>
    public async Task BeforeStoppingAsync(ReplicaHost host, DamagedCopies copies)
    {
        using CancellationTokenSource late = new(StopDelayMax, time);
        try
        {
            bool isOnlyVoter = await host.Shared.OwnAsync(
                static replica => replica.Raft.ConfState.Voters.All(voter => voter == replica.Raft.Id), late.Token);
            while (isOnlyVoter && !await Task.Run(() => Verify(host, copies)).WaitAsync(late.Token))
            {
                await Task.Delay(StopPause, time, late.Token);
            }
        }
        catch (Exception e) when (e is OperationCanceledException or TimeoutException)
        {
            ServerLog.Notice(logger, "the member stops before its files are verified");
        }
    }

    /// <returns>True if the files are intact.</returns>
    private bool Verify(ReplicaHost host, DamagedCopies copies)
    {
        CorruptLogException? damage;
        try
        {
            damage = FileCheck.FindDamage(disk, settings);
        }
        catch (IOException e)
        {
            ServerLog.FilesNotVerified(logger, e.Message);
            return false;
        }

        _damagedFile = damage?.File;
        if (damage is null)
        {
            return true;
        }

        ServerLog.FileDamaged(logger, damage.File, damage.Offset, damage.Reason);
        try
        {
            copies.Keep(damage.File);
        }
        catch (IOException e)
        {
            ServerLog.DamagedFileNotKept(logger, e.Message);
        }

        // A member that finds no room for the log's new segment would stop.
        if (host.Reserve is not { IsFull: true })
        {
            host.ReplaceFiles();
        }

        return false;
    }
}
