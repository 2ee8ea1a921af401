using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.ApiServer.Tunnels;
using Kapell.Machinery;
using Kapell.Network.ApiServers;
using Kapell.TestKit;
using Kapell.Traffic.Ingress;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>A hosted cluster's ingress, both ends of a node's tunnel, and a pod that closes after each answer.</summary>
public sealed class TunnelledIngressTests : IAsyncLifetime
{
    private const string Answer = "HTTP/1.1 200 OK|Connection: close|Content-Length: 2||ab$";
    private readonly ScriptedBackend _pod = new(static _ => Answer);
    private readonly CancellationTokenSource _ending = new();
    private readonly TaskCompletionSource _hungUp = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly FakeTimeProvider _clock = new();
    private readonly TestFolder _folder = new();
    private readonly NodeTunnels _tunnels;
    private readonly WebApplication _server;
    private Task _node = Task.CompletedTask;

    public TunnelledIngressTests()
    {
        _tunnels = new NodeTunnels(_clock);
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        X509Certificate2 certificate = new CertificateRequest("CN=api", key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UtcNow, DateTimeOffset.UtcNow.AddDays(1));
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(k => k.Listen(IPAddress.Loopback, 0, port => port.UseHttps(certificate)));
        new PolledSockets(TimeProvider.System, isShared: true).AddTo(builder.Services, CancellationToken.None);
        _server = builder.Build();
        _server.Run(TakeOfferAsync);
    }

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    private IPEndPoint Pod => new(IPAddress.Loopback, _pod.Port);

    public async ValueTask InitializeAsync()
    {
        await _server.StartAsync(Cancel);
        _folder.Write("node.yaml", $$"""
            clusters: [{name: a, cluster: {server: "{{_server.Urls.Single()}}", insecure-skip-tls-verify: true} }]
            contexts: [{name: a, context: {cluster: a} }]
            current-context: a
            """);
        _node = TunnelCommand.RunAsync([$"--kubeconfig={_folder.PathOf("node.yaml")}"], TimeProvider.System, 1, NullLoggerFactory.Instance,
            TextWriter.Null, _ending.Token);
    }

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _node;
        await _server.DisposeAsync();
        Array.ForEach<IDisposable>([_pod, _ending, _folder], static d => d.Dispose());
    }

    [Fact]
    public async Task No_answer_is_lost_when_the_node_hangs_up() =>
        Assert.Equal(["200 ab"], (await VisitAsync(100)).Distinct());

    [Theory]
    [InlineData(2)]
    [InlineData(100_000)] // more than the stream buffers, and less than the kernel does
    public async Task A_slow_reader_gets_what_the_node_sent_before_it_hung_up(int bytes)
    {
        using ScriptedBackend pod = new(_ => new string('a', bytes) + "$");
        await using Stream stream = await DialAsync(new IPEndPoint(IPAddress.Loopback, pod.Port), Cancel);
        await stream.WriteAsync("\r\n"u8.ToArray(), Cancel);
        await _hungUp.Task.WaitAsync(Wait.Deadline, Cancel);
        _clock.Advance(TimeSpan.FromMinutes(1));

        using StreamReader answer = new(stream);
        Assert.Equal(bytes, (await answer.ReadToEndAsync(Cancel)).Length);
    }

    private Task<Stream> DialAsync(IPEndPoint pod, CancellationToken cancellation) => _tunnels.ConnectAsync("one", pod, cancellation);

    private async Task TakeOfferAsync(HttpContext context)
    {
        using CancellationTokenRegistration left = context.RequestAborted.Register(() => _hungUp.TrySetResult());
        await _tunnels.HandleAsync(context, null!, new() { Name = "system:node:one", Groups = ["system:nodes"] }, context.RequestAborted);
        _hungUp.TrySetResult();
    }

    /// <returns>The status and body of each request.</returns>
    private async Task<string[]> VisitAsync(int requests)
    {
        KubeObject rule = YamlObject.Of("{metadata: {name: web}, spec: {defaultBackend: {service: {name: web}}}}");
        IngressTable table = new([rule], (_, _) => new("", [Pod]), new(static _ => null, static _ => null));
        using BackendClients clients = new(static _ => null, TimeProvider.System) { Tunnel = new(DialAsync, 443, static _ => null) };
        using IngressForwarder forwarder = new(clients, new IngressGate(0, clients, TimeProvider.System), () => table, TimeProvider.System);
        await using IngressPort port = new(new(IPAddress.Loopback, 0), null, forwarder.HandleAsync, TimeProvider.System)
        {
            Clients = clients,
        };
        Assert.Null(await port.OpenAsync(Cancel));
        using HttpClient browser = new(new SocketsHttpHandler { UseProxy = false });
        string[] answers = new string[requests];
        for (int i = 0; i < requests; i++)
        {
            using HttpResponseMessage response = await browser.GetAsync($"http://127.0.0.1:{port.Number}/", Cancel);
            answers[i] = $"{(int)response.StatusCode} {await response.Content.ReadAsStringAsync(Cancel)}";
        }

        return answers;
    }
}
