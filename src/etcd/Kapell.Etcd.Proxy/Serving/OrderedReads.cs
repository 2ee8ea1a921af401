using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Proxy.Forwarding;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Proxy.Serving;

/// <summary>
/// Makes reads through a proxy monotonic: a response older than one already returned is retried on another member. Otherwise serializable
/// reads at different members could go back in time.
/// </summary>
/// <remarks>etcd: client/v3/ordering</remarks>
internal sealed class OrderedReads(TimeProvider time)
{
    // Enough rounds to reach every member although other calls advance the round-robin, and to let members catch up a little.
    private const int RoundsMax = 5;
    private static readonly TimeSpan RoundPause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan RecoveryPatience = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan RecoveryPause = TimeSpan.FromSeconds(1);

    private long _seen; // The highest revision returned so far.

    /// <summary>
    /// Learns the current revision with a linearizable read, because an earlier proxy process may have returned it. Retries until a member
    /// responds. If authentication refuses the read, the first client read supplies the revision.
    /// </summary>
    /// <exception cref="OperationCanceledException">The proxy stops.</exception>
    public async Task RecoverAsync(Upstreams upstreams, ILogger logger, CancellationToken stopping)
    {
        ProxyLog.RecoveringOrder(logger);
        while (true)
        {
            Upstream upstream = upstreams.InOrder()[0];
            try
            {
                RangeRequest nothing = new() { Key = ByteString.CopyFromUtf8("_"), KeysOnly = true };
                RangeResponse newest = await new KV.KVClient(upstream.Channel).RangeAsync(
                    nothing, deadline: (time.GetUtcNow() + RecoveryPatience).UtcDateTime, cancellationToken: stopping);
                Saw(newest.Header.Revision);
                return;
            }
            catch (RpcException e) when (e.StatusCode is StatusCode.InvalidArgument or StatusCode.PermissionDenied
                or StatusCode.Unauthenticated)
            {
                ProxyLog.OrderUnknown(logger, e.Status.Detail);
                return;
            }
            catch (RpcException e)
            {
                stopping.ThrowIfCancellationRequested();
                ProxyLog.OrderNotRecovered(logger, UpstreamCalls.Plain(e, upstream).Status.Detail);
            }

            await Task.Delay(RecoveryPause, time, stopping);
        }
    }

    /// <summary>True if responses of the method ("/service/method") are checked for monotonic revisions.</summary>
    public static bool Concerns(string fullName) => fullName is "/etcdserverpb.KV/Range" or "/etcdserverpb.KV/Txn";

    /// <summary>
    /// Returns a response whose revision is at least that of every earlier response. Writes are never retried, because their revision is
    /// the newest.
    /// </summary>
    /// <param name="ask">Calls the next member.</param>
    /// <param name="members">The number of members.</param>
    /// <param name="cancellation">The call's cancellation token.</param>
    /// <exception cref="RpcException">All members are behind.</exception>
    public async Task<byte[]> ReadAsync(Func<Task<byte[]>> ask, int members, CancellationToken cancellation)
    {
        long before = Interlocked.Read(ref _seen);
        for (int round = 0; round < RoundsMax; round++)
        {
            if (round > 0)
            {
                await Task.Delay(RoundPause * round, time, cancellation);
            }

            for (int i = 0; i < members; i++)
            {
                byte[] answer = await ask();
                long revision = RevisionOf(answer);
                if (revision >= before)
                {
                    Saw(revision);
                    return answer;
                }
            }
        }

        throw new RpcException(new Status(
            StatusCode.Unknown, "etcdclient: no cluster members have a revision higher than the previously received revision"));
    }

    private void Saw(long revision)
    {
        long seen = Interlocked.Read(ref _seen);
        while (revision > seen && Interlocked.CompareExchange(ref _seen, revision, seen) != seen)
        {
            seen = Interlocked.Read(ref _seen);
        }
    }

    /// <summary>Reads the revision from the response header, which is field 1 of every response.</summary>
    private static long RevisionOf(byte[] answer)
    {
        try
        {
            CodedInputStream input = new(answer);
            while (input.ReadTag() is var tag and not 0)
            {
                if (WireFormat.GetTagFieldNumber(tag) == RangeResponse.HeaderFieldNumber)
                {
                    return ResponseHeader.Parser.ParseFrom(input.ReadBytes()).Revision;
                }

                input.SkipLastField();
            }
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new RpcException(new Status(StatusCode.Internal, $"etcd grpc-proxy: a member's response cannot be parsed: {e.Message}"));
        }

        return 0;
    }
}
