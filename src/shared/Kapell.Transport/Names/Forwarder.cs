using System.Net;
using System.Net.Sockets;
using Kapell.Base;

namespace Kapell.Transport.Names;

/// <summary>
/// Forwards a query to the upstream servers in order, over UDP, and over TCP if the response is truncated. As in CoreDNS, a server that
/// has failed twice in a row goes last, until it answers a probe.
/// </summary>
internal sealed class Forwarder(IReadOnlyList<IPEndPoint> servers, TimeProvider time, Prng random) : IForwarder
{
    private const int UnderWayMax = 1000;
    private const int FailuresMax = 2;
    private readonly Lock _gate = new(); // guards random
    private readonly Upstream[] _servers = [.. servers.Select(static s => new Upstream(s))];
    private int _underWay;

    /// <summary>How long each server may take.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(2);

    public async Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation)
    {
        if (Interlocked.Increment(ref _underWay) > UnderWayMax)
        {
            Interlocked.Decrement(ref _underWay);
            return DnsAnswer.Failed(DnsCode.ServerFailure);
        }

        try
        {
            DnsAnswer last = DnsAnswer.Failed(DnsCode.ServerFailure);
            foreach (Upstream down in _servers.Where(static s => s.Failures >= FailuresMax))
            {
                if (down.Probe.IsCompleted)
                {
                    down.Probe = TryAskAsync(down, "", DnsType.Ns, cancellation); // the root's servers: any answer will do
                }
            }

            foreach (Upstream server in _servers.OrderBy(static s => s.Failures >= FailuresMax))
            {
                last = await TryAskAsync(server, name, type, cancellation) ?? last;
                cancellation.ThrowIfCancellationRequested();
                if (last.Code is DnsCode.NoError or DnsCode.NoSuchName)
                {
                    break;
                }
            }

            return last;
        }
        finally
        {
            Interlocked.Decrement(ref _underWay);
        }
    }

    /// <returns>Null if the server gives no valid answer in time.</returns>
    private async Task<DnsAnswer?> TryAskAsync(Upstream server, string name, DnsType type, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(Timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            DnsAnswer answer = await AskAsync(server.Address, name, type, either.Token);
            server.Failures = 0;
            return answer;
        }
        catch (Exception e) when (e is SocketException or DnsFormatException or IOException or OperationCanceledException)
        {
            server.Failures = Math.Min(FailuresMax, server.Failures + 1);
            return null;
        }
    }

    private async Task<DnsAnswer> AskAsync(IPEndPoint server, string name, DnsType type, CancellationToken cancellation)
    {
        ushort id;
        lock (_gate)
        {
            id = (ushort)random.NextUInt64();
        }

        return await DnsQuery.SendAsync(server, id, name, type, cancellation);
    }

    /// <summary>A server's health. Concurrent queries may lose a count or send a probe twice, which does no harm.</summary>
    private sealed class Upstream(IPEndPoint address)
    {
        public IPEndPoint Address => address;

        public int Failures { get; set; }

        public Task Probe { get; set; } = Task.CompletedTask;
    }
}
