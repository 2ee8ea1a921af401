using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;
using Microsoft.Extensions.Logging;

namespace Kapell.Story.Watching;

/// <summary>Watches all resources of the cluster, including custom resources defined later, and rotates the history files.</summary>
internal sealed class Watchers(KubeClient client, HistoryFolder history, WriterLookups writers, TimeProvider time, ILogger log)
{
    private static readonly TimeSpan TurnEvery = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RestAfterFailure = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan LookForNewEvery = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan LookAtStoreEvery = TimeSpan.FromSeconds(15);

    /// <summary>
    /// How long to keep asking for a write's user: a watch can deliver the write before the API server has noted its user. Some writes
    /// never get one.
    /// </summary>
    private static readonly TimeSpan WriterKnownWithin = TimeSpan.FromSeconds(2);

    private readonly Recorder _recorder = new(history, time);
    private readonly Dictionary<GroupVersionResource, (ResourceWatcher Watcher, Task Running)> _running = [];
    private DateTimeOffset _namedAt = time.GetUtcNow();

    /// <summary>Records the history until cancelled.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        history.BeginFile();
        await WatchNewAsync(stopping);
        StoreWatcher store = new(client, _recorder);
        await LookAtAsync(store, RecordKind.Present, stopping);
        await NameAsync(stopping);
        history.CompleteFile();
        Log.Watches(log, _running.Count);
        long lookedAt = time.GetTimestamp(), storeAt = lookedAt, fileAt = lookedAt;
        bool isComplete = true;
        while (true)
        {
            await time.DelayAsync(TurnEvery, stopping);
            try
            {
                await NameAsync(stopping);
                history.Flush(all: false);
                if (time.GetElapsedTime(lookedAt) > LookForNewEvery)
                {
                    lookedAt = time.GetTimestamp();
                    await WatchNewAsync(stopping);
                }

                if (time.GetElapsedTime(storeAt) > LookAtStoreEvery)
                {
                    storeAt = time.GetTimestamp();
                    await LookAtAsync(store, RecordKind.Modified, stopping);
                }

                bool hasGap = !isComplete || _running.Values.Any(static r => r.Watcher.HasMissedChanges);
                if (history.IsFileFull || (hasGap && time.GetElapsedTime(fileAt) > RestAfterFailure))
                {
                    (isComplete, fileAt) = (false, time.GetTimestamp());
                    history.BeginFile();
                    foreach ((ResourceWatcher watcher, _) in _running.Values.Where(static r => !r.Running.IsCompleted).ToArray())
                    {
                        watcher.HasMissedChanges = false;
                        await TryListAsync(watcher, stopping);
                    }

                    await LookAtAsync(store, RecordKind.Present, stopping);
                    history.CompleteFile();
                    isComplete = true;
                }
            }
            catch (HistoryWriteException e)
            {
                Log.Gap(log, e.Message);
                await time.DelayAsync(RestAfterFailure, stopping); // the retry relists all objects, which is expensive
            }
            catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
            {
                Log.Gap(log, e.GetBaseException().Message); // retried in a later iteration
            }
        }
    }

    /// <summary>Records the store's membership. A failure is only logged, so that objects are still recorded.</summary>
    private async Task LookAtAsync(StoreWatcher store, RecordKind kind, CancellationToken stopping)
    {
        try
        {
            await store.LookAsync(kind, stopping);
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
        {
            Log.WatchBroke(log, "the store's members", e.GetBaseException().Message);
        }
    }

    /// <summary>Asks the API servers for the users of the buffered writes, and fills them in.</summary>
    private async Task NameAsync(CancellationToken cancellation)
    {
        DateTimeOffset now = time.GetUtcNow();
        if (history.FirstUnnamed(_namedAt - WriterKnownWithin) is { } first)
        {
            await writers.ReadAsync(first, cancellation);
            history.Name(writers.Find);
        }

        _namedAt = now;
    }

    private async Task WatchNewAsync(CancellationToken stopping)
    {
        IReadOnlyList<WatchedResource> there = await WatchedResource.FindAsync(client, stopping);
        foreach (GroupVersionResource ended in _running.Where(static r => r.Value.Running.IsCompleted).Select(static r => r.Key).ToArray())
        {
            _running.Remove(ended);
        }

        foreach (WatchedResource resource in there.Where(r => !_running.ContainsKey(r.Resource)))
        {
            ResourceWatcher watcher = new(resource, client, _recorder, time, log);
            if (await TryListAsync(watcher, stopping) is { } version)
            {
                _running[resource.Resource] = (watcher, watcher.FollowAsync(version, stopping));
            }
        }
    }

    /// <summary>
    /// Lists a resource, and only logs a deleted CRD or a broken conversion webhook, so that other resources are still recorded.
    /// </summary>
    /// <returns>The revision of the list; null if the resource cannot be listed.</returns>
    private async Task<string?> TryListAsync(ResourceWatcher watcher, CancellationToken stopping)
    {
        try
        {
            return await watcher.ListAsync(stopping);
        }
        catch (StatusException e) when (e.IsNotFound || e.Code == 500)
        {
            Log.WatchBroke(log, watcher.Name, e.Message);
            return null;
        }
    }
}
