using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>Of two servers, only one votes. The other's API server depends on that one's store.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class TwoServerTests
{
    [Fact(Explicit = true)]
    public async Task The_second_server_follows_the_voter_to_a_new_address()
    {
        await using MachineLab lab = new();
        await lab.WithWeightAsync(processes: 2, lab.UpAsync(nodes: 0, "--servers=2"));
        Shell second = lab.On("server2");
        await second.UntilAsync("kubectl create configmap before");

        await lab.LabAsync("readdress", "server1");

        await second.UntilAsync("kubectl get configmap before --request-timeout 10s");
        await second.UntilAsync("kapell status");
    }
}
