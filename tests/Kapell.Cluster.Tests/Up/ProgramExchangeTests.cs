using Kapell.Cli.Up;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ProgramExchangeTests
{
    [Theory]
    [InlineData("k join https://a:6443 --token t --ca-hash h --offline --node-name n", "k join --offline --node-name n")]
    [InlineData("k join https://a:6443 --token=t --ca-hash=h --offline", "k join --offline")]
    [InlineData("k join https://a:6443 --token t --control-plane", "k join https://a:6443 --token t --control-plane")]
    [InlineData("k join --offline", "k join --offline")]
    [InlineData("k up --offline", "k up --offline")]
    public void An_upgraded_node_starts_without_its_invitation(string before, string after) =>
        Assert.Equal(after.Split(' '), ProgramExchange.WithoutInvitation(before.Split(' ')));
}
