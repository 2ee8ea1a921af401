using System.Net;
using System.Security.Cryptography.X509Certificates;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class FirstRequestTests
{
    /// <summary>The scheduler's permissions come from roles, which the server creates and loads during its start.</summary>
    [Fact]
    public async Task A_client_that_connects_as_soon_as_the_port_opens_is_authorized()
    {
        await using TestPort server = await TestPort.StartAsync();
        using X509Certificate2 scheduler = server.Authority.Sign("CN=system:kube-scheduler", TestAuthority.ForClients);
        using HttpClient client = server.Client(scheduler);
        using HttpResponseMessage first = await client.GetAsync(new Uri("/api/v1/nodes", UriKind.Relative),
            TestContext.Current.CancellationToken);
        Assert.Equal(HttpStatusCode.OK, first.StatusCode);
    }
}
