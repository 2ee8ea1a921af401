using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage;
using Kapell.ApiServer.Verbs;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Server;

/// <summary>
/// An API server without a listener: requests come in through <see cref="HandleAsync"/>. Built by <see cref="ApiServerBuilder"/>.
/// </summary>
internal sealed class ServerInstance(
    ServerOptions options, StoreMirror mirror, Compactor compactor, ServerParts parts, Bootstrap bootstrap, ApiPipeline pipeline,
    Readiness readiness,
    ServerMeter meter, TimeProvider time, ILogger log)
{
    private static readonly TimeSpan HookPause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan StartPatience = TimeSpan.FromSeconds(10);
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Trims old events from the watch caches.</summary>
    /// <returns>The number of dropped events.</returns>
    public long ForgetOldChanges()
    {
        RecentEncodings.OfLists.Forget();
        RecentEncodings.OfChanges.Forget();
        return mirror.Trim();
    }

    /// <param name="stopping">Ends the long-running requests.</param>
    public Task HandleAsync(HttpContext context, CancellationToken stopping) =>
        _started.Task.IsCompleted || IsOpenEarly(context.Request.Path.Value ?? "/") ? pipeline.HandleAsync(context, stopping)
            : HandleLaterAsync(context, stopping);

    private static bool IsOpenEarly(string path) =>
        path is "/metrics" || ((string[])["/healthz", "/livez", "/readyz", "/version"]).Any(
            p => path.StartsWith(p, StringComparison.Ordinal));

    /// <summary>Holds a request until startup completes, or answers 503. Before the RBAC roles are loaded it would get 403.</summary>
    private async Task HandleLaterAsync(HttpContext context, CancellationToken stopping)
    {
        await Task.WhenAny(_started.Task, time.DelayAsync(StartPatience, context.RequestAborted));
        if (_started.Task.IsCompleted)
        {
            await pipeline.HandleAsync(context, stopping);
        }
        else if (!context.RequestAborted.IsCancellationRequested)
        {
            Status starting = Status.ServiceUnavailable(
                $"the server is starting; {readiness.HooksPending()}") with { RetryAfterSeconds = 1 };
            await Responses.WriteStatusAsync(context, starting, context.RequestAborted);
        }
    }

    /// <summary>Makes /readyz fail from now on.</summary>
    public void BeginShutdown() => readiness.BeginShutdown();

    /// <summary>Runs the background work: watch caches, post-start hooks and compaction.</summary>
    /// <exception cref="Exception">A loop cannot be restarted. The server must not serve any more.</exception>
    public Task RunAsync(CancellationToken stopping) => RunAsync(Task.CompletedTask, stopping);

    /// <inheritdoc cref="RunAsync(CancellationToken)"/>
    /// <param name="listening">Until this completes, only the caches are loaded: a server that gets no port must write nothing.</param>
    public async Task RunAsync(Task listening, CancellationToken stopping)
    {
        Func<CancellationToken, Task> OnceListening(Func<CancellationToken, Task> loop) => async ending =>
        {
            await listening.WaitAsync(ending);
            await loop(ending);
        };

        List<Func<CancellationToken, Task>> loops = [StartHooksAsync, Restarting("store-repairs", mirror.Repairs.RunAsync)];
        if (options.EtcdCompactionInterval > TimeSpan.Zero)
        {
            loops.Add(Restarting("compactor", compactor.RunAsync));
        }

        loops.AddRange(parts.Background.Select(b => Restarting(b.Name, b.Run)));
        using (meter)
        {
            await Supervisor.RunAllAsync([Restarting("store-mirror", mirror.RunAsync), .. loops.Select(OnceListening)], stopping);
        }
    }

    /// <summary>Sends the remaining spans and closes the clients that the server opened itself. Call it after the last request.</summary>
    public async Task CloseAsync()
    {
        parts.Traces?.Dispose();
        Array.ForEach([.. parts.Paths.OfType<IDisposable>()], static path => path.Dispose());
        foreach (Etcd.Client.IEtcdClient store in parts.OtherStores)
        {
            await store.DisposeAsync();
        }
    }

    private async Task StartHooksAsync(CancellationToken stopping)
    {
        try
        {
            await mirror.WaitForAsync(1, Timeout.InfiniteTimeSpan, stopping);
            await RunHookAsync("bootstrap-controller", bootstrap.EnsureAsync, stopping);
            foreach ((string name, Func<CancellationToken, Task> run) in parts.PostStartHooks)
            {
                await RunHookAsync(name, run, stopping);
            }

            _started.TrySetResult();
            await Restarting("bootstrap-controller", bootstrap.KeepAsync)(stopping);
            stopping.ThrowIfCancellationRequested();
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            await bootstrap.LeaveAsync();
        }
    }

    private async Task RunHookAsync(string name, Func<CancellationToken, Task> run, CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                await run(stopping);
                break;
            }
            catch (Exception e) when (e is not OperationCanceledException || !stopping.IsCancellationRequested)
            {
                HttpLog.HookFailed(log, name, ExceptionText.Of(e));
                await time.DelayAsync(HookPause, stopping);
            }
        }

        readiness.Finished(name);
    }

    private Func<CancellationToken, Task> Restarting(string name, Func<CancellationToken, Task> loop) =>
        stopping => Supervisor.RestartAsync(loop, failure => BackOffAsync(name, failure, stopping), stopping);

    private Task BackOffAsync(string name, Exception failure, CancellationToken stopping)
    {
        if (failure is not StatusException { IsGone: true }) // 410 is expected after a reload of the caches
        {
            HttpLog.BackgroundFailed(log, name, failure);
        }

        return time.DelayAsync(HookPause, stopping);
    }
}
