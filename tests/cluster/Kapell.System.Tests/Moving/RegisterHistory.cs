using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text;
using Kapell.Etcd.Client;
using Kapell.TestKit;

namespace Kapell.SystemTests.Moving;

/// <summary>Writes unique values to one key and reads them, and checks that the order of revisions is a linearization.</summary>
internal sealed class RegisterHistory
{
    public const string Key = "app/register";
    private readonly ConcurrentQueue<Call> _calls = new();
    private readonly ConcurrentQueue<(long Revision, long Version, string Value)> _events = new();
    private readonly Stopwatch _clock = Stopwatch.StartNew();

    public TimeSpan Pace { get; set; } = TimeSpan.FromSeconds(1);

    public TimeSpan Now => _clock.Elapsed;

    public async Task WatchAsync(IEtcdClient client, CancellationToken stopping)
    {
        await using IEtcdWatch watch = client.Watch(Encoding.UTF8.GetBytes(Key), 1, progressNotify: false);
        await foreach (EtcdWatchBatch batch in watch.ReadAllAsync(stopping))
        {
            foreach (EtcdEntry entry in batch.Events.Select(static e => e.Entry))
            {
                _events.Enqueue((entry.ModRevision, entry.Version, Encoding.UTF8.GetString(entry.Value.Span)));
            }
        }
    }

    /// <summary>Writes, reads and renews a lease, at the <see cref="Pace"/>.</summary>
    public async Task UseAsync(int number, IEtcdClient client, long lease, CancellationToken stopping)
    {
        using PeriodicTimer pace = new(Pace);
        for (int i = 0; await pace.WaitForNextTickAsync(stopping); i++)
        {
            pace.Period = Pace;
            try
            {
                (TimeSpan start, string value) = (Now, $"{number}.{i}");
                long revision = await client.PutAsync(Key, value, stopping);
                _calls.Enqueue(new Call(number, IsWrite: true, start, Now, revision, value));
                start = Now;
                EtcdEntry read = await client.GetAsync(Key, stopping) ?? throw new InvalidOperationException("the key is lost");
                _calls.Enqueue(new Call(number, IsWrite: false, start, Now, read.ModRevision, Encoding.UTF8.GetString(read.Value.Span)));
                Assert.True(await client.LeaseKeepAliveAsync(lease, stopping) > 0, "a lease is lost");
            }
            catch (EtcdException)
            {
                // The outcome is unknown. The watch shows such a write at most once.
            }
        }
    }

    public int WritersSince(TimeSpan time) => _calls.Where(c => c.IsWrite && c.Start > time).DistinctBy(static c => c.Client).Count();

    /// <summary>The longest time between two acknowledged writes of the selected clients.</summary>
    public TimeSpan LongestPause(TimeSpan since, Func<int, bool> clients)
    {
        TimeSpan[] ends = [since, .. _calls.Where(c => c.IsWrite && c.End > since && clients(c.Client)).Select(static c => c.End).Order()];
        return ends.Zip(ends.Skip(1), static (a, b) => b - a).Max();
    }

    /// <returns>The number of calls that were checked.</returns>
    public async Task<int> VerifyAsync()
    {
        Call[] calls = [.. _calls];
        long last = calls.Max(static call => call.Revision);
        await Wait.UntilAsync(() => _events.Any(e => e.Revision >= last));
        var events = _events.ToArray();
        Assert.Equal(Enumerable.Range(1, events.Length), events.Select(static e => (int)e.Version));
        Assert.Distinct(events.Select(static e => e.Value));
        Dictionary<long, string> values = events.ToDictionary(static e => e.Revision, static e => e.Value);
        Assert.All(calls, call => Assert.Equal(call.Value, values.GetValueOrDefault(call.Revision)));

        // No call may be ordered before one that had ended when it began.
        Queue<Call> ended = new(calls.OrderBy(static call => call.End));
        long seen = 0;
        foreach (Call call in calls.OrderBy(static call => call.Start))
        {
            while (ended.Peek().End < call.Start)
            {
                seen = Math.Max(seen, ended.Dequeue().Revision);
            }

            Assert.True(call.IsWrite ? call.Revision > seen : call.Revision >= seen, $"{call} began after revision {seen} was seen");
        }

        return calls.Length;
    }

    private sealed record Call(int Client, bool IsWrite, TimeSpan Start, TimeSpan End, long Revision, string Value);
}
