using System.Text.Json;
using Kapell.Traffic.Routing;
using Kapell.Traffic.Serving;
using Kapell.Transport.Traffic;

namespace Kapell.Network.Ingress;

/// <summary>The place where the controller's plans are served.</summary>
internal abstract class IngressOutlet
{
    /// <summary>True if an earlier controller's plan is still served.</summary>
    public virtual bool ServesAlready => false;

    /// <inheritdoc cref="ITrafficProcess.Fault"/>
    public virtual string? Fault { get; set; }

    /// <inheritdoc cref="IngressServer.ServeAsync"/>
    /// <param name="lost">Called if the plan has to be served again.</param>
    public abstract Task<Dictionary<int, string>> ServeAsync(RoutingPlan plan, Action lost, CancellationToken stopping);

    /// <summary>Passes on a change that the served plan has taken.</summary>
    /// <returns>False if the plan has to be served again.</returns>
    public virtual Task<bool> TryAmendAsync(byte[] change, CancellationToken stopping) => Task.FromResult(true);
}

/// <summary>Serves in the controller's process.</summary>
internal sealed class LocalOutlet(IngressServer server) : IngressOutlet
{
    public override Task<Dictionary<int, string>> ServeAsync(RoutingPlan plan, Action lost, CancellationToken stopping) =>
        server.ServeAsync(plan, stopping);
}

/// <summary>Serves in the traffic process, which runs only while there is a route.</summary>
internal sealed class ProcessOutlet(ITrafficProcess process) : IngressOutlet
{
    private RoutingPlan? _served; // null unless all its ports are open
    private volatile bool _isWatching;

    public override bool ServesAlready => process.HasTable;

    public override string? Fault { get => process.Fault; set => process.Fault = value; }

    public override async Task<Dictionary<int, string>> ServeAsync(RoutingPlan plan, Action lost, CancellationToken stopping)
    {
        if (plan == _served && _isWatching)
        {
            return [];
        }

        _served = null;
        if (plan.Ports.Count == 0)
        {
            await process.StopAsync(stopping);
            return [];
        }

        byte[] report = await process.ApplyAsync(plan.Input.ToBytes(), stopping);
        Dictionary<int, string> faults = JsonSerializer.Deserialize(report, TrafficJson.Default.PortFaults) ?? [];
        _served = faults.Count == 0 ? plan : null;
        if (!_isWatching)
        {
            _isWatching = true;
            _ = WatchAsync(lost, stopping); // ends only with the process, or by the cancellation
        }

        return faults;
    }

    public override async Task<bool> TryAmendAsync(byte[] change, CancellationToken stopping)
    {
        if (_served is not null && !await process.TryAmendAsync(change, stopping))
        {
            _served = null;
        }

        return _served is not null;
    }

    private async Task WatchAsync(Action lost, CancellationToken stopping)
    {
        await process.NextNewsAsync(stopping);
        _isWatching = false;
        lost();
    }
}
