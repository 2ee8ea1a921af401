using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Proxy.Serving;
using Xunit;

namespace Kapell.Etcd.Tests.Proxies;

public sealed class OrderedReadsTests
{
    private readonly OrderedReads _reads = new(TimeProvider.System);
    private readonly List<int> _asked = [];
    private int _turn;

    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_stale_response_is_retried_on_the_next_member()
    {
        Assert.Equal(7, await ReadAsync(7, 5));
        Assert.Equal(7, await ReadAsync(7, 5)); // Round robin starts at the second, stale member.
        Assert.Equal([0, 1, 0], _asked);
        Assert.Equal(8, await ReadAsync(7, 8));
        Assert.Equal(8, await ReadAsync(7, 8));
        Assert.Equal([0, 1, 0, 1, 0, 1], _asked);
    }

    [Fact]
    public async Task A_member_that_catches_up_during_the_retries_answers()
    {
        Assert.Equal(7, await ReadAsync(7));
        int calls = 0;
        byte[] answer = await _reads.ReadAsync(() => Task.FromResult(Answer(++calls < 3 ? 6 : 9)), 1, Cancellation);
        Assert.Equal((9, 3), (TxnResponse.Parser.ParseFrom(answer).Header.Revision, calls));
    }

    [Fact]
    public async Task The_read_fails_when_all_members_are_stale()
    {
        Assert.Equal(7, await ReadAsync(7));
        RpcException refused = await Assert.ThrowsAsync<RpcException>(() => ReadAsync(6, 5));
        Assert.Equal(
            (StatusCode.Unknown, "etcdclient: no cluster members have a revision higher than the previously received revision"),
            (refused.StatusCode, refused.Status.Detail));
        Assert.Equal(11, _asked.Count);
    }

    [Fact]
    public async Task An_error_from_a_member_is_not_retried()
    {
        await Assert.ThrowsAsync<RpcException>(
            () => _reads.ReadAsync(static () => throw new RpcException(new Status(StatusCode.OutOfRange, "compacted")), 3, Cancellation));
        await Assert.ThrowsAsync<RpcException>(
            () => _reads.ReadAsync(static () => Task.FromResult(new byte[] { 10, 200 }), 3, Cancellation));
    }

    /// <summary>Reads from members that are at the given revisions and returns the revision of the response.</summary>
    private async Task<long> ReadAsync(params long[] revisions)
    {
        byte[] answer = await _reads.ReadAsync(
            () =>
            {
                int member = _turn++ % revisions.Length;
                _asked.Add(member);
                return Task.FromResult(Answer(revisions[member]));
            },
            revisions.Length,
            Cancellation);
        return TxnResponse.Parser.ParseFrom(answer).Header.Revision;
    }

    // The header has the same field number in RangeResponse and TxnResponse.
    private static byte[] Answer(long revision) =>
        new TxnResponse { Header = new ResponseHeader { ClusterId = 1, Revision = revision }, Succeeded = true }.ToByteArray();
}
