using Kapell.Etcd.Client.Members;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Etcd.Tests.Client;

public sealed class MemberCommandTests
{
    [Fact]
    public async Task Unreachable_endpoints_are_reported_with_their_socket_errors()
    {
        int[] ports = [Ports.Next(), Ports.Next()];
        using StringWriter said = new();
        int code = await MemberCommand.RunAsync(
            ["replace", "m1", "--endpoints", $"http://127.0.0.1:{ports[0]},127.0.0.1:{ports[1]}", "--peer-urls", "http://127.0.0.1:1"],
            TimeProvider.System,
            said,
            TestContext.Current.CancellationToken);
        Assert.Equal(1, code);
        Assert.StartsWith($"failed: 127.0.0.1:{ports[0]}: Connection refused", said.ToString(), StringComparison.Ordinal);
        Assert.Contains($"; 127.0.0.1:{ports[1]}: Connection refused", said.ToString(), StringComparison.Ordinal);
    }
}
