using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>
/// In a cluster of two servers, the second store member is a learner. A learner serves no clients, so the second API server uses the first
/// server's member.
/// </summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class TwoServerTests
{
    [Fact(Explicit = true)]
    public async Task The_second_server_follows_the_voter_to_a_new_address()
    {
        await using MachineLab lab = new();
        await lab.WithWeightAsync(processes: 2, lab.UpAsync(nodes: 0, "--servers=2"));
        Shell second = lab.On("server2");
        await second.UntilAsync("kubectl create configmap before --dry-run=client -o yaml | kubectl apply -f -");

        await lab.LabAsync("readdress", "server1");

        await second.UntilAsync("kubectl get configmap before --request-timeout 10s");
        await second.UntilAsync("kapell status");
    }
}
