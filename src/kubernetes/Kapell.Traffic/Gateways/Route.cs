using System.Runtime.CompilerServices;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>Where a share of a rule's requests goes.</summary>
/// <param name="Service">Null for a redirect, and with a <paramref name="Fault"/>.</param>
/// <param name="Fault">The reason why these requests fail.</param>
internal sealed record RouteTarget(KubeObject? Service, int Port, RouteFilters Filters, Fault? Fault)
{
    public int Weight { get; init; } = 1;

    public BackendPolicy? Policy { get; init; }

    public IReadOnlyList<(RouteTarget Target, double Share)> Mirrors { get; init; } = [];
}

/// <summary>An HTTPRoute, GRPCRoute or TLSRoute with its backends resolved. Only <see cref="GatewayPlan"/> changes it.</summary>
internal sealed class Route
{
    private static readonly ConditionalWeakTable<KubeObject, RouteRule[]> Parsed = [];
    private readonly GatewayInput _input;
    private readonly BackendPolicies _policies;
    private readonly GuardCheck _guards;

    public Route(KubeObject route, GatewayInput input, BackendPolicies policies, GuardCheck guards)
    {
        (Object, _input, _policies, _guards) = (route, input, policies, guards);
        Rules = [.. Parsed.GetValue(route, static r => [.. r.Spec.Items("rules").DefaultIfEmpty().Select(rule => new RouteRule(r, rule))])
            .Select(rule => (rule, Targets(rule)))];
    }

    /// <summary>Returns why the restrictions on a Service cannot be enforced for a route, or null.</summary>
    /// <param name="seesRequests">False for TLS passthrough and for mirrors.</param>
    public delegate string? GuardCheck(KubeObject route, KubeObject service, bool seesRequests);

    public KubeObject Object { get; }

    /// <summary>The rules, each with at least one target of a positive weight.</summary>
    public IReadOnlyList<(RouteRule Rule, RouteTarget[] Targets)> Rules { get; }

    /// <summary>The first reference that cannot be followed.</summary>
    public Fault? Unresolved { get; private set; }

    /// <summary>The conditions for each of the route's references to a Gateway of this controller.</summary>
    public List<(JsonElement Reference, Condition[] Conditions)> Parents { get; } = [];

    private RouteTarget[] Targets(RouteRule rule)
    {
        RouteTarget[] all = [.. rule.Backends.Select(b => Resolve(b.Reference, b.Filters, Object.Kind != "TLSRoute") with
        {
            Weight = (int)b.Reference.Long("weight", 1),
            Mirrors = [.. b.Filters.Mirrors.Select(m => (Target: Resolve(m.Reference, b.Filters, seesRequests: false), m.Share))
                .Where(static m => m.Target.Fault is null)],
        }).Where(static t => t.Weight > 0)];
        return rule.Fault is null && all.Length > 0 ? all
            : [new(null, 0, rule.Fault is null ? rule.Filters : new([]),
                rule.Fault ?? (rule.Filters.RedirectCode > 0 ? null : new("BackendNotFound", "the rule has no backend")))];
    }

    private RouteTarget Resolve(JsonElement reference, RouteFilters filters, bool seesRequests)
    {
        int number = (int)reference.Long("port");
        (KubeObject? service, Fault? fault) = _input.Follow(Object, reference, "Service", "InvalidKind", "BackendNotFound");
        JsonElement port = service?.Spec.Items("ports")
            .FirstOrDefault(p => p.Long("port") == number && GatewayInput.Text(p, "protocol", "TCP") == "TCP") ?? default;

        // An ExternalName could name a Service of another namespace, without a ReferenceGrant.
        fault ??= service!.Spec.Text("type") == "ExternalName" ? new("InvalidKind", $"the Service {service.Key} is an ExternalName")
            : !port.Has("port") ? new("BackendNotFound", $"the Service {service.Key} has no TCP port {number}")
            : _guards(Object, service, seesRequests) is { } why ? new("RefNotPermitted", why) : null;
        Unresolved ??= fault;
        BackendPolicy? policy = fault is null && Object.Kind != "TLSRoute" ? _policies.For(service!, port.Text("name"), this) : null;
        return new(fault is null ? service : null, number, filters, fault ?? policy?.Refusal) { Policy = policy };
    }
}
