using Kapell.Etcd.Client;
using Kapell.Lab.Facts;
using Kapell.Lab.Faults;
using Kapell.Lab.Members;
using Xunit;

namespace Kapell.Etcd.Tests.Lab;

/// <summary>Tests the leader and the remaining failure tolerance that the lab shows for a store.</summary>
public sealed class QuorumTests
{
    [Theory]
    [InlineData(3, 3, 1)]
    [InlineData(4, 4, 1)] // four members tolerate no more failures than three
    [InlineData(5, 5, 2)]
    [InlineData(5, 3, 0)]
    public void Failure_tolerance_is_the_number_of_live_members_beyond_the_quorum(int members, int alive, int mayFail)
    {
        StoreFacts? store = StoreView.QuorumOf([.. Alive(alive, leader: 1)], members, new LinkFaults());
        Assert.Equal(("a", mayFail), (store?.Leader, store?.MayFail));
    }

    [Fact]
    public void Without_a_quorum_there_is_no_leader()
    {
        StoreFacts? store = StoreView.QuorumOf([.. Alive(2, leader: 1)], 5, new LinkFaults());
        Assert.Equal(("", 0), (store?.Leader, store?.MayFail));
    }

    [Fact]
    public void A_stale_leader_in_a_minority_partition_is_not_shown_as_leader()
    {
        LinkFaults links = new();
        links.Add(new Cut(["a", "b"], OneWay: false));
        Assert.Equal("", StoreView.QuorumOf([.. Alive(5, leader: 1)], 5, links)?.Leader);
        StoreFacts? store = StoreView.QuorumOf([.. Alive(5, leader: 3)], 5, links);
        Assert.Equal(("c", 0), (store?.Leader, store?.MayFail));
    }

    [Fact]
    public void Nothing_is_known_of_a_store_that_does_not_answer() => Assert.Null(StoreView.QuorumOf([], 3, new LinkFaults()));

    private static IEnumerable<(string Name, EtcdStatus Status)> Alive(int count, ulong leader) => Enumerable.Range(1, count)
        .Select(i => (((char)('a' + i - 1)).ToString(),
            new EtcdStatus((ulong)i, leader, Term: 2, LogIndex: 9, AppliedIndex: 9, Revision: 1)));
}
