using Kapell.Base;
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
    private static readonly GroupVersionResource Definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");

    /// <summary>
    /// How long to keep asking for a write's user: a watch can deliver the write before the API server has noted its user. Some writes
    /// never get one.
    /// </summary>
    private static readonly TimeSpan WriterKnownWithin = TimeSpan.FromSeconds(2);

    /// <summary>How long discovery is repeated after a change of a CustomResourceDefinition, which it shows slightly later.</summary>
    private static readonly TimeSpan DefinitionServedWithin = TimeSpan.FromSeconds(2);

    private readonly Dictionary<GroupResource, Task> _running = [];
    private DateTimeOffset _namedAt = time.GetUtcNow();

    /// <summary>Records the history until cancelled. After a disk error it starts again from what the files hold.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            using CancellationTokenSource round = CancellationTokenSource.CreateLinkedTokenSource(stopping);
            try
            {
                await RecordAsync(round.Token);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                Log.Gap(log, e.Message);
                history.Gaps.Add(new Gap(time.GetUtcNow(), null, Gap.Disk));
            }
            finally
            {
                await round.CancelAsync();
                await Task.WhenAll(_running.Values).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // they end by cancellation
                _running.Clear();
            }

            await time.DelayAsync(RestAfterFailure, stopping); // the retry lists all objects, which is expensive
        }
    }

    private async Task RecordAsync(CancellationToken stopping)
    {
        history.BeginFile();
        history.Gaps.Close(static resource => resource.Length > 0); // each watcher opens its own again
        Recorder recorder = new(history, time);
        bool hasSnapshot = history.Begin is not null;
        if (hasSnapshot)
        {
            recorder.Resume();
        }

        while (!await TryAsync(() => WatchNewAsync(recorder, isFirst: true, stopping), "discovery", stopping))
        {
            await time.DelayAsync(TurnEvery, stopping);
        }

        StoreWatcher store = new(client, recorder);
        await TryAsync(() => store.LookAsync(RecordKind.Present, stopping), "the store's members", stopping);
        await TryAsync(() => NameAsync(stopping), "the writers", stopping);
        history.Gaps.Close(static resource => resource.Length == 0);
        if (!hasSnapshot)
        {
            history.CompleteFile();
        }

        Log.Watches(log, _running.Count);
        long lookedAt = time.GetTimestamp(), storeAt = lookedAt;
        while (true)
        {
            await time.DelayAsync(TurnEvery, stopping);
            await TryAsync(() => NameAsync(stopping), "the writers", stopping);
            history.Flush(all: false);
            if (time.GetElapsedTime(lookedAt) > LookForNewEvery
                || time.GetUtcNow() - history.LastRecordOf(new ObjectCollection(Definitions.Group, Definitions.Resource, ""))
                    < DefinitionServedWithin)
            {
                lookedAt = time.GetTimestamp();
                history.DeleteOld();
                await TryAsync(() => WatchNewAsync(recorder, isFirst: false, stopping), "discovery", stopping);
            }

            if (time.GetElapsedTime(storeAt) > LookAtStoreEvery)
            {
                storeAt = time.GetTimestamp();
                await TryAsync(() => store.LookAsync(RecordKind.Modified, stopping), "the store's members", stopping);
            }

            if (history.IsSnapshotDue)
            {
                recorder.WriteSnapshot(stopping);
            }
        }
    }

    /// <summary>Runs requests to the API server. A failure is only logged, so that objects are still recorded.</summary>
    private async Task<bool> TryAsync(Func<Task> ask, string subject, CancellationToken stopping)
    {
        try
        {
            await ask();
            return true;
        }
        catch (Exception e) when (!stopping.IsCancellationRequested && (e is StatusException || ExceptionText.IsExpected(e)))
        {
            Log.WatchBroke(log, subject, e.GetBaseException().Message);
            return false;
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

    /// <param name="isFirst">True lists one resource at a time, which bounds the memory, and returns when all are listed.</param>
    private async Task WatchNewAsync(Recorder recorder, bool isFirst, CancellationToken stopping)
    {
        (IReadOnlyList<WatchedResource> there, IReadOnlyList<string> failed) = await WatchedResource.FindAsync(client, stopping);
        foreach (GroupResource ended in _running.Where(static r => r.Value.IsCompleted).Select(static r => r.Key).ToArray())
        {
            _running.Remove(ended);
        }

        foreach (WatchedResource resource in there.Where(r => r.IsRecorded && !_running.ContainsKey(r.Resource.GroupResource)))
        {
            ResourceWatcher watcher = new(resource, client, history, recorder, time, log);
            _running[resource.Resource.GroupResource] = watcher.RunAsync(stopping);
            await (isFirst ? watcher.Tried.WaitAsync(stopping) : Task.CompletedTask);
        }

        string[] unknown = [.. failed.Where(g => !_running.Keys.Any(r => r.Group == g)).Select(static g => Gap.NameOf(g, "*"))];
        history.Gaps.Close(name => name.StartsWith('*') && !unknown.Contains(name));
        foreach (string name in unknown.Where(n => history.Gaps.OpenSince(n) is null))
        {
            history.Gaps.Add(new Gap(time.GetUtcNow(), null, Gap.Unlisted, name));
        }

        foreach (GroupResource unserved in recorder.Resources
            .Where(r => !_running.ContainsKey(r) && r.Group != ObjectPlace.HistoryGroup && !failed.Contains(r.Group)))
        {
            await EndAsync(recorder, unserved, stopping);
        }
    }

    /// <summary>Records the objects of a resource that is no longer served as deleted, unless its definition still exists.</summary>
    private async Task EndAsync(Recorder recorder, GroupResource resource, CancellationToken stopping)
    {
        string name = Gap.NameOf(resource.Group, resource.Resource);
        try
        {
            _ = await client.GetAsync(Definitions, new ObjectKey("", name), stopping);
            history.Gaps.Add(new Gap(time.GetUtcNow(), null, Gap.Unlisted, name));
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            recorder.DeleteUnlisted(resource, new Dictionary<ObjectKey, string>());
            history.Gaps.Close(other => other == name);
        }
    }
}
