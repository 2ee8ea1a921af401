using System.Net.Sockets;
using System.Text;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>A server's side of systemd's watchdog. The soak's script <c>systemd</c> freezes a server under the real systemd.</summary>
[Collection(Lanes.Quick)]
[Trait(Suite.Name, Suite.Quick)]
public sealed class ServiceWatchdogTests
{
    [Fact]
    public async Task A_server_arms_the_watchdog_feeds_it_and_disarms_it_before_it_ends()
    {
        using TestFolder folder = new();
        using Socket systemd = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        systemd.Bind(new UnixDomainSocketEndPoint(folder.PathOf("notify")));
        string[] flags = ["up", "--config=", "--offline", "--install=false", "--node=simulated", "--data-dir", folder.PathOf("data"),
            .. ((string[])["etcd", "etcd-peer", "secure", "kubelet"]).Select(static name => $"--{name}-port={Ports.Next()}")];
        await using TestProcess server = TestProcess.Start(Programs.Kapell, flags,
            new Dictionary<string, string?> { ["NOTIFY_SOCKET"] = folder.PathOf("notify"), ["KAPELL_WATCHDOG_SECONDS"] = "2" });

        await AwaitMessageAsync(systemd, "WATCHDOG_USEC=2000000");
        await AwaitMessageAsync(systemd, "READY=1\nSTATUS=ready");
        await AwaitMessageAsync(systemd, "WATCHDOG=1");
        await AwaitMessageAsync(systemd, "WATCHDOG=1");

        Task<int> stopping = server.StopAsync();
        await AwaitMessageAsync(systemd, "WATCHDOG_USEC=0");
        Assert.Equal(0, await stopping);
    }

    private static async Task AwaitMessageAsync(Socket systemd, string expected)
    {
        using CancellationTokenSource late = new(Wait.Deadline);
        byte[] buffer = new byte[100];
        string message;
        do
        {
            message = Encoding.UTF8.GetString(buffer, 0, await systemd.ReceiveAsync(buffer, late.Token));
        }
        while (message != expected);
    }
}
