using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Verbs;

/// <summary>Serves one watch: the initial objects if requested, then every change, with periodic bookmarks.</summary>
/// <remarks>Kubernetes: apiserver/pkg/storage/cacher/cache_watcher.go</remarks>
/// <param name="retirementOf">
/// Returns a token that is cancelled when a resource's CRD changes or is deleted. Its watches then send the remaining events and end, as
/// upstream's do.
/// </param>
internal sealed class WatchStream(
    EtcdStorage storage, StoreMirror mirror, ListReader lists, Func<ResourceDefinition, CancellationToken> retirementOf, TimeProvider time)
{
    private const int EventsMax = 256, FlushBytes = 64 << 10;
    private static readonly TimeSpan BookmarkEvery = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan FreshnessWait = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan LostWait = TimeSpan.FromMilliseconds(100); // the revision may also be that of a new write

    public async Task ServeAsync(
        HttpContext context, Selection selection, ListOptions options, ItemWriter writer, TimeSpan lifetime, CancellationToken cancellation)
    {
        ResourceCache cache = mirror.For(selection.Definition);
        bool isWebSocket = WebSocketRequests.Is(context.Request);
        (List<StoredObject> initial, long cursor, long revision, bool announceEnd) opened;
        try
        {
            opened = await OpenAsync(cache, selection, options, cancellation);
        }
        catch (StatusException e) when (e.IsGone)
        {
            // A 410 is sent as an ERROR event in the stream, not as the HTTP status.
            // Kubernetes: apiserver/pkg/storage/cacher/cacher.go Watch, newErrWatcher
            await using IWatchOutput failed = await BeginAsync(context, writer.Format, isWatchList: false, cancellation);
            new WatchEvents(failed, writer, isWebSocket).Send("ERROR", JsonBytes.Of(e.Status.ToJson()));
            await failed.FlushAsync(cancellation);
            return;
        }

        bool isWatchList = opened.announceEnd && options.AllowWatchBookmarks;
        await using IWatchOutput output = await BeginAsync(context, writer.Format, isWatchList, cancellation);
        WatchEvents events = new(output, writer, isWebSocket);
        await using StalledWatch stalled = new(lifetime, () => events.Count, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, output.Gone, stalled.Token);
        try
        {
            await SendAllAsync(events, cache, selection, options, opened, lifetime, context.Connection.RemotePort, either.Token);
        }
        catch (StatusException e) when (e.IsGone)
        {
            // The store has compacted the values of a cold object.
            events.Send("ERROR", JsonBytes.Of(e.Status.ToJson()));
            await output.FlushAsync(either.Token);
        }
        catch (OperationCanceledException) when (output.Gone.IsCancellationRequested && !cancellation.IsCancellationRequested)
        {
            // The client closed the watch.
        }
        catch (OperationCanceledException) when (stalled.Token.IsCancellationRequested)
        {
            context.Abort();
        }
    }

    /// <summary>
    /// Aligns the bookmarks of one connection, so that its many idle watches wake each side once a minute. The client's port spreads the
    /// connections over that minute.
    /// </summary>
    /// <param name="port">0 without a TCP connection.</param>
    internal static TimeSpan UntilNextBookmark(TimeSpan now, int port) => port == 0 ? BookmarkEvery
        : BookmarkEvery - TimeSpan.FromTicks((now + TimeSpan.FromMilliseconds(port * 7919L)).Ticks % BookmarkEvery.Ticks);

    private async Task SendAllAsync(
        WatchEvents events, ResourceCache cache, Selection selection, ListOptions options,
        (List<StoredObject> Initial, long Cursor, long Revision, bool AnnounceEnd) opened, TimeSpan lifetime, int port,
        CancellationToken cancellation)
    {
        IWatchOutput output = events.Output;
        long began = time.GetTimestamp();
        foreach (StoredObject item in opened.Initial)
        {
            await events.SendAsync("ADDED", item.ViewFor(selection.Definition), cancellation);
            if (output.Waiting > FlushBytes)
            {
                await output.FlushAsync(cancellation);
            }
        }

        // Release the initial objects, which the watch would otherwise keep in memory for up to an hour.
        opened.Initial.Clear();
        opened.Initial.TrimExcess();
        events.Encodings = RecentEncodings.OfChanges;
        if (opened.AnnounceEnd && options.AllowWatchBookmarks)
        {
            events.SendBookmark(opened.Revision, initialEventsEnd: true);
        }

        await output.FlushAsync(cancellation);
        TimeSpan left = lifetime - time.GetElapsedTime(began);
        await FollowAsync(events, cache, opened.Cursor, opened.Revision, selection, options, left, port, cancellation);
    }

    private Task<IWatchOutput> BeginAsync(HttpContext context, OutputFormat format, bool isWatchList, CancellationToken cancellation)
    {
        string type = format.Protobuf ? format.ContentType + ";stream=watch" : "application/json";
        return WebSocketRequests.Is(context.Request) ? WebSocketWatchOutput.BeginAsync(context, format.Protobuf, time, cancellation)
            : isWatchList && Responses.AcceptsGzip(context.Request) ? GzipWatchOutput.BeginAsync(context, type, cancellation)
            : HttpWatchOutput.BeginAsync(context, type, cancellation);
    }

    private async Task FollowAsync(
        WatchEvents events, ResourceCache cache, long cursor, long revision, Selection selection, ListOptions options, TimeSpan lifetime,
        int port, CancellationToken cancellation)
    {
        IWatchOutput output = events.Output;
        long started = time.GetTimestamp();
        (long lastBookmark, TimeSpan pause) = (started, BookmarkEvery);
        List<CacheEvent> batch = [];
        IEnumerable<StoredObject> objects = batch.SelectMany(static e => e.Previous is null ? [e.Object] : new[] { e.Object, e.Previous });
        CancellationToken retirement = retirementOf(selection.Definition);
        CacheReader reader = new(cursor, selection.Topic);
        using CancellationTokenRegistration cancelled = cancellation.Register(() => cache.Interrupt(reader));
        using CancellationTokenRegistration retired = retirement.Register(() => cache.Interrupt(reader));
        int isTimerSet = 0;
        using ITimer timer = time.CreateTimer(_ =>
        {
            Volatile.Write(ref isTimerSet, 0);
            cache.Interrupt(reader);
        }, null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        while (true)
        {
            cancellation.ThrowIfCancellationRequested();
            batch.Clear();
            // Check retirement before reading events, so that the deletions of a retired resource's objects are already in the ring.
            bool isRetired = retirement.IsCancellationRequested;
            // Read the revision before the events, so that all events up to it are already in the ring.
            long progress = mirror.Of(selection.Definition).Revision;
            if (!cache.TryRead(reader, batch, EventsMax))
            {
                events.Send("ERROR", JsonBytes.Of(Status.Expired(
                    $"too old resource version: {revision} ({progress}); the watch fell behind, or its cache was reloaded").ToJson()));
                await output.FlushAsync(cancellation);
                return;
            }

            await storage.ConvertAsync(selection.Definition, objects, cancellation);
            foreach (CacheEvent e in batch)
            {
                revision = Math.Max(revision, e.Revision);

                // A watch may start at a revision that the cache has not reached yet: skip the events up to that revision.
                if (e.Revision > options.Revision.GetValueOrDefault())
                {
                    await DeliverAsync(events, selection, e, cancellation);
                }

                if (output.Waiting > FlushBytes)
                {
                    await output.FlushAsync(cancellation);
                }
            }

            if (batch.Count > 0)
            {
                await output.FlushAsync(cancellation);
                if (time.GetElapsedTime(started) >= lifetime && cache.HasMore(reader))
                {
                    return; // without a bookmark, which would skip the unsent events
                }

                continue;
            }

            revision = Math.Max(revision, progress);
            TimeSpan left = lifetime - time.GetElapsedTime(started);
            TimeSpan toBookmark = options.AllowWatchBookmarks ? pause - time.GetElapsedTime(lastBookmark) : left;
            bool ending = left <= TimeSpan.Zero || isRetired;
            if (options.AllowWatchBookmarks && (toBookmark <= TimeSpan.Zero || ending))
            {
                events.SendBookmark(revision, initialEventsEnd: false);
                lastBookmark = time.GetTimestamp();
                toBookmark = pause = UntilNextBookmark(time.GetElapsedTime(0, lastBookmark), port);
                await output.FlushAsync(cancellation);
            }

            if (ending)
            {
                return;
            }

            // An event does not move the deadline, so the timer is set again only after it has fired.
            if (Interlocked.Exchange(ref isTimerSet, 1) == 0)
            {
                timer.Change(Client.Waits.ForTimer(toBookmark < left ? toBookmark : left), Timeout.InfiniteTimeSpan);
            }

            await cache.WaitAsync(reader);
        }
    }

    private async Task<(List<StoredObject> Initial, long Cursor, long Revision, bool AnnounceEnd)> OpenAsync(
        ResourceCache cache, Selection selection, ListOptions options, CancellationToken cancellation)
    {
        StoreMirror home = mirror.Of(selection.Definition);
        long? asked = options.Revision;
        bool withState = options.SendInitialEvents ?? asked is null or 0;
        bool mayBeRestored = false;
        if (asked is null)
        {
            mayBeRestored = !await home.CatchUpAsync(FreshnessWait, cancellation) && !home.IsFollowing;
        }
        else if (withState && asked > 0)
        {
            await lists.EnsureReachedAsync(selection.Definition, asked.Value, cancellation);
        }

        if (!home.IsReady || mayBeRestored)
        {
            throw new StatusException(Status.TooManyRequests("storage is (re)initializing", 1));
        }

        if (!withState)
        {
            if (asked is null or 0)
            {
                (CacheSnapshot now, long at) = cache.SnapshotWithCursor(home.Revision);
                return ([], at, now.Revision, false);
            }

            if (home.IsLost(asked.Value) && !await home.WaitForAsync(asked.Value, LostWait, cancellation))
            {
                throw new StatusException(Status.Expired($"resource version {asked} is from before the store was restored"));
            }

            return ([], cache.CursorAfter(asked.Value), asked.Value, false);
        }

        (CacheSnapshot snapshot, long cursor) = cache.SnapshotWithCursor(home.Revision);
        List<StoredObject> initial = [];
        await storage.ConvertAsync(selection.Definition, snapshot.Items.Range(selection.Namespace), cancellation);
        foreach (StoredObject item in snapshot.Items.Range(selection.Namespace))
        {
            if (selection.Matches(item))
            {
                initial.Add(item);
            }
        }

        return (initial, cursor, snapshot.Revision, options.SendInitialEvents == true);
    }

    /// <summary>Sends a change as this watcher sees it: an object that enters or leaves its selector becomes ADDED or DELETED.</summary>
    private static ValueTask DeliverAsync(WatchEvents events, Selection selection, CacheEvent e, CancellationToken cancellation)
    {
        ResourceDefinition definition = selection.Definition;
        bool now = e.Type != ObjectEventType.Deleted && selection.Matches(e.Object);
        bool before = e.Previous is not null && selection.Matches(e.Previous);
        if (now)
        {
            return events.SendAsync(before ? "MODIFIED" : "ADDED", e.Object.ViewFor(definition), cancellation);
        }

        if (before)
        {
            StoredObject gone = e.Type == ObjectEventType.Deleted ? e.Object : e.Previous!.At(e.Revision);
            return events.SendAsync("DELETED", gone.ViewFor(definition), cancellation);
        }

        return ValueTask.CompletedTask;
    }
}
