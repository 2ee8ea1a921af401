using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Kapell.Aspire.Hosting;

/// <summary>
/// Starts one resource, reports its state and health to Aspire, and stops it after the services that use it. An AppHost that runs stops its
/// hosted services but does not dispose its container; one in a test may only be disposed.
/// </summary>
internal sealed class ResourceRunner : IHealthCheck, IHostedLifecycleService, IAsyncDisposable, IDisposable
{
    private readonly InProcessResource _resource;
    private readonly CancellationTokenSource _stop = new();
    private readonly Lazy<Task> _stopped;
    private Task _starting = Task.CompletedTask;
    private volatile StartedResource? _started;

    public ResourceRunner(InProcessResource resource) => (_resource, _stopped) = (resource, new Lazy<Task>(() => Task.Run(EndAsync)));

    public Task StartAsync(InitializeResourceEvent start, CancellationToken cancellation) => _starting = RunAsync(start, cancellation);

    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken) =>
        _started?.Health.CheckHealthAsync(context, cancellationToken) ?? Task.FromResult(HealthCheckResult.Unhealthy("not started"));

    Task IHostedLifecycleService.StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    Task IHostedService.StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    Task IHostedLifecycleService.StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    Task IHostedLifecycleService.StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    Task IHostedService.StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    Task IHostedLifecycleService.StoppedAsync(CancellationToken cancellationToken) => _stopped.Value;

    public ValueTask DisposeAsync() => new(_stopped.Value);

    public void Dispose() => _stopped.Value.GetAwaiter().GetResult();

    private async Task EndAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        await _starting.ConfigureAwait(false);
        if (Interlocked.Exchange(ref _started, null) is { } started)
        {
            await started.Instance.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task RunAsync(InitializeResourceEvent start, CancellationToken cancellation)
    {
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, _stop.Token);
        try
        {
            await start.Notifications.PublishUpdateAsync(_resource, static s => s with { State = KnownResourceStates.Starting })
                .ConfigureAwait(false);

            // Aspire implements this resource's WaitFor dependencies in a handler of this event.
            await start.Eventing.PublishAsync(new BeforeResourceStartedEvent(_resource, start.Services), either.Token)
                .ConfigureAwait(false);
            StartedResource started = _started = await _resource.StartAsync(new ResourceLogs(start.Logger), either.Token)
                .ConfigureAwait(false);
            _resource.ConnectionString.Source.SetResult(started.ConnectionString);
            await start.Eventing.PublishAsync(new ConnectionStringAvailableEvent(_resource, start.Services), either.Token)
                .ConfigureAwait(false);
            await start.Notifications.PublishUpdateAsync(_resource, s => s with
            {
                State = KnownResourceStates.Running, StartTimeStamp = DateTime.UtcNow,
                Urls = [.. s.Urls, new UrlSnapshot("api", started.Url, IsInternal: false)],
            }).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (either.IsCancellationRequested)
        {
            _resource.ConnectionString.Source.TrySetCanceled(either.Token);
        }
        catch (Exception e)
        {
            start.Logger.LogError("{Resource} did not start: {Reason}", _resource.Name, e.Message);
            _resource.ConnectionString.Source.TrySetException(e);
            await start.Notifications.PublishUpdateAsync(_resource, static s => s with { State = KnownResourceStates.FailedToStart })
                .ConfigureAwait(false);
        }
    }
}
