using System.Net;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.ApiServer.Transport;
using Kapell.Base;
using Kapell.Client;
using Kapell.Component;
using Kapell.Component.Ports;
using Kapell.Etcd.Client;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer;

/// <summary>Runs one API server on its HTTPS port.</summary>
public sealed class ApiServerHost(ServerOptions options, IEtcdClient etcd, TimeProvider time, ulong seed, ILoggerFactory logs)
    : IAsyncDisposable
{
    private const int HeaderBytesMax = Http2Server.HeaderBytesMax;
    private static readonly TimeSpan DrainMax = TimeSpan.FromSeconds(10);
    private readonly ServerInstance _server = ApiServerBuilder.Build(options, etcd, time, seed, logs, new BackendNetwork());

    /// <summary>The listening port, set once the server has started: the configured port, or an ephemeral one if that was 0.</summary>
    public int Port { get; private set; }

    /// <summary>Serves until stopped or broken. <paramref name="ready"/> is called once the port is bound.</summary>
    /// <exception cref="IOException">The address is already in use.</exception>
    public async Task RunAsync(Action ready, CancellationToken stopping)
    {
        using CancellationTokenSource background = new();
        TaskCompletionSource listening = new();

        // The caches load while the port is prepared, for which .NET parses all of the system's root certificates.
        Task running = Supervisor.RunAsync(
            [ending => _server.RunAsync(listening.Task, ending), new MemoryRelease(time, _server.ForgetOldChanges).RunAsync],
            background.Token);
        try
        {
            await using WebApplication app = BuildWeb(background.Token);
            await app.StartAsync(CancellationToken.None);
            Port = new Uri(app.Urls.First()).Port;
            listening.SetResult();
            HttpLog.Serving(logs.CreateLogger("Kapell.ApiServer"), $"https://{options.BindAddress}:{options.SecurePort}");
            ready();
            await ServeAsync(app, running, background, stopping);
        }
        catch
        {
            await background.CancelAsync();
            await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // the first error is the one to report
            throw;
        }
    }

    private async Task ServeAsync(WebApplication app, Task running, CancellationTokenSource background, CancellationToken stopping)
    {
        await running.WaitAsync(stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        _server.BeginShutdown();
        if (!running.IsCompleted)
        {
            await time.DelayAsync(options.ShutdownDelay, CancellationToken.None); // lets load balancers see /readyz fail
        }

        // Cancelling the background token ends watches; other requests get DrainMax to finish.
        await background.CancelAsync();
        using (CancellationTokenSource drain = new(DrainMax, time))
        {
            await app.StopAsync(drain.Token);
        }

        await running;
    }

    /// <summary>Flushes the remaining trace spans and closes the etcd clients, including the one passed to the constructor.</summary>
    public async ValueTask DisposeAsync()
    {
        await _server.CloseAsync();
        await etcd.DisposeAsync();
    }

    private WebApplication BuildWeb(CancellationToken stopping)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddLogging();
        builder.Services.AddSingleton<ILoggerFactory>(new QuietLogs(logs));
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.MaxRequestBodySize = null;
            kestrel.Limits.MinRequestBodyDataRate = null;
            kestrel.Limits.MinResponseDataRate = null;
            // Larger headers or request lines get 431 or 414.
            kestrel.Limits.MaxRequestBufferSize = 2 * HeaderBytesMax;
            kestrel.Limits.MaxRequestHeadersTotalSize = HeaderBytesMax;
            kestrel.Limits.MaxRequestHeaderCount = Http2Server.HeadersMax;
            kestrel.Limits.MaxRequestLineSize = HeaderBytesMax;
            kestrel.ResponseHeaderEncodingSelector = static _ => Encoding.UTF8;
            kestrel.AllowSynchronousIO = false;
        });
        ILogger log = logs.CreateLogger("Kapell.ApiServer");
        RequestDelegate handle = context => _server.HandleAsync(context, stopping);
        HttpsListener listener = ServingTls.Listener(options, time, log);
        listener.Http2 = connection => new Http2Server(connection, handle, options.Listener.StreamsMax, NetworkTime.Real, log).RunAsync();
        listener.AddTo(builder.WebHost, new IPEndPoint(IPAddress.Parse(options.BindAddress), options.SecurePort));
        if (options.BindsLoopback)
        {
            listener.AddTo(builder.WebHost, new IPEndPoint(IPAddress.Loopback, options.SecurePort));
        }

        new PolledSockets(NetworkTime.Real, isShared: true).AddTo(builder.Services, CancellationToken.None);
        WebApplication app = builder.Build();
        app.Run(handle);
        return app;
    }
}
