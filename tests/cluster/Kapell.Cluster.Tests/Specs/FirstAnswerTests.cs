using System.Net;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Kapell.Testing;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>
/// Tests that a port opens only when the component has synced, so that a client that waits for the port never gets a wrong 404.
/// </summary>
public sealed class FirstAnswerTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task An_ingress_knows_its_rules_before_it_listens()
    {
        await cluster.CreateAsync(new GroupVersionResource("networking.k8s.io", "v1", "ingressclasses"), "",
            "{metadata: {name: kapell}, spec: {controller: kapell.io/ingress}}");
        await cluster.CreateAsync(Resources.Services, "first",
            "{metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}");
        await cluster.CreateAsync(new GroupVersionResource("networking.k8s.io", "v1", "ingresses"), "first",
            "{metadata: {name: web}, spec: {ingressClassName: kapell, defaultBackend: {service: {name: web, port: {number: 80}}}}}");
        using Ports ports = new(1);
        using CancellationTokenSource stop = new();
        using StringWriter said = new();
        Task<int> running = Task.Run(
            () => Components.Ingress(
                [$"--kubeconfig={cluster.Cluster.KubeconfigPath}", "--bind-address=127.0.0.1", "--node-ip=127.0.0.1",
                    $"--http-port={ports.Numbers[0]}", "--https-port=0"],
                cluster.Clock, 1, NullLoggerFactory.Instance, said, stop.Token),
            None);
        using HttpClient client = new();
        HttpResponseMessage? first = null;
        while (first is null)
        {
            Assert.False(running.IsCompleted, said.ToString());
            try
            {
                first = await client.GetAsync(new Uri($"http://127.0.0.1:{ports.Numbers[0]}/"), None);
            }
            catch (HttpRequestException e) when (e.InnerException is SocketException)
            {
                await Task.Delay(1, None); // the port is not open yet
            }
        }

        Assert.Equal(HttpStatusCode.ServiceUnavailable, first.StatusCode); // the rule is known, and its service has no pod
        first.Dispose();
        await stop.CancelAsync();
        Assert.Equal(0, await running);
    }
}
