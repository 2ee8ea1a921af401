using Grpc.Core;
using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Etcd.Tests.Client;

public sealed class EtcdErrorTests
{
    [Theory]
    [InlineData(StatusCode.Unavailable)] // up to etcd 3.5
    [InlineData(StatusCode.FailedPrecondition)] // from 3.6 on
    public void A_write_that_a_learner_refused_is_sent_to_the_next_member(StatusCode code)
    {
        EtcdException failure = EtcdErrors.From(new RpcException(new Status(code, "etcdserver: rpc not supported for learner")));
        Assert.True(failure.IsOfMember && failure.NothingSent);
    }

    [Fact]
    public void A_call_that_etcd_drops_while_its_leader_changes_is_repeated()
    {
        EtcdException failure = EtcdErrors.From(new RpcException(new Status(StatusCode.Unknown, "raft proposal dropped")));
        Assert.True(failure.IsOfMember && failure.NothingSent);
    }
}
