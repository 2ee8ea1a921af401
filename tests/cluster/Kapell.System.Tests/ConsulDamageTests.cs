using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>Three servers of <c>up --consul</c> in one data centre, most of whose folders are set aside as damaged.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class ConsulDamageTests
{
    private const string Stop = "kapell down --force --keep-containers", Start = "kapell up --detach --consul";
    private const string SetAside = "mv /var/lib/kapell/consul /var/lib/kapell/consul.damaged-$(date +%s%N)";
    private const string Advice = "kapell status | grep -o 'echo .*peers.json.*' >/tmp/advice";

    [Fact(Explicit = true)]
    public async Task The_intact_server_wins_and_a_backup_only_on_a_persons_word_and_a_split_is_named()
    {
        await using MachineLab lab = new();
        await lab.WithWeightAsync(processes: 3, lab.UpAsync(nodes: 0, "--servers=3"));
        Shell[] all = [lab.On("server1"), lab.On("server2"), lab.On("server3")], damaged = all[..2];
        Shell intact = all[2];
        string[] addresses = await Task.WhenAll(all.Select(static async server => (await server.RunAsync("hostname -i")).Trim()));
        foreach (Shell server in all)
        {
            await server.RunAsync($"""
                mkdir -p /var/lib/kapell/conf/consul.d && cat >/var/lib/kapell/conf/consul.d/peers.hcl <<END
                bind_addr = "$(hostname -i)"
                bootstrap = false
                bootstrap_expect = 3
                retry_join = ["{string.Join("\", \"", addresses)}"]
                END
                {Stop} && {Start}
                """);
        }

        await intact.UntilAsync("kapell consul kv put key saved");
        await Task.WhenAll(damaged.Select(static server => server.UntilAsync("with Consul's state", "kapell backup save")));
        await intact.RunAsync("kapell consul kv put key later");
        await intact.UntilAsync("^later$", "kapell consul kv get -stale key");

        // The two must not found a data centre from their backups while the third is only switched off.
        await Task.WhenAll(all.Select(static server => server.RunAsync(Stop)));
        await Task.WhenAll(damaged.Select(static server => server.RunAsync($"{SetAside} && {Start}")));
        await damaged[0].UntilRefusesAsync("Consul has no store", "kapell status");
        await intact.RunAsync(Start);
        await intact.UntilAsync(Advice);
        await intact.RunAsync("sh /tmp/advice");
        await Task.WhenAll(all.Select(static server => server.UntilAsync("^later$", "kapell consul kv get key")));

        // Now a person gives the third up, and it returns all the same.
        await intact.UntilAsync("^3$", "kapell consul operator raft list-peers | grep -c true");
        await Task.WhenAll(all.Select(static server => server.RunAsync(Stop)));
        await Task.WhenAll(damaged.Select(static server => server.RunAsync($"{SetAside} && {Start}")));
        await damaged[0].UntilAsync(Advice);
        await damaged[0].RunAsync("sh /tmp/advice");
        await damaged[1].UntilAsync("^(saved|later)$", "kapell consul kv get key");
        await intact.RunAsync(Start);
        await Task.WhenAll(all.Select(static server => server.UntilRefusesAsync("Consul is split", "kapell status")));
    }
}
