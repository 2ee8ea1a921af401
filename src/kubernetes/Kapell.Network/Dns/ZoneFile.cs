using System.Text.Json;
using Kapell.Client;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Dns;

/// <summary>
/// Stores the zone in a file, so that a DNS server that starts during an API server outage can serve the last known records.
/// </summary>
internal sealed class ZoneFile(string path, TimeProvider time, ILogger log)
{
    private const int PauseFactor = 50; // writing uses at most about 2% of the time
    private static readonly TimeSpan Gather = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(10);
    private readonly SemaphoreSlim _changed = new(0, 1);

    /// <returns>Null if the file is missing or corrupt.</returns>
    public KnownZone? Load()
    {
        try
        {
            if (!File.Exists(path))
            {
                return null;
            }

            using FileStream file = File.OpenRead(path);
            KnownZone known = new(ZoneSnapshot.Read(file));
            Log.ZoneLoaded(log, path, File.GetLastWriteTimeUtc(path));
            return known;
        }
        catch (Exception e) when (e is JsonException or ArgumentException or IOException or UnauthorizedAccessException)
        {
            Log.ZoneFileFailed(log, path, e.Message);
            return null;
        }
    }

    /// <summary>Completes when the file is deleted, for example together with the cluster's data folder.</summary>
    public async Task UntilDeletedAsync(CancellationToken stopping)
    {
        while (File.Exists(path))
        {
            await time.DelayAsync(LookEvery, stopping);
        }
    }

    /// <summary>Writes the file after changes, once all objects have been listed.</summary>
    public async Task KeepAsync(ZoneObjects objects, CancellationToken stopping)
    {
        objects.OnChange(Mark);
        Mark();
        while (true)
        {
            await _changed.WaitAsync(stopping);
            await time.DelayAsync(Gather, stopping);
            if (!objects.HasSynced)
            {
                Mark();
                continue;
            }

            long began = time.GetTimestamp();
            try
            {
                Write(objects.Snapshot());
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                Log.ZoneFileFailed(log, path, e.Message); // The next change retries the write.
            }

            await time.DelayAsync(time.GetElapsedTime(began) * PauseFactor, stopping);
        }
    }

    private void Write(ZoneSnapshot snapshot)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!); // a file's full path has a directory
        using FileDraft draft = new(path);
        using (BufferedStream file = new(draft.Stream))
        {
            snapshot.Write(file);
        }

        draft.CommitUnsynced();
    }

    private void Mark()
    {
        try
        {
            _changed.Release();
        }
        catch (SemaphoreFullException)
        {
            // A write is already pending.
        }
    }
}
