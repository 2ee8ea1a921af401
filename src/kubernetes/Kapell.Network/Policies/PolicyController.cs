using System.Net;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Core.Services;
using Kapell.Machinery;
using Kapell.Network.Proxy;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Policies;

/// <summary>Keeps the node's nftables rules in sync with the NetworkPolicies.</summary>
internal sealed class PolicyController : IReconciler<string>
{
    private static readonly GroupVersionResource Policies = new("networking.k8s.io", "v1", "networkpolicies");
    private static readonly TimeSpan Gather = TimeSpan.FromMilliseconds(50); // batches bursts of pod changes
    private static readonly TimeSpan Poll = TimeSpan.FromSeconds(1);
    private readonly IRuleset _ruleset;
    private readonly string _table;
    private readonly Informer _policies, _pods, _namespaces;
    private readonly Informer? _nodes, _slices; // null without the built-in ingress
    private readonly WorkQueue<string> _queue;
    private readonly EventRecorder _events;
    private readonly ILogger _log;
    private readonly TableCheck _check;
    private CniCache? _sandboxes; // null without a CniNetwork
    private string _written = "";
    private bool _lacksIpv6, _wasDamaged, _mayHaveMidstream;
    private HashSet<string> _warned = [];
    private IReadOnlyList<IpFamily>? _families; // null until the kernel has been probed

    public PolicyController(
        InformerFactory informers, IRuleset ruleset, string table, bool hasIngress, EventRecorder events, TimeProvider time, ILogger log)
    {
        (_ruleset, _table, _events, _log) = (ruleset, table, events, log);
        _queue = new WorkQueue<string>(time);
        _check = new TableCheck(ruleset);
        _policies = informers.For(Policies);
        _pods = informers.For(Resources.Pods);
        _namespaces = informers.For(Resources.Namespaces);
        foreach (Informer informer in (Informer[])[_policies, _pods, _namespaces])
        {
            informer.AddHandler(InformerHandler.ForAll(_ => _queue.AddAfter("", Gather)));
        }

        if (hasIngress)
        {
            static string Place(KubeObject o) => $"{o.Spec.Get("podCIDRs")} {o.Status.Get("addresses")}";
            void Rebuild(bool isNeeded)
            {
                if (isNeeded)
                {
                    _queue.AddAfter("", Gather);
                }
            }

            (_nodes, _slices) = (informers.For(Resources.Nodes), informers.For(Resources.EndpointSlices));
            _slices.AddHandler(InformerHandler.ForAll(slice => Rebuild(slice.Key == BuiltInPeers.Servers)));
            _nodes.AddHandler(new InformerHandler
            {
                OnAdded = _ => Rebuild(true),
                OnDeleted = _ => Rebuild(true),
                OnUpdated = (before, now) => Rebuild(Place(before) != Place(now)),
            });
        }
    }

    /// <summary>The bridge of this node's pods; empty if it is unknown.</summary>
    public string Bridge { get; init; } = "";

    /// <summary>The address of this node's own DNS server; empty if it has none.</summary>
    public string DnsAddress { get; init; } = "";

    /// <summary>The name of the CNI network of this node's pods; empty if their addresses come only from their statuses.</summary>
    public string CniNetwork { get; init; } = "";

    /// <summary>The CIDRs of the <see cref="CniNetwork"/>.</summary>
    public IReadOnlyList<IPNetwork> LocalRanges { get; init; } = [];

    /// <summary>Null if the rules are kept only in the kernel.</summary>
    public SavedPolicies? Saved { get; init; }

    public string Name => "network-policy";

    public async Task RunAsync(CancellationToken stopping)
    {
        Informer?[] informers = [_policies, _pods, _namespaces, _nodes, _slices];
        await Task.WhenAll(informers.OfType<Informer>().Select(i => i.WaitForSyncAsync(stopping)));
        using CniCache? sandboxes = CniNetwork.Length > 0 ? new CniCache(CniNetwork, LocalRanges, () => _queue.Add("")) : null;
        _sandboxes = sandboxes;
        _check.Written(Saved?.Tables() ?? []);
        _queue.Add("");
        await new ReconcilerHost<string>(this, _queue, _log).RunAsync(1, stopping);
    }

    /// <summary>Handles an nftables notification: schedules a check if the policy table may have been deleted.</summary>
    public void Heard(RulesetChange change)
    {
        if (change.MayHaveRemoved(_table))
        {
            _queue.Add("");
        }
    }

