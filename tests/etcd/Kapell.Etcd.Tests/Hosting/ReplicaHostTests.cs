using Google.Protobuf;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Storage;
using Kapell.TestKit;
using Kapell.Transport;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Etcd.Tests.Hosting;

/// <summary>
/// Tests which thread runs the Raft loop of a single-member cluster, on a disk that reports each flush. The clock is frozen, so no tick
/// fires and the disk appears fast however busy the machine is.
/// </summary>
public sealed class ReplicaHostTests : IAsyncLifetime
{
    private static readonly TimeSpan Patience = Wait.Deadline;
    private static readonly TimeSpan Tick = TimeSpan.FromHours(1);

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kapell-host-");
    private readonly FakeTimeProvider _time = new();
    private readonly WatchedDisk _disk = new(new FileDisk());
    private ReplicaHost _host = null!;

    public async ValueTask InitializeAsync()
    {
        ReplicaSettings settings = new()
        {
            DataDirectory = _directory.FullName,
            Founding = new Founding(7, 1, [new Member { ID = 1 }]),
            TickMilliseconds = (int)Tick.TotalMilliseconds,
            SegmentBytes = 1 << 20,
        };
        LoadedReplica loaded = ReplicaLoader.Load(_disk, settings, new Prng(5));
        _host = new ReplicaHost(loaded, _disk, settings, 1000, _time, new Prng(6), NullLogger.Instance);
        _host.Start();
        await _host.Ready.WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken); // a lone member needs no tick
        await PutAsync("first");
    }

    public async ValueTask DisposeAsync()
    {
        await _host.DisposeAsync();
        _directory.Delete(recursive: true);
    }

    [Fact]
    public async Task An_uncontended_write_completes_on_the_calling_thread()
    {
        UntilOthersRest();
        Task<ApplyOutcome> outcome = PutInBatch("alone");
        Assert.True(outcome.IsCompleted);
        Assert.Null((await outcome).Error);
    }

    [Fact]
    public async Task A_socket_thread_does_not_flush_writes_that_other_threads_queued_meanwhile()
    {
        int self = Environment.CurrentManagedThreadId;
        int flushes = 0;
        List<Task<ApplyOutcome>> others = [];
        _disk.Flushing = () =>
        {
            if (Environment.CurrentManagedThreadId == self && flushes++ == 0)
            {
                others.AddRange(PutElsewhere(10));
            }
        };
        UntilOthersRest();
        Task<ApplyOutcome> own = PutInBatch("own");
        _disk.Flushing = null;
        Assert.Equal(1, flushes);
        Assert.Null((await own.WaitAsync(Patience, TestContext.Current.CancellationToken)).Error);
        foreach (ApplyOutcome outcome in await Task.WhenAll(others).WaitAsync(Patience, TestContext.Current.CancellationToken))
        {
            Assert.Null(outcome.Error);
        }
    }

    [Fact]
    public async Task A_lone_member_sleeps_through_ticks_until_a_lease_is_about_to_expire()
    {
        // A tick frees what was compacted two ticks ago, so a new member is idle from its second tick on.
        await PassAsync(Tick);
        await PassAsync(Tick);
        Assert.True(_host.IsIdle);
        await _host.Client.ProposeAsync(CommandKind.LeaseGrant, new LeaseGrantRequest { ID = 1, TTL = 100 * 3600 },
            TestContext.Current.CancellationToken);
        await PassAsync(50 * Tick);
        Assert.True(_host.IsIdle);
        await PassAsync((50 * Tick) - TimeSpan.FromSeconds(0.5));
        Assert.False(_host.IsIdle);
    }

    /// <summary>Advances the clock, and returns when a round has begun and ended after that.</summary>
    private async Task PassAsync(TimeSpan span)
    {
        _time.Advance(span);
        await _host.Shared.OwnAsync(static _ => 0, TestContext.Current.CancellationToken);
        await _host.Shared.OwnAsync(static _ => 0, TestContext.Current.CancellationToken);
    }

    private void UntilOthersRest() => Wait.Until(() => _host.IsResting);

    private List<Task<ApplyOutcome>> PutElsewhere(int count)
    {
        List<Task<ApplyOutcome>> outcomes = [];
        Thread thread = new(() => outcomes.AddRange(Enumerable.Range(0, count).Select(i => PutAsync($"other/{i}"))));
        thread.Start();
        thread.Join();
        return outcomes;
    }

    private Task<ApplyOutcome> PutInBatch(string key)
    {
        Assert.True(WorkBatch.TryBegin());
        Task<ApplyOutcome> outcome = PutAsync(key);
        WorkBatch.End();
        return outcome;
    }

    private Task<ApplyOutcome> PutAsync(string key) => _host.Client.ProposeAsync(
        CommandKind.Put, new PutRequest { Key = ByteString.CopyFromUtf8(key) }, TestContext.Current.CancellationToken);

    private sealed class WatchedDisk(IDisk disk) : PassThroughDisk(disk)
    {
        private volatile Action? _flushing;

        public Action? Flushing
        {
            set => _flushing = value;
        }

        protected override IDiskFile Wrap(IDiskFile file) => new WatchedFile(this, file);

        private sealed class WatchedFile(WatchedDisk owner, IDiskFile file) : PassThroughFile(file)
        {
            public override void Flush()
            {
                owner._flushing?.Invoke();
                base.Flush();
            }

            public override void FlushContent(long offset, long length)
            {
                owner._flushing?.Invoke();
                base.FlushContent(offset, length);
            }
        }
    }
}
