using System.Globalization;
using System.Threading.Channels;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>Creates and cancels watches on one stream while keys change, and records each watch's responses in order.</summary>
internal sealed class LiveWatches : IDisposable
{
    private static readonly TimeSpan Patience = Wait.Deadline;
    private readonly CancellationTokenSource _ended;
    private readonly AsyncDuplexStreamingCall<WatchRequest, WatchResponse> _call;
    private readonly Channel<WatchResponse> _answers = Channel.CreateUnbounded<WatchResponse>();
    private readonly Lock _lock = new();
    private readonly SortedDictionary<long, List<string>> _told = [];
    private readonly Task _reading;
    private int _responses;

    public LiveWatches(StoreClient store)
    {
        _ended = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        _call = store.Watch.Watch(cancellationToken: _ended.Token);
        _reading = ReadAsync();
    }

    /// <summary>Sends a create or cancel request and waits for its confirmation.</summary>
    public async Task<WatchResponse> AskAsync(WatchRequest request)
    {
        await _call.RequestStream.WriteAsync(request, _ended.Token);
        return await _answers.Reader.ReadAsync(_ended.Token).AsTask().WaitAsync(Patience, _ended.Token);
    }

    /// <summary>
    /// Waits until the stream has been idle for <paramref name="silence"/>, then returns one line per response and event of each watch.
    /// </summary>
    public async Task<string> ToldAsync(TimeSpan silence)
    {
        int before;
        do
        {
            before = Volatile.Read(ref _responses);
            await Task.Delay(silence, _ended.Token);
        }
        while (before != Volatile.Read(ref _responses));

        Assert.False(_reading.IsCompleted, "the stream ended");
        return Told();
    }

    /// <summary>Waits until this stream and <paramref name="expected"/> have delivered the same responses and events.</summary>
    public async Task UntilSameAsync(LiveWatches expected)
    {
        await Wait.UntilAsync(() => expected.Told() == Told(), () => $"expected:\n{expected.Told()}\nactual:\n{Told()}");
    }

    public void Dispose()
    {
        _ended.Cancel();
        _call.Dispose();
        _ended.Dispose();
    }

    private string Told()
    {
        lock (_lock)
        {
            return string.Join('\n', _told.SelectMany(static w => w.Value));
        }
    }

    private async Task ReadAsync()
    {
        while (await _call.ResponseStream.MoveNext(_ended.Token))
        {
            WatchResponse response = _call.ResponseStream.Current;
            lock (_lock)
            {
                if (!_told.TryGetValue(response.WatchId, out List<string>? told))
                {
                    _told[response.WatchId] = told = [];
                }

                // Record events one by one and without headers: neither their batching nor the header's revision is guaranteed.
                if (response.Created || response.Canceled)
                {
                    told.Add(string.Create(
                        CultureInfo.InvariantCulture,
                        $"{response.WatchId}: {response.Created} {response.Canceled} {response.CompactRevision} {response.CancelReason}"));
                }

                told.AddRange(response.Events.Select(e => string.Create(CultureInfo.InvariantCulture, $"{response.WatchId}: {e}")));
            }

            Interlocked.Increment(ref _responses);

            // A cancellation due to compaction is unsolicited, so it is not the reply to a request.
            if (response.Created || (response.Canceled && response.CompactRevision == 0))
            {
                _answers.Writer.TryWrite(response);
            }
        }
    }
}
