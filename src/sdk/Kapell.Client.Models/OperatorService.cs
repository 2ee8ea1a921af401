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
internal sealed class OperatorService : BackgroundService, IHealthCheck, IKubeEvents, IKubeTrigger, IHostedOperator
{
    private static readonly TimeSpan InstallPause = TimeSpan.FromSeconds(2);
    private readonly IServiceProvider _services;
    private readonly KubeClient _client;
    private readonly KubeOperatorOptions _options;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly EventRecorder _events;
    private readonly LeaderElector? _elector;
    private readonly Manifests _manifests;
    private KubeController[] _controllers = [];
    private volatile string? _installFailure;

    public OperatorService(IServiceProvider services, KubeClient client, IOptions<KubeOperatorOptions> options, ILoggerFactory logs)
    {
        (_services, _client, _options) = (services, client, options.Value);
        _manifests = services.GetRequiredService<Manifests>();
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

    public string Name => _options.Name;

    public IReadOnlyList<KubeController> Controllers => _controllers;

    public string Prerequisites(string ns) => Manifests.List(_manifests.Prerequisites(ns));

    bool IKubeTrigger.Enqueue<T>(string ns, string name)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        GroupVersionResource resource = ModelJson.ResourceOf(typeof(T));
        if (!_services.GetServices<TypedController>().Any(c => c.Resource == resource))
        {
            throw new InvalidOperationException($"no controller reconciles {typeof(T).Name}; add one with AddKubeController");
        }

        KubeController[] working = [.. _controllers.Where(c => c.Resource == resource && c.IsWorking)];
        foreach (KubeController controller in working)
        {
            controller.Enqueue(new ObjectKey(Scopes.Of(typeof(T), ns), name));
        }

        return working.Length > 0;
    }

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        TypedController[] all = [.. _services.GetServices<TypedController>()];
        if (_options.Namespace.Length > 0 && all.FirstOrDefault(static c => Scopes.IsClusterWide(c.Model.Type)) is { } wide)
        {
            throw new InvalidOperationException($"{wide.Resource.GroupResource} is cluster-scoped; leave the operator's Namespace empty");
        }

        foreach (string reason in _manifests.Models.SelectMany(model => ModelCheck.Demand(model, _options.StrictSchemas)))
        {
            OperatorLog.Unchecked(_log, reason);
        }

        _ = DefinitionsToInstall(); // A class that no definition can express fails the start.
        _controllers = await Task.WhenAll(all.Select(c => c.CreateAsync(_services, _options.Namespace, _events, _time)))
            .ConfigureAwait(false);
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
    }

    public void Normal(IKubernetesObject<V1ObjectMeta> about, string reason, string message) => Record(about, "Normal", reason, message);

    public void Warning(IKubernetesObject<V1ObjectMeta> about, string reason, string message) => Record(about, "Warning", reason, message);

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken)
    {
        string? trouble = await TroubleAsync(cancellationToken).ConfigureAwait(false);
        if (trouble is null && _services.GetService<IHostedWebhooks>() is { } webhooks)
        {
            trouble = await webhooks.TroubleAsync(cancellationToken).ConfigureAwait(false);
        }

        string role = _elector is { IsLeader: false } ? "standby" : "reconciling";
        return trouble is null ? HealthCheckResult.Healthy(role) : new HealthCheckResult(context.Registration.FailureStatus, trouble);
    }

    public async Task<string?> TroubleAsync(CancellationToken cancellation)
    {
        bool isStandby = _elector is { IsLeader: false };
        string? trouble = _installFailure ?? Because(_elector?.Trouble, _elector?.LastFailure)
            ?? await ProbeAsync(cancellation).ConfigureAwait(false);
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

        return trouble;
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

    private Task LeadAsync(CancellationToken leading) => TogetherAsync([ReconcileAsync, RemoveStaleWebhooksAsync], leading);

    private async Task RemoveStaleWebhooksAsync(CancellationToken leading)
    {
        StaleWebhooks stale = new(_client, _options.Name, _time, _log);
        string[] all = [WebhookStages.Validate, WebhookStages.Mutate];
        IEnumerable<Task> removals = all.Except(_manifests.Stages).Select(stage => stale.RemoveAsync(stage, leading));

        // A removal logs its errors, and throws only once the leadership has ended.
        await Task.WhenAll(removals.Append(Task.Delay(Timeout.Infinite, leading))).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task ReconcileAsync(CancellationToken leading)
    {
        while ((_installFailure = await InstallAsync(leading).ConfigureAwait(false)) is { } failure)
        {
            OperatorLog.InstallFailed(_log, failure);
            await _time.DelayAsync(InstallPause, leading).ConfigureAwait(false);
        }

        if (_controllers.Length == 0)
        {
            await Task.Delay(Timeout.Infinite, leading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return;
        }

        await TogetherAsync(_controllers.Select(static c => (Func<CancellationToken, Task>)c.RunAsync), leading).ConfigureAwait(false);
    }

    private JsonObject[] DefinitionsToInstall() =>
        _options.InstallDefinitions ? [.. _manifests.DefinitionsFor(_client.Config.Namespace)] : [];

    private Task<string?> InstallAsync(CancellationToken cancellation)
    {
        DefinitionInstaller installer = new(_client, _options, _log);
        return FailureOfAsync(DefinitionsToInstall().Select(definition => installer.InstallAsync(definition, cancellation)));
    }

    // A filled cache hides an outage, a deleted definition and a revoked permission; a list shows them.
    private async Task<string?> ProbeAsync(CancellationToken cancellation)
    {
        try
        {
            ListOptions one = new() { Limit = 1, MetadataOnly = true };
            return await FailureOfAsync(_controllers.SelectMany(static c => c.Selections).DistinctBy(static s => s.Key)
                .Select(s => _client.ListPageAsync(s.Key, s.Value.Namespace, one, cancellation))).ConfigureAwait(false);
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
