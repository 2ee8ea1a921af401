using System.Net;
using Kapell.Machinery;
using Kapell.Network.Proxy;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>Tests the health check node ports that external load balancers probe.</summary>
public sealed class HealthPortsTests
{
    [Fact]
    public async Task A_node_says_whether_it_has_endpoints_of_the_service()
    {
        int port = Ports.Next();
        ObjectKey service = new("default", "web");
        await using HealthPorts ports = new(IPAddress.Loopback, NullLogger.Instance);
        using HttpClient client = new() { BaseAddress = new Uri($"http://127.0.0.1:{port}") };
        await ports.SetAsync(service, port, 0, TestContext.Current.CancellationToken);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await client.GetAsync("/", TestContext.Current.CancellationToken)).StatusCode);
        await ports.SetAsync(service, port, 2, TestContext.Current.CancellationToken);
        HttpResponseMessage answer = await client.GetAsync("/", TestContext.Current.CancellationToken);
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        Assert.Equal("""{"service":{"namespace":"default","name":"web"},"localEndpoints":2,"serviceProxyHealthy":true}""",
            await answer.Content.ReadAsStringAsync(TestContext.Current.CancellationToken));
        await ports.SetAsync(service, 0, 0, TestContext.Current.CancellationToken);
        await Assert.ThrowsAsync<HttpRequestException>(() => client.GetAsync("/", TestContext.Current.CancellationToken));
    }
}
