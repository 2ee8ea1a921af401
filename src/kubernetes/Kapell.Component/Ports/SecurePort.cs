using System.Net.Security;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Component.Access;
using Kapell.Component.Metrics;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Kapell.Component.Ports;

/// <summary>
/// The HTTPS port for health checks and metrics of the scheduler and the controller manager. By default the health paths are public; other
/// paths need the API server's authorization (<c>nonResourceURLs: ["/metrics"]</c>).
/// </summary>
public sealed class SecurePort : IAsyncDisposable
{
    private readonly SecurePortOptions _options;
    private readonly TokenAuthenticator _authenticator;
    private readonly AccessReviews _access;
    private readonly List<KubeClient> _ownClients = [];
    private readonly CancellationTokenSource _closing = new();
    private readonly Task _lookup;
    private readonly MeterText _metrics = new();
    private readonly Func<string?> _trouble;
    private readonly ILogger _log;
    private readonly WebApplication _application;

    /// <summary>The paths of this port beside those of <see cref="ComponentPages"/>.</summary>
    public static IReadOnlyList<string> Paths { get; } = ["/healthz", "/livez", "/metrics", "/readyz"];

    private SecurePort(SecurePortOptions options, KubeClient client, Func<string?> trouble, TimeProvider time, ILogger log)
    {
        (_options, _trouble, _log) = (options, trouble, log);
        DelegationOptions delegation = options.Delegation;
        ClientAuthorities authorities = new(options.ClientCaFile, delegation, time, log);
        ServingCertificates certificates = new(CertificateOf(options, time, log), options.Listener.Named, log);
        KubeClient authentication = ClientOf(delegation.AuthenticationKubeconfig, client, time);
        _authenticator = new TokenAuthenticator(authentication, anonymous: true, time) { KeepFor = delegation.KeepTokens };
        _access = new AccessReviews(ClientOf(delegation.AuthorizationKubeconfig, client, time), time)
        {
            KeepAllowed = delegation.KeepAllowed, KeepDenied = delegation.KeepDenied,
        };
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Logging.ClearProviders();
        new HttpsListener(options.Listener, options.Tls, certificates, authorities.Ask)
            .AddTo(builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration(), options.Address);
        _application = builder.Build();
        _application.Run(HandleAsync);
        _lookup = delegation.LooksUp && !authorities.AreAllGiven ? authorities.LookUpAsync(authentication, _closing.Token)
            : Task.CompletedTask;
    }

    /// <summary>Starts serving health checks, metrics and diagnostic pages.</summary>
    /// <param name="options">The port's settings; null disables the port.</param>
    /// <param name="trouble">The health check: returns why the component is unhealthy, or null if it is healthy.</param>
    /// <returns>Null if the port is disabled, or if the default port is in use.</returns>
    /// <exception cref="FlagException">The port is in use and was set explicitly with <c>--secure-port</c>.</exception>
    public static async Task<SecurePort?> StartAsync(
        SecurePortOptions? options, KubeClient client, Func<string?> trouble, TimeProvider time, ILogger log,
        CancellationToken cancellation)
    {
        if (options is null)
        {
            return null;
        }

        SecurePort port = new(options, client, trouble, time, log);
        try
        {
            await port._application.StartAsync(cancellation);
            return port;
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            await port.DisposeAsync();
            if (options.IsDemanded)
            {
                throw new FlagException(
                    $"--secure-port={options.Address.Port}: {e.GetBaseException().Message}; choose another, or 0 for none");
            }

            Log.PortTaken(log, options.Address.ToString(), e.GetBaseException().Message);
            return null;
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _application.DisposeAsync();
        _metrics.Dispose();
        await _closing.CancelAsync();
        await _lookup.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // The lookup ends only by this cancellation.
        _closing.Dispose();
        _ownClients.ForEach(static c => c.Dispose());
    }

    private static Func<SslStreamCertificateContext> CertificateOf(SecurePortOptions options, TimeProvider time, ILogger log)
    {
        string[] names = [Environment.MachineName, "localhost", "127.0.0.1"];
        if (options.CertFile.Length > 0)
        {
            return ServingCertificates.Follow("--tls-cert-file", options.CertFile, options.KeyFile, log);
        }

        if (options.CertDir.Length == 0)
        {
            SslStreamCertificateContext made =
                SslStreamCertificateContext.Create(SelfSigned.Make(names[0], names, time.GetUtcNow()), [], offline: true);
            return () => made;
        }

        (string cert, string key) = SelfSigned.KeepIn(options.CertDir, options.Program, names[0], names, time.GetUtcNow());
        return ServingCertificates.Follow("--cert-dir", cert, key, log);
    }

    private KubeClient ClientOf(string kubeconfig, KubeClient usual, TimeProvider time)
    {
        if (kubeconfig.Length == 0)
        {
            return usual;
        }

        _ownClients.Add(new KubeClient(Kubeconfig.LoadRestConfig(kubeconfig), time));
        return _ownClients[^1];
    }

    private bool IsOpen(string path) =>
        _options.OpenPaths.Any(open => open.EndsWith('*') ? path.StartsWith(open[..^1], StringComparison.Ordinal) : open == path);

    private async Task HandleAsync(HttpContext context)
    {
        string path = context.Request.Path.Value ?? "/";
        try
        {
            if (!IsOpen(path) && await RefusalAsync(context, path) is { } refusal)
            {
                // Certificates are verified once per connection. Close it, so that a retry is verified against CAs loaded in the meantime.
                context.Features.Get<IConnectionLifetimeNotificationFeature>()?.RequestClose();
                await SayAsync(context, refusal.Code, refusal.Text);
                return;
            }

            string? trouble = path is "/healthz" or "/readyz" or "/livez" ? _trouble() : null;
            await (path switch
            {
                "/healthz" or "/readyz" or "/livez" => SayAsync(context, trouble is null ? 200 : 500, trouble ?? "ok"),
                "/metrics" => SayAsync(context, 200, _metrics.Write(), MetricsText.ContentType),
                _ when _options.Pages?.Answer(path, context.Request.Headers.Accept.ToString()) is var (code, type, body) =>
                    SayAsync(context, code, body, type),
                _ => SayAsync(context, 404, "404 page not found\n"),
            });
        }
        catch (Exception e) when (!context.RequestAborted.IsCancellationRequested)
        {
            Log.RequestFailed(_log, path, ExceptionText.Of(e));
            if (!context.Response.HasStarted)
            {
                await SayAsync(context, 500, e.Message);
            }
        }
    }

    private async Task<(int Code, string Text)?> RefusalAsync(HttpContext context, string path)
    {
        if ((ClientAuthorities.IdentityOf(context)
            ?? await _authenticator.FindAsync(null, context.Request.Headers.Authorization.ToString(), context.RequestAborted))
            is not { } who)
        {
            return (401, "Unauthorized");
        }

        JsonObject asked = new() { ["path"] = path, ["verb"] = "get" };
        return await _access.MayAsync(who, "nonResourceAttributes", asked, context.RequestAborted) ? null
            : (403, $"forbidden: User \"{who.User}\" cannot get path \"{path}\"");
    }

    private static Task SayAsync(HttpContext context, int code, string text, string type = "text/plain; charset=utf-8")
    {
        context.Response.StatusCode = code;
        context.Response.ContentType = type;
        return context.Response.WriteAsync(text, context.RequestAborted);
    }
}
