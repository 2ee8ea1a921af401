using Kapell.ApiServer.Storage;
using Kapell.Machinery;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests how long the API server's watch cache keeps events.</summary>
public sealed class ResourceCacheTests
{
    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void A_watch_that_resumes_within_a_minute_misses_nothing_in_a_busy_cluster()
    {
        ResourceCache cache = new(_time, 0);
        Write(cache, 1, 60_000, TimeSpan.FromMilliseconds(1));
        long cursor = cache.CursorAfter(10);
        List<CacheEvent> events = [];
        Assert.True(cache.TryRead(new CacheReader(cursor, ""), events, int.MaxValue));
        Assert.Equal(Enumerable.Range(11, 59_990).Select(static i => (long)i), events.Select(static e => e.Revision));
    }

    [Fact]
    public void A_cluster_that_has_become_quiet_releases_the_memory()
    {
        ResourceCache cache = new(_time, 0);
        Write(cache, 1, 10_000, TimeSpan.FromMilliseconds(1));
        Write(cache, 10_001, 1_000, TimeSpan.FromSeconds(10));
        Assert.True(Assert.Throws<StatusException>(() => cache.CursorAfter(10_500)).IsGone);
        long cursor = cache.CursorAfter(10_990);
        List<CacheEvent> events = [];
        Assert.True(cache.TryRead(new CacheReader(cursor, ""), events, int.MaxValue));
        Assert.Equal(10, events.Count);
    }

    [Fact]
    public void Old_events_are_trimmed_even_without_new_ones()
    {
        ResourceCache cache = new(_time, 0);
        Write(cache, 1, 10_000, TimeSpan.FromMilliseconds(1));
        Assert.Equal(0, cache.Trim());
        _time.Advance(TimeSpan.FromSeconds(80));
        Assert.InRange(cache.Trim(), 9_000, 9_999);
        Assert.Equal(0, cache.Trim());
        Assert.True(Assert.Throws<StatusException>(() => cache.CursorAfter(9_000)).IsGone);
        long cursor = cache.CursorAfter(9_990);
        List<CacheEvent> events = [];
        Assert.True(cache.TryRead(new CacheReader(cursor, ""), events, int.MaxValue));
        Assert.Equal(10, events.Count);
    }

    [Fact]
    public void Versions_of_a_large_object_are_kept_only_up_to_a_limit()
    {
        const int Bytes = 1 << 20, Kept = (int)(ResourceCache.RingBytesMax / Bytes);
        byte[] json = System.Text.Encoding.UTF8.GetBytes($$"""{"metadata":{},"data":"{{new string('x', Bytes)}}"}""");
        ResourceCache cache = new(_time, 0);
        for (int revision = 1; revision <= Kept + 10; revision++)
        {
            cache.Put(StoredObject.Read("default/large", json, revision));
        }

        Assert.True(Assert.Throws<StatusException>(() => cache.CursorAfter(5)).IsGone);
        List<CacheEvent> events = [];
        Assert.True(cache.TryRead(new CacheReader(cache.CursorAfter(20), ""), events, int.MaxValue));
        Assert.Equal(Kept - 10, events.Count);
    }

    [Fact]
    public void The_next_pages_of_a_list_show_the_state_of_the_first()
    {
        ResourceCache cache = new(_time, 0);
        Write(cache, 1, 3, TimeSpan.Zero);
        CacheSnapshot first = cache.Snapshot(7);
        cache.KeepForPages(first);
        Write(cache, 8, 3, TimeSpan.FromSeconds(1));
        Assert.Equal(3, cache.Paged(7)!.Value.Items.Count);
        Assert.Null(cache.Paged(8));
        _time.Advance(TimeSpan.FromMinutes(2));
        Assert.Null(cache.Paged(7));
    }

    [Fact]
    public async Task A_watcher_of_one_node_sleeps_through_other_changes_without_falling_behind()
    {
        ResourceCache cache = new(_time, 0);
        CacheReader reader = new(cache.CursorAfter(0), "n1");
        Task waiting = cache.WaitAsync(reader).AsTask();
        Write(cache, 1, 1000, TimeSpan.FromSeconds(1));
        Assert.NotNull(reader.Signal);
        cache.Put(StoredObject.Read("default/p", """{"metadata":{},"spec":{"nodeName":"n1"}}"""u8, 1001));
        List<CacheEvent> events = [];
        await waiting;
        Assert.True(cache.TryRead(reader, events, int.MaxValue));
        Assert.Equal(1001, Assert.Single(events).Revision);

        cache.Interrupt(reader);
        Assert.True(cache.WaitAsync(reader).AsTask().IsCompleted);
        waiting = cache.WaitAsync(reader).AsTask();
        cache.Reset([], 2000);
        await waiting;
        Assert.False(cache.TryRead(reader, events, int.MaxValue));
    }

    [Fact]
    public async Task A_crowd_of_watchers_gets_a_burst_of_events_together()
    {
        ResourceCache cache = new(_time, 0);
        Write(cache, 1, 1, TimeSpan.Zero);
        CacheReader[] readers = [.. Enumerable.Range(0, 40).Select(_ => new CacheReader(cache.CursorAfter(1), ""))];
        Task[] waiting = [.. readers.Select(r => cache.WaitAsync(r).AsTask())];
        Write(cache, 2, 3, TimeSpan.FromMilliseconds(1));
        Assert.DoesNotContain(readers, static r => r.Signal is null);
        _time.Advance(TimeSpan.FromMilliseconds(10));
        List<CacheEvent> events = [];
        await Task.WhenAll(waiting);
        Assert.True(readers.All(r => cache.TryRead(r, events, int.MaxValue)));
        Assert.Equal(40 * 3, events.Count);
    }

    [Fact]
    public void The_histories_of_all_resources_stay_within_one_share_and_the_largest_give_way()
    {
        ResourceCache[] caches = [new(_time, 0), new(_time, 0), new(_time, 0)];
        HistoryShare share = new(32_000, () => caches);
        Write(caches[2], 1, 10, TimeSpan.Zero);
        for (int revision = 11; revision < 3000; revision++)
        {
            ResourceCache busy = caches[revision % 2];
            long before = busy.HistoryBytes;
            Write(busy, revision, 1, TimeSpan.Zero);
            share.Grown(busy.HistoryBytes - before);
            Assert.InRange(caches.Sum(static c => c.HistoryBytes), 0, 32_000);
        }

        Assert.Equal(0, caches[2].CursorAfter(0));
        Assert.All(caches[..2], static busy => Assert.InRange(busy.HistoryBytes, 14_000, 17_000));
        Assert.Equal(410, Assert.Throws<StatusException>(() => caches[0].CursorAfter(11)).Code);
    }

    private void Write(ResourceCache cache, long from, int count, TimeSpan apart)
    {
        for (long revision = from; revision < from + count; revision++)
        {
            cache.Put(StoredObject.Read("default/o" + revision, """{"metadata":{"name":"o"}}"""u8, revision));
            _time.Advance(apart);
        }
    }
}
