using System.Net;
using Kapell.Raft;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// Measures the round-trip time to a member with periodic probes, on a pooled connection separate from the streams. Failed probes are
/// ignored.
/// </summary>
/// <remarks>etcd: server/etcdserver/api/rafthttp/probing_status.go</remarks>
internal sealed class PeerProbe : IAsyncDisposable
{
    private static readonly TimeSpan Pace = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _running;

    public PeerProbe(PeerContext context, MemberId to, Func<IReadOnlyList<string>> urls, PeerCounts counts) =>
        _running = Task.Run(() => RunAsync(context, to, urls, counts));

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _running;
        _stopping.Dispose();
    }

    private async Task RunAsync(PeerContext context, MemberId to, Func<IReadOnlyList<string>> urls, PeerCounts counts)
    {
        try
        {
            // The first probe includes connection setup, so its time is not recorded.
            bool isOpen = false;
            while (true)
            {
                TimeSpan? took = urls() is [var url, ..] ? await AskAsync(context, to, url) : null;
                if (took is { } time && isOpen)
                {
                    counts.RoundTrips.Observe(time.TotalSeconds);
                }

                isOpen = took is not null;
                await Task.Delay(Pace, context.Time, _stopping.Token);
            }
        }
        catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
        {
            // The probe was stopped by shutdown or by the peer's removal.
        }
    }

    private async Task<TimeSpan?> AskAsync(PeerContext context, MemberId to, string url)
    {
        using CancellationTokenSource late = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        late.CancelAfter(Patience);
        try
        {
            using HttpRequestMessage request = context.Request(HttpMethod.Get, url, PeerProtocol.ProbePath, to);
            long began = context.Time.GetTimestamp();
            using HttpResponseMessage response = await context.Client.SendAsync(request, late.Token);
            return response.StatusCode == HttpStatusCode.NoContent ? context.Time.GetElapsedTime(began) : null;
        }
        catch (Exception e) when (e is HttpRequestException or IOException
            || (e is OperationCanceledException && !_stopping.IsCancellationRequested))
        {
            // The streams already detect and log an unreachable peer.
            return null;
        }
    }
}
