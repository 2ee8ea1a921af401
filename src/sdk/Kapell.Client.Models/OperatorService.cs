using System.Text.Json.Nodes;
using k8s;
using k8s.Models;
using Kapell.Client.Election;
using Kapell.Client.Events;
using Kapell.Client.Operators;
using Kapell.Machinery;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Kapell.Client.Models;

/// <summary>Runs the controllers of a host, while it leads, and reports their health.</summary>
internal sealed class OperatorService : BackgroundService, IHealthCheck, IKubeEvents
{
    private static readonly TimeSpan InstallPause = TimeSpan.FromSeconds(2);
    private readonly IServiceProvider _services;
    private readonly KubeClient _client;
    private readonly KubeOperatorOptions _options;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly EventRecorder _events;
    private readonly LeaderElector? _elector;
    private KubeController[] _controllers = [];
    private JsonObject[] _definitions = [];
    private volatile string? _installFailure;

    public OperatorService(IServiceProvider services, KubeClient client, IOptions<KubeOperatorOptions> options, ILoggerFactory logs)
    {
        (_services, _client, _options) = (services, client, options.Value);
        _time = services.GetService<TimeProvider>() ?? TimeProvider.System;
        _log = logs.CreateLogger("Kapell.Client.Operators");
        _events = new EventRecorder(client, _options.Name, Environment.MachineName, _time, _log);
        _elector = !_options.LeaderElection ? null : new LeaderElector(client, new LeaderElectionOptions
        {
            Namespace = client.Config.Namespace, Name = _options.Name, Identity = $"{Environment.MachineName}_{Guid.NewGuid()}",

            // The ratios of client-go's defaults: 15, 10 and 2 seconds.
            LeaseDuration = _options.LeaseDuration, RenewDeadline = _options.LeaseDuration * 10 / 15,
            RetryPeriod = _options.LeaseDuration * 2 / 15,
        }, _time, _log);
    }

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        TypedController[] all = [.. _services.GetServices<TypedController>()];
        if (_options.Namespace.Length > 0 && all.FirstOrDefault(static c => c.IsClusterScoped) is { } wide)
        {
            throw new InvalidOperationException($"{wide.Resource.GroupResource} is cluster-scoped; leave the operator's Namespace empty");
        }

        _definitions = _options.InstallDefinitions ? [.. all.Select(static c => c.Definition()).OfType<JsonObject>()] : [];
        _controllers = await Task.WhenAll(all.Select(c => c.CreateAsync(_services, _options.Namespace, _events, _time)))
            .ConfigureAwait(false);
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
    }

    public void Normal(IKubernetesObject<V1ObjectMeta> about, string reason, string message) => Record(about, "Normal", reason, message);

    public void Warning(IKubernetesObject<V1ObjectMeta> about, string reason, string message) => Record(about, "Warning", reason, message);

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken)
    {
        bool isStandby = _elector is { IsLeader: false };
        string? trouble = _installFailure ?? Because(_elector?.Trouble, _elector?.LastFailure)
            ?? await ProbeAsync(cancellationToken).ConfigureAwait(false);
        if (ExecuteTask is not { IsCompleted: false })
        {
            trouble = Because("the operator is not running", ExecuteTask?.Exception?.GetBaseException().Message);
        }
        else if (_elector is { Leader.Length: 0 })
        {
            trouble ??= Because($"nobody is known to hold the Lease {_options.Name}", _elector.LastFailure);
        }
        else if (!isStandby && _controllers.FirstOrDefault(static c => !c.IsWorking) is { } idle)
        {
            trouble ??= $"{idle.Name} has not listed its resources yet";
        }

        return trouble is null ? HealthCheckResult.Healthy(isStandby ? "standby" : "reconciling")
            : new HealthCheckResult(context.Registration.FailureStatus, trouble);
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        TogetherAsync([_events.RunAsync, _elector is null ? LeadAsync : CampaignAsync], stoppingToken);

    private static string? Because(string? trouble, string? cause) => trouble is null || cause is null ? trouble : $"{trouble}: {cause}";

    /// <summary>Runs all parts until the first one ends, and throws its exception.</summary>
    private static async Task TogetherAsync(IEnumerable<Func<CancellationToken, Task>> parts, CancellationToken cancellation)
    {
        using CancellationTokenSource running = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task[] tasks = [.. parts.Select(run => run(running.Token))];
        await Task.WhenAny(tasks).ConfigureAwait(false);
        await running.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(tasks).ConfigureAwait(false);
    }

    private void Record(IKubernetesObject<V1ObjectMeta> about, string type, string reason, string message)
    {
        ArgumentNullException.ThrowIfNull(about);
        _events.Record(ModelJson.Identify(about), type, reason, message);
    }

    private async Task CampaignAsync(CancellationToken stopping)
    {
        // RunAsync returns false after a lost leadership, once all reconciliations have ended. The next one starts with new caches.
        while (!await _elector!.RunAsync(LeadAsync, stopping).ConfigureAwait(false))
        {
            _installFailure = null;
        }
    }

    private async Task LeadAsync(CancellationToken leading)
    {
        while ((_installFailure = await InstallAsync(leading).ConfigureAwait(false)) is { } failure)
        {
            OperatorLog.InstallFailed(_log, failure);
            await _time.DelayAsync(InstallPause, leading).ConfigureAwait(false);
        }

        await TogetherAsync(_controllers.Select(static c => (Func<CancellationToken, Task>)c.RunAsync), leading).ConfigureAwait(false);
    }

    // The apply is not forced: a differing definition of another field manager is a conflict.
    private Task<string?> InstallAsync(CancellationToken cancellation) => FailureOfAsync(_definitions.Select(definition =>
        _client.PatchAsync(new GroupVersionResource("apiextensions.k8s.io", "v1", "customresourcedefinitions"),
            new ObjectKey("", definition["metadata"].Text("name")), PatchKind.Apply, definition,
            new RequestOptions { FieldManager = _options.Name, FieldValidation = "Strict" }, cancellation)));

    // A filled cache hides an outage, a deleted definition and a revoked permission; a list shows them.
    private async Task<string?> ProbeAsync(CancellationToken cancellation)
    {
        try
        {
            ListOptions one = new() { Limit = 1, MetadataOnly = true };
            return await FailureOfAsync(_controllers.SelectMany(static c => c.Owns.Prepend(c.Resource)).Distinct()
                .Select(r => _client.ListPageAsync(r, _options.Namespace, one, cancellation))).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            return $"the API server at {_client.Config.Server.Authority} did not answer within the health check's timeout";
        }
    }

    private static async Task<string?> FailureOfAsync(IEnumerable<Task> calls)
    {
        try
        {
            await Task.WhenAll(calls).ConfigureAwait(false);
            return null;
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
        {
            string cause = e.GetBaseException().Message;
            return e.Message.Contains(cause, StringComparison.Ordinal) ? e.Message : Because(e.Message, cause);
        }
    }
}
