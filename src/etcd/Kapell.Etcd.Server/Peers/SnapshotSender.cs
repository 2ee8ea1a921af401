using System.Collections.Concurrent;
using System.Net;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Server.Logging;
using Kapell.Mvcc.Values;
using Kapell.Raft;
using Kapell.Raft.Encoding;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// Streams the newest checkpoint with all its values to a member that is too far behind, rate-limited and checksummed. One transfer
/// runs per member, and Raft is notified of success or failure.
/// </summary>
internal sealed class SnapshotSender(PeerContext context, IDisk disk, string directory, ValueFolder values) : IAsyncDisposable
{
    // etcd has no rate limit, but a transfer at full speed slows the leader's disk and network for all clients.
    // etcd: server/etcdserver/api/rafthttp/snapshot_sender.go
    private const long BytesPerSecond = 256L << 20;
    private const long PauseFromBytes = 1 << 20;
    private static readonly TimeSpan PauseMax = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan Timeout = TimeSpan.FromHours(1), PauseAfterDamage = TimeSpan.FromSeconds(10);

    private readonly ConcurrentDictionary<MemberId, Task> _running = new();
    private readonly CancellationTokenSource _stopping = new();

    /// <summary>Called when damage keeps this member from sending a snapshot, to repair it and pass the leadership on.</summary>
    public Func<Task>? Damaged { get; set; }

    public bool IsRunning => _running.Values.Any(static t => !t.IsCompleted);

    public void Begin(InstallSnapshot message, IReadOnlyList<string> urls, SnapshotCounts counts)
    {
        if (_running.TryGetValue(message.To, out Task? running) && !running.IsCompleted)
        {
            // A transfer is already running and will report its result.
            return;
        }

        _running[message.To] = Task.Run(() => SendAsync(message, urls, counts));
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await Task.WhenAll(_running.Values);
        _stopping.Dispose();
    }

    private async Task SendAsync(InstallSnapshot message, IReadOnlyList<string> urls, SnapshotCounts counts)
    {
        bool whole = false;
        long began = context.Time.GetTimestamp();
        counts.Begun();
        try
        {
            string path = CheckpointFile.NewestPath(disk, directory) ?? throw new IOException("there is no checkpoint to send");
            string url = urls.Count > 0 ? urls[0] : throw new IOException("no peer address is known");
            using HttpRequestMessage request = context.Request(HttpMethod.Post, url, PeerProtocol.SnapshotPath, message.To);
            request.Headers.Add("X-Kapell-Message", Convert.ToBase64String(RaftCodec.Encode(message)));
            FileContent content = new(CheckpointContent.Export(disk, path, values), context.Time, _stopping.Token);
            request.Content = content;
            using CancellationTokenSource timeout = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
            timeout.CancelAfter(Timeout);
            using HttpResponseMessage response = await context.Client.SendAsync(request, timeout.Token);
            whole = response.StatusCode == HttpStatusCode.NoContent;
            if (whole)
            {
                ServerLog.SnapshotSent(context.Logger, message.To, content.Sent);
            }
            else
            {
                ServerLog.SnapshotRefused(context.Logger, message.To, await context.ReasonAsync(response, timeout.Token));

                // A member without room refuses each attempt at its end, and the attempts must not fill the network.
                TimeSpan pause = TimeSpan.FromTicks(Math.Min(10 * context.Time.GetElapsedTime(began).Ticks, PauseMax.Ticks));
                await Task.WhenAny(Task.Delay(content.Sent > PauseFromBytes ? pause : TimeSpan.Zero, context.Time, _stopping.Token));
            }
        }
        catch (Exception e) when (e is IOException or HttpRequestException or OperationCanceledException)
        {
            ServerLog.SnapshotRefused(context.Logger, message.To, e.GetBaseException().Message);
            if (e.GetBaseException() is DamagedValueException or CorruptLogException && Damaged is not null)
            {
                await Damaged();
                await Task.WhenAny(Task.Delay(PauseAfterDamage, context.Time, _stopping.Token));
            }
        }
        finally
        {
            counts.Ended(context.Time.GetElapsedTime(began), whole);
            context.Events.SnapshotSent(message.To, whole);
        }
    }

    private sealed class FileContent(IEnumerable<ReadOnlyMemory<byte>> pieces, TimeProvider time, CancellationToken stopping) : HttpContent
    {
        public long Sent { get; private set; }

        protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? transport)
        {
            long begun = time.GetTimestamp();
            Sent = 0;
            foreach (ReadOnlyMemory<byte> piece in pieces)
            {
                await stream.WriteAsync(piece, stopping);
                Sent += piece.Length;
                TimeSpan due = TimeSpan.FromSeconds((double)Sent / BytesPerSecond);
                TimeSpan early = due - time.GetElapsedTime(begun);
                if (early > TimeSpan.FromMilliseconds(5))
                {
                    await Task.Delay(early, time, stopping);
                }
            }
        }

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }
    }
}
