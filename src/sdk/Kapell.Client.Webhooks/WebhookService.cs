using System.Net;
using System.Security.Cryptography.X509Certificates;
using Kapell.Client.Operators;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Webhooks;

/// <summary>Serves the webhooks on a Kestrel of their own, and keeps their certificate and registration current.</summary>
internal sealed class WebhookService(
    WebhookManifests manifests,
    WebhookRegistrar registrar,
    WebhookEndpoint endpoint,
    ILogger<WebhookService> log,
    TimeProvider? time = null,
    TestWebhooks? test = null) : BackgroundService, IHostedWebhooks
{
    private const long BodyBytesMax = 256 << 20; // a conversion may get a whole list
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan RetryMin = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RetryMax = TimeSpan.FromSeconds(5);
    private readonly TimeProvider _time = time ?? TimeProvider.System;
    private volatile string? _trouble = "the webhooks are not registered yet";
    private volatile X509Certificate2? _certificate;
    private List<string> _authorities = [];
    private string? _signer;

    public async Task RunAsync(CancellationToken stopping)
    {
        registrar.Check();

        // The open port makes the pod ready, so the certificate comes first.
        await RetryAsync(RenewAsync, stopping).ConfigureAwait(false);
        WebApplication server = BuildServer();
        try
        {
            await server.StartAsync(stopping).ConfigureAwait(false);
            WebhookLog.Serving(log, server.Urls.First());
            test?.Port = new Uri(server.Urls.Single()).Port;
            while (true)
            {
                await RetryAsync(RegisterAsync, stopping).ConfigureAwait(false);
                _trouble = null;
                await Task.Delay(Period, _time, stopping).ConfigureAwait(false);
            }
        }
        finally
        {
            _trouble = "the webhook server has stopped";
            await server.StopAsync(CancellationToken.None).ConfigureAwait(false);
            await server.DisposeAsync().ConfigureAwait(false);
        }
    }

    public async Task<string?> TroubleAsync(CancellationToken cancellation) =>
        _trouble ?? await registrar.ProbeAsync(cancellation).ConfigureAwait(false);

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
    {
        if (test is null)
        {
            return RunAsync(stoppingToken);
        }

        _trouble = null; // The test's own instance serves, and the probe checks it.
        return Task.CompletedTask;
    }

    private async Task RenewAsync(CancellationToken cancellation)
    {
        DateTimeOffset now = _time.GetUtcNow();
        _authorities = await registrar.RenewAsync(now, cancellation).ConfigureAwait(false);
        string signer = Authorities.Signer(_authorities, now);
        if (signer != _signer)
        {
            _certificate = Authorities.Issue(signer, registrar.ServerName);
            _signer = signer;
        }
    }

    private async Task RegisterAsync(CancellationToken cancellation)
    {
        await RenewAsync(cancellation).ConfigureAwait(false);
        await registrar.RegisterAsync(_authorities, cancellation).ConfigureAwait(false);
    }

    private async Task RetryAsync(Func<CancellationToken, Task> step, CancellationToken stopping)
    {
        for (TimeSpan pause = RetryMin; ; pause = pause * 2 < RetryMax ? pause * 2 : RetryMax)
        {
            try
            {
                await step(stopping).ConfigureAwait(false);
                return;
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                if (e.Message != _trouble)
                {
                    WebhookLog.NotRegistered(log, e.Message);
                }

                _trouble = e.Message;
            }

            await Task.Delay(pause, _time, stopping).ConfigureAwait(false);
        }
    }

    private WebApplication BuildServer()
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddSingleton<IHostLifetime, NoSignals>();
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel =>
        {
            void Secure(ListenOptions port) =>
                port.UseHttps(new HttpsConnectionAdapterOptions { ServerCertificateSelector = (_, _) => _certificate });
            kestrel.Limits.MaxRequestBodySize = BodyBytesMax;
            if (IPAddress.TryParse(manifests.Host, out IPAddress? address) && IPAddress.IsLoopback(address))
            {
                kestrel.Listen(address, manifests.Port, Secure);
            }
            else
            {
                kestrel.ListenAnyIP(manifests.Port, Secure);
            }
        });
        WebApplication server = builder.Build();
        server.Run(endpoint.HandleAsync);
        return server;
    }

    /// <summary>Leaves SIGTERM and Ctrl-C to the operator's host.</summary>
    private sealed class NoSignals : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
