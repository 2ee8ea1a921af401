using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Network.Firewalls;
using Kapell.Network.Proxy;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Routes;

/// <summary>Keeps the machine's pod routes and nftables rules in sync with the Nodes, and repairs changes made by other programs.</summary>
internal sealed class RouteController : IReconciler<string>
{
    private const string NoFleet = "!kapell.io/simulated"; // skips the heartbeats of thousands of simulated nodes
    private static readonly TimeSpan Gather = TimeSpan.FromMilliseconds(100); // batches bursts of node changes
    private static readonly TimeSpan LookAgain = TimeSpan.FromSeconds(30);
    private const int OpeningsMax = 3;
    private static readonly TimeSpan LookAgainSoon = TimeSpan.FromSeconds(5);
    private readonly RouteOptions _options;
    private readonly IRuleset _ruleset;
    private readonly Tunnel _tunnel;
    private readonly TableCheck _check;
    private readonly PodDevices _pods;
    private readonly ILogger _log;
    private readonly Informer _nodes;
    private readonly WorkQueue<string> _queue;
    private HashSet<string> _faults = [];
    private string _state = "";
    private string _written = "";
    private int _openings; // consecutive reconciliations that had to add rules to another firewall

    public RouteController(InformerFactory informers, IRuleset ruleset, Tunnel tunnel, RouteOptions options, TimeProvider time, ILogger log)
    {
        (_ruleset, _tunnel, _options, _log) = (ruleset, tunnel, options, log);
        _queue = new WorkQueue<string>(time);
        _check = new TableCheck(ruleset);
        _pods = new PodDevices(options.Bridge, options.Device, options.VxlanPort, options.ClusterRange);
        _nodes = informers.For(Resources.Nodes, InformerOptions.Everything with { LabelSelector = NoFleet });
        _nodes.AddHandler(new InformerHandler
        {
            OnAdded = _ => _queue.AddAfter("", Gather),
            OnUpdated = (before, now) =>
            {
                if (RoutePlan.IsTouchedBy(before, now))
                {
                    _queue.AddAfter("", Gather);
                }
            },
            OnDeleted = _ => _queue.AddAfter("", Gather),
        });
    }

    public string Name => "routes";

    public async Task RunAsync(CancellationToken stopping)
    {
        await _nodes.WaitForSyncAsync(stopping);
        _queue.Add("");
        await new ReconcilerHost<string>(this, _queue, _log).RunAsync(1, stopping);
    }

    /// <summary>
    /// Handles an nftables notification. A change in another program's table may be a firewall reload that removed Kapell's rules.
    /// </summary>
    public void Heard(RulesetChange change)
    {
        if (change.MayHaveRemoved(_options.Table)
            || (_openings < OpeningsMax && !change.Table.StartsWith("kapell", StringComparison.Ordinal)))
        {
            _queue.AddAfter("", Gather);
        }
    }

    public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        List<string> faults = [];
        await TryAsync(() => OpenFirewallsAsync(faults, cancellation), faults);
        RoutePlan plan = RoutePlan.Of(_nodes.List(), _options.NodeName, _options.ClusterRange);
        if (plan.Own is null)
        {
            Say($"waits until node {_options.NodeName} has a range of pods (spec.podCIDR) and an address");
            Report([.. plan.Faults, .. faults]);
            return ReconcileResult.After(LookAgain);
        }

        bool hasTunnel = await TryAsync(async () => faults.AddRange(await _tunnel.ApplyAsync(plan, cancellation)), faults)
            && plan.Others.Count > 0;
        await TryAsync(() => WriteRulesAsync(plan, hasTunnel, cancellation), faults);
        TimeSpan wait = faults.Count == 0 ? LookAgain : LookAgainSoon;
        if (_options.Family == IpFamily.V4)
        {
            faults.AddRange(CheckInterfaces(plan.Own, hasTunnel));
        }

        if (hasTunnel)
        {
            Say($"routes lead to the pods of other nodes: {plan.Others.Count}");
            if (await ForwardingCheck.FaultAsync(_options.Family, cancellation) is { } fault)
            {
                faults.Add(fault);
            }
        }
        else if (plan.Others.Count == 0)
        {
            Say($"node {plan.Own.Name} is alone: its pods need no routes");
        }

        Report([.. plan.Faults, .. faults]);
        return ReconcileResult.After(wait);
    }

    private string[] CheckInterfaces(PodNode own, bool hasTunnel)
    {
        string call = _options.Table + " forwarding";
        string[] devices = hasTunnel ? [_options.Bridge, _options.Device] : [_options.Bridge];
        if (ForwardingCheck.FaultOfInterfaces(own.Address, devices) is not { } fault)
        {
            HungCalls.Clear(call);
            return [];
        }

        HungCalls.Report(call, fault);
        return [fault];
    }

    private async Task OpenFirewallsAsync(List<string> faults, CancellationToken cancellation)
    {
        (bool written, IReadOnlyList<ProblemException> found) = await FirewallAccess.OpenAsync(_pods, mend: true, cancellation);
        faults.AddRange(found.Select(static fault => $"{fault.Why}; next: {fault.NextStep}"));
        // If another program keeps removing the rules, stop reacting to its notifications, and restore them only every 30 s.
        _openings = written ? _openings + 1 : 0;
    }

    private async Task WriteRulesAsync(RoutePlan plan, bool hasTunnel, CancellationToken cancellation)
    {
        string rules = RouteRules.Write(_options, plan);
        bool isDamaged;
        try
        {
            isDamaged = rules == _written && await _check.IsDamagedAsync(cancellation);
            if (rules != _written || isDamaged)
            {
                await _ruleset.ApplyAsync(rules, cancellation);
                _check.Written([(_options.Family.Table, _options.Table)]);
                _written = rules;
            }
        }
        catch (RulesetException e)
        {
            throw new RulesetException(
                $"packets of pods may leave with the wrong source, because the table {_options.Table} could not be written: {e.Message}");
        }

        if (hasTunnel && _options.Family == IpFamily.V4)
        {
            await _ruleset.OpenLoopbackAsync(_options.Device, cancellation);
        }

        if (isDamaged)
        {
            await _ruleset.ForgetUnansweredUdpAsync(plan.Own!.Range, cancellation);
        }
    }

    // A failed step is recorded as a fault, and the remaining steps still run.
    private static async Task<bool> TryAsync(Func<Task> part, List<string> faults)
    {
        try
        {
            await part();
            return true;
        }
        catch (RulesetException e)
        {
            faults.Add(e.Message);
            return false;
        }
    }

    private void Say(string state)
    {
        if (state != _state)
        {
            Log.RoutesAre(_log, _options.Family == IpFamily.V6 ? "IPv6: " + state : state);
            _state = state;
        }
    }

    /// <summary>Logs each fault once, when it first appears.</summary>
    private void Report(IReadOnlyList<string> faults)
    {
        foreach (string fault in faults.Where(f => !_faults.Contains(f)))
        {
            Log.RouteFailed(_log, fault);
        }

        if (faults.Count == 0 && _faults.Count > 0)
        {
            Log.RoutesWell(_log);
        }

        _faults = [.. faults];
    }
}