    public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        IReadOnlyList<KubeObject> policies = _policies.List();
        // hostNetwork pods have the node's address, which policy rules must not match.
        KubeObject[] pods = policies.Count == 0 ? []
            : [.. _pods.List().Where(static p => !p.Spec.Bool("hostNetwork") && p.Status.Text("phase") is not ("Succeeded" or "Failed"))
            .OrderBy(static p => p.Key.ToString(), StringComparer.Ordinal)];
        IReadOnlyDictionary<string, string>? Labels(string space) => _namespaces.Get(new ObjectKey("", space))?.Labels;
        _families ??= await IpFamily.UsableAsync(_ruleset, Socket.OSSupportsIPv6, "type filter hook forward priority filter; drop;",
            cancellation);
        KubeObject[] ingress = _nodes is null || policies.Count == 0 ? []
            : BuiltInPeers.Ingress(_slices?.Get(BuiltInPeers.Servers), _nodes.List(), _namespaces.List());
        string? strictness = Labels(BuiltInPeers.Home)?.GetValueOrDefault(BuiltInPeers.StrictDnsLabel);
        bool isDnsStrict = strictness is not (null or "false");
        WarnOfOpenDns(strictness is null && DnsAddress.Length > 0 ? policies : []);
        LocalPods? local = policies.Count > 0 ? _sandboxes?.Read() : null;
        string Script(IpFamily family)
        {
            PolicyRules rules = new(family == IpFamily.V6, pods, Labels)
            {
                Bridge = Bridge,
                JudgesOpenConnections = _wasDamaged,
                Local = local ?? LocalPods.None,
                LocalRanges = local is null ? [] : LocalRanges,
                Ingress = ingress,
                StrictDns = isDnsStrict ? [BuiltInPeers.Dns(DnsAddress)] : [],
            };
            string text = rules.Write(_table, policies);
            foreach ((KubeObject policy, string reason) in rules.Refused)
            {
                _events.Warning(policy, "RulesRefused", $"The policy isolates its pods, and allows no {family.ApiName} traffic: {reason}");
            }

            return text;
        }

        bool lacksIpv6 = !_families.Contains(IpFamily.V6) && Script(IpFamily.V6).Contains("@own", StringComparison.Ordinal);
        if (lacksIpv6 && !_lacksIpv6)
        {
            Log.Ipv6PoliciesNotEnforced(_log);
        }

        _lacksIpv6 = lacksIpv6;
        bool isDamaged = await IsDamagedAsync(cancellation);
        if (isDamaged)
        {
            Log.RulesDamaged(_log, _table);
        }

        // The kernel's table also tells of damage that an earlier process, or the start of this one, has repaired.
        bool wasRepaired = !_wasDamaged && _check.Found(PolicyRules.TrustReplies);
        _wasDamaged |= isDamaged || wasRepaired;
        _mayHaveMidstream |= isDamaged || wasRepaired;
        string[] scripts = [.. _families.Select(Script)];
        string script = string.Concat(scripts);
        if (script != _written || isDamaged)
        {
            Save(script);
            await ApplyAsync(script, cancellation);
            _written = script;
            _check.Written([.. _families.Where((_, i) => scripts[i].Contains('{')).Select(f => (f.Table, _table))]);
        }

        HungCalls.Clear(_table);
        if (_mayHaveMidstream)
        {
            await ForgetMidstreamAsync(pods, cancellation);
        }

        if (local is not null && !_sandboxes!.IsWatched)
        {
            return ReconcileResult.After(Poll);
        }

        return _check.Tables.Count > 0 ? ReconcileResult.After(TableCheck.Every) : ReconcileResult.Done;
    }

    /// <summary>Another table may have switched conntrack on before the rules were back; see <see cref="PolicyRules.JudgeOpen"/>.</summary>
    private async Task ForgetMidstreamAsync(KubeObject[] pods, CancellationToken cancellation)
    {
        HashSet<IPAddress> known =
            [.. NftAddress.All(pods.SelectMany(static pod => pod.Status.Items("podIPs")).Select(static ip => ip.Text("ip")))
                .Select(IPAddress.Parse)];
        try
        {
            await _ruleset.ForgetMidstreamTcpAsync(
                address => known.Contains(address) || LocalRanges.Any(range => range.Contains(address)), cancellation);
            _mayHaveMidstream = false;
        }
        catch (RulesetException e)
        {
            Log.MidstreamKept(_log, e.Message);
        }
    }

    private void Save(string script)
    {
        try
        {
            Saved?.Save(script.Contains('{', StringComparison.Ordinal) ? script : null);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Log.PoliciesNotSaved(_log, e.Message);
        }
    }

    private async Task ApplyAsync(string script, CancellationToken cancellation)
    {
        try
        {
            await _ruleset.ApplyAsync(script, cancellation);
        }
        catch (RulesetException e)
        {
            if (_written.Length > 0)
            {
                Save(_written);
            }

            Report(e);
            throw;
        }
    }

    private async Task<bool> IsDamagedAsync(CancellationToken cancellation)
    {
        try
        {
            return await _check.IsDamagedAsync(cancellation);
        }
        catch (RulesetException e)
        {
            Report(e);
            throw;
        }
    }

    private void Report(RulesetException failure)
    {
        string held = LocalRanges.Count > 0 ? ", and new pods may have no network" : "";
        HungCalls.Report(_table, $"changes of network policies are not enforced{held}, because nft fails: {failure.Message}");
    }

    private void WarnOfOpenDns(IEnumerable<KubeObject> policies)
    {
        KubeObject[] ofEgress = [.. policies.Where(static policy => PolicyMatch.Restricts(policy, "Egress"))];
        foreach (KubeObject policy in ofEgress.Where(policy => !_warned.Contains(policy.Uid)))
        {
            _events.Warning(policy, "DnsNotRestricted", "DNS queries pass this policy. Once the cluster's egress policies allow the DNS "
                + $"that their pods need: kubectl label namespace {BuiltInPeers.Home} {BuiltInPeers.StrictDnsLabel}=true");
        }

        _warned = [.. ofEgress.Select(static policy => policy.Uid)];
    }
}
