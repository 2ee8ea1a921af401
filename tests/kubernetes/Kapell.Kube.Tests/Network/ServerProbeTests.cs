using System.Net;
using Kapell.Network.ApiServers;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class ServerProbeTests
{
    [Fact]
    public async Task A_missing_CA_file_ends_only_the_first_probe()
    {
        using TestFolder folder = new();
        using ServerProbe probe = new(folder.PathOf("ca.crt"), Wait.Deadline, TimeProvider.System);
        IPEndPoint closed = new(IPAddress.Loopback, Ports.Next());
        await Assert.ThrowsAsync<FileNotFoundException>(() => probe.IsReadyAsync(closed, CancellationToken.None));

        string file = folder.Write("ca.crt", "");
        Assert.False(await probe.IsReadyAsync(closed, CancellationToken.None));
        File.Delete(file);
        Assert.False(await probe.IsReadyAsync(closed, CancellationToken.None));
    }
}
