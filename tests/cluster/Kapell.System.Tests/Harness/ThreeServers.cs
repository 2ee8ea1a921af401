using System.Diagnostics;
using System.Text.RegularExpressions;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>Grows a cluster from one server to three while its pods run. <c>node3</c> stays outside, as a client.</summary>
internal static class ThreeServers
{
    /// <summary>The command for a check of the voters alone. Its exit code 1 means that any part of the cluster is not well yet.</summary>
    public const string StatusWellOrNot = "kapell status || test $? = 1";

    private const string Flags = MachineLab.StartFlags;
    private const string Kubectl = "kubectl --kubeconfig /var/lib/kapell/kubeconfig";
    private const string Wipe = MachineLab.Wipe;
    private const string Containers =
        Kubectl + " get pods -l app=web -o 'jsonpath={range .items[*].status.containerStatuses[*]}{.containerID} {.state.running} {end}'";

    private static readonly TimeSpan FailoverMax = TimeSpan.FromSeconds(80);
    private static readonly string[] Servers = ["server", "node1", "node2"];

    /// <remarks><c>KAPELL_FORMER</c>, a program outside /tmp and /run, creates the cluster if it is set.</remarks>
    public static async Task GrowAsync(bool isIPv6, TimeSpan growthMax)
    {
        string address = isIPv6 ? "fd00:9::200" : "10.9.0.200";
        await using MachineLab lab = new();
        await lab.WithWeightAsync(processes: 3, lab.UpAsync(nodes: 3));
        foreach ((int index, string machine) in ((string[])["node1", "node2", "node3", "server"]).Index())
        {
            await lab.On(machine).RunAsync(Wipe);
            if (isIPv6)
            {
                await lab.On(machine).RunAsync($"ip address add fd00:9::{index + 1}/64 dev eth0 nodad");
            }
        }

        Shell server = lab.On("server");
        Stopwatch growing = Stopwatch.StartNew();
        await server.RunAsync($"\"${{1:-kapell}}\" up {Flags}", Environment.GetEnvironmentVariable("KAPELL_FORMER") ?? "");
        growing.Stop();
        await server.RunAsync($"{Kubectl} create deployment web --image=nginx --replicas=2 && {Kubectl} rollout status deployment/web");
        string containers = await server.RunAsync(Containers);
        Assert.Matches("containerd://", containers);
        await lab.SignalAsync("server", "TERM");
        await server.RunAsync($"kapell up {Flags} --virtual-ip {address}");

        growing.Start();
        await lab.On("node1").RunAsync(await InviteAsync(server));
        string invitation = await InviteAsync(server);
        await lab.On("node2").RunAsync(invitation);
        await server.UntilAsync("node1.*node2.*server.* vote$", StatusWellOrNot);
        Assert.InRange(growing.Elapsed, TimeSpan.Zero, growthMax);
        await lab.On("node3").RefusesAsync(@"10\.9\.0\.3", invitation); // the error names who used the invitation
        Assert.Equal(containers, await lab.On("node2").RunAsync(Containers));

        await TheAddressFailsOverAsync(lab, address);
        await AnEmptiedServerJoinsAgainAsync(lab);
    }

    private static async Task TheAddressFailsOverAsync(MachineLab lab, string address)
    {
        const string Call = "kubectl --kubeconfig /tmp/config --request-timeout=1s get namespace default";
        Shell outside = lab.On("node3");
        await outside.RunAsync("printf '%s' \"$1\" >/tmp/config", await lab.RunAsync("kapell kubeconfig"));
        await outside.SaysAsync(
            $@"server: https://\[?{Regex.Escape(address)}\]?:6443", "kubectl --kubeconfig /tmp/config config view --minify");
        await outside.UntilAsync(Call);
        string holder = Assert.Single(await HoldersAsync(lab, address));
        await lab.LabAsync("freeze", holder);
        await outside.UntilAsync("Active", Call, FailoverMax);
        await lab.LabAsync("wake", holder);
        await Wait.ForAsync(
            () => HoldersAsync(lab, address), static holders => holders.Count == 1, static all => string.Join(' ', all), FailoverMax);
        foreach (string machine in Servers)
        {
            await lab.On(machine).UntilAsync("kapell status");
        }
    }

    private static async Task AnEmptiedServerJoinsAgainAsync(MachineLab lab)
    {
        Shell server = lab.On("server");
        await server.RunAsync(Wipe);
        await server.RefusesAsync("this machine was a server of a cluster", $"kapell up {Flags}");
        await lab.LabAsync("kill", "node3");
        await server.RunAsync("ip address flush dev eth0 && ip address add 10.9.0.150/24 dev eth0");
        await server.RunAsync(await InviteAsync(lab.On("node1")));
        await lab.On("node1").UntilAsync("servers +node1[^,]*, node2[^,]*, server[^,]* vote$", StatusWellOrNot);
    }

    public static async Task<string> InviteAsync(Shell server) =>
        $"{(await server.RunAsync("kapell invite --control-plane")).Trim()} {Flags}";

    private static async Task<List<string>> HoldersAsync(MachineLab lab, string address)
    {
        List<string> holders = [];
        foreach (string machine in Servers)
        {
            if ((await lab.On(machine).RunAsync("ip -o address")).Contains($" {address}/", StringComparison.Ordinal))
            {
                holders.Add(machine);
            }
        }

        return holders;
    }
}
