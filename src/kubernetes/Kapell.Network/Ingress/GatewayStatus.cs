using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;

namespace Kapell.Network.Ingress;

/// <summary>
/// Computes the status of the Gateway API's objects. What differs between servers goes only into a Gateway's addresses, where each server
/// has its own entry, so servers do not overwrite each other.
/// </summary>
/// <param name="closed">The ports that this server could not open.</param>
internal sealed class GatewayStatus(GatewayPlan plan, IReadOnlySet<int> closed, PublishedAddresses addresses, TimeProvider time)
{
    private const int AncestorsMax = 16;

    // A Gateway's status has no field for its writer, so the message of Programmed names it.
    private const string Signature = GatewayPlan.Controller + ": ";
    private static readonly string[] Features =
    [
        "BackendTLSPolicy", "BackendTLSPolicySANValidation", "GRPCRoute", "GRPCRouteNamedRouteRule", "GRPCRouteRequestHeaderModifier",
        "Gateway", "GatewayAddressEmpty", "GatewayHTTPListenerIsolation", "GatewayHTTPSListenerDetectMisdirectedRequests",
        "GatewayPort8080", "HTTPRoute", "HTTPRoute303RedirectStatusCode", "HTTPRoute307RedirectStatusCode",
        "HTTPRoute308RedirectStatusCode", "HTTPRouteBackendProtocolH2C", "HTTPRouteBackendProtocolWebSocket",
        "HTTPRouteBackendRequestHeaderModification", "HTTPRouteBackendRequestRedirect", "HTTPRouteBackendTimeout",
        "HTTPRouteBackendURLRewrite", "HTTPRouteCORS", "HTTPRouteDestinationPortMatching", "HTTPRouteHostRewrite",
        "HTTPRouteMethodMatching", "HTTPRouteNamedRouteRule", "HTTPRouteParentRefPort", "HTTPRoutePathRedirect", "HTTPRoutePathRewrite",
        "HTTPRoutePortRedirect", "HTTPRouteQueryParamMatching", "HTTPRouteRequestMirror", "HTTPRouteRequestMultipleMirrors",
        "HTTPRouteRequestPercentageMirror", "HTTPRouteRequestTimeout", "HTTPRouteResponseHeaderModification", "HTTPRouteSchemeRedirect",
        "ReferenceGrant", "TLSRoute",
    ];

    private readonly Dictionary<ObjectKey, BackendPolicy> _policies = plan.Policies.All.ToDictionary(static p => p.Object.Key);

    /// <param name="o">An object in the generation that the plan has seen.</param>
    /// <returns>The new status; null if the present one is right, or not this controller's.</returns>
    public JsonObject? Of(KubeObject o)
    {
        JsonObject status = Condition.Copy(o.Status) as JsonObject ?? [];
        JsonNode shown = status.DeepClone();
        switch (o.Kind)
        {
            case "GatewayClass" when plan.Classes.TryGetValue(o.Name, out Fault? fault):
                status["conditions"] = Merge(o, o.Status, Condition.Of("Accepted", fault));

                // An older CRD drops the features, which alone must not cause another write.
                bool isCurrent = !o.Status.Has("supportedFeatures") && JsonNode.DeepEquals(status, shown);
                status["supportedFeatures"] = new JsonArray([.. Features.Select(static f => new JsonObject { ["name"] = f })]);
                return isCurrent || JsonNode.DeepEquals(status, shown) ? null : status;
            case "Gateway" when plan.Gateways.TryGetValue(o.Key, out var gateway):
                Describe(o, status, gateway.Fault, gateway.Listeners);
                break;
            case "Gateway" when o.Status.Items("conditions")
                .Any(static c => c.Text("message").StartsWith(Signature, StringComparison.Ordinal)):
                Condition pending = new("Accepted", null, "Pending", "the GatewayClass does not exist, or has another controller");
                status = new JsonObject { ["conditions"] = Merge(o, o.Status, pending, pending with { Type = "Programmed" }) };
                break;
            case "HTTPRoute" or "GRPCRoute" or "TLSRoute":
                SetEntries(o, status, "parents", "parentRef", int.MaxValue,
                    plan.Routes.GetValueOrDefault((o.Kind, o.Key))?.Parents.Select(
                        static p => (Condition.Copy(p.Reference)!, p.Conditions)));
                break;
            case "BackendTLSPolicy" when _policies.TryGetValue(o.Key, out BackendPolicy? policy):
                SetEntries(o, status, "ancestors", "ancestorRef", AncestorsMax, plan.Gateways.Values
                    .Where(g => g.Listeners.Any(l => l.Routes.Any(r => policy.Routes.Contains(r.Route))))
                    .Select(g => ((JsonNode)new JsonObject
                    {
                        ["group"] = GatewayInput.Group,
                        ["kind"] = "Gateway",
                        ["namespace"] = g.Object.Namespace,
                        ["name"] = g.Object.Name,
                    }, plan.Policies.ConditionsOf(policy))));
                break;
        }

        return JsonNode.DeepEquals(status, shown) ? null : status;
    }

    /// <summary>The conditions of a route for all its parents; null for other objects.</summary>
    public IEnumerable<(string Parent, Condition)>? OfRoute(KubeObject o) =>
        plan.Routes.GetValueOrDefault((o.Kind, o.Key))?.Parents
            .SelectMany(static p => p.Conditions.Select(c => (p.Reference.GetRawText(), c)));

    private JsonArray Merge(KubeObject o, JsonElement holder, params Condition[] wanted) =>
        Condition.Merge(holder, wanted, o.Generation, time.GetUtcNow());

    private void Describe(KubeObject o, JsonObject status, Fault? fault, Listener[] listeners)
    {
        Listener[] serving = [.. listeners.Where(static l => l.Broken is null)];
        IReadOnlyList<string> served = addresses.Wanted(serving.Length > 0 && !serving.Any(l => closed.Contains(l.Port)),
            o.Status.Items("addresses").Select(static a => a.Text("value")));
        Fault? unbound = served.Count > 0 ? null
            : new("Pending", "no server could open all ports of the Gateway: its events say which port is taken");
        string Invalid(Listener l) => $"listener {l.Name}: {l.Broken!.Message}";
        Condition accepted = fault is null && listeners.FirstOrDefault(static l => l.Refusal is not null) is { } refused
            ? new("Accepted", listeners.Any(static l => l.Refusal is null), "ListenersNotValid", Invalid(refused))
            : Condition.Of("Accepted", fault);
        Fault? idle = serving.Length > 0 ? unbound
            : new("Invalid", fault?.Message ?? listeners.Select(Invalid).FirstOrDefault("no listener"));
        status["conditions"] = Merge(o, o.Status, accepted,
            Condition.Of("Programmed", idle) with { Message = Signature + (idle?.Message ?? "the Gateway is served") });
        status["addresses"] = new JsonArray([.. served.Select(static a =>
            new JsonObject { ["type"] = PublishedAddresses.IsName(a) ? "Hostname" : "IPAddress", ["value"] = a })]);
        status["listeners"] = new JsonArray([.. listeners.Select(l => new JsonObject
        {
            ["name"] = l.Name, ["attachedRoutes"] = l.Accepted.Count,
            ["supportedKinds"] = new JsonArray(
                [.. l.Kinds.Select(static k => new JsonObject { ["group"] = GatewayInput.Group, ["kind"] = k })]),
            ["conditions"] = Merge(o, o.Status.Items("listeners").FirstOrDefault(s => s.Text("name") == l.Name),
                Condition.Of("Accepted", l.Refusal), Condition.Of("ResolvedRefs", l.Unresolved),
                Condition.Of("Programmed", l.Broken is null ? unbound : l.Broken with { Reason = "Invalid" }),
                l.Refusal is { Reason: "HostnameConflict" or "ProtocolConflict" } conflict
                    ? new("Conflicted", true, conflict.Reason, conflict.Message) : new("Conflicted", false, "NoConflicts")),
        })]);
    }

    /// <summary>Replaces this controller's entries in a list that controllers share. All entries keep their positions.</summary>
    private void SetEntries(KubeObject o, JsonObject status, string list, string field, int max,
        IEnumerable<(JsonNode Reference, Condition[] Conditions)>? entries)
    {
        List<(JsonNode Reference, Condition[] Conditions)> wanted = [.. entries ?? []];
        JsonNode Entry(int index, JsonElement shown) => new JsonObject
        {
            [field] = wanted[index].Reference,
            ["controllerName"] = GatewayPlan.Controller,
            ["conditions"] = Merge(o, shown, wanted[index].Conditions),
        };
        List<JsonNode?> all = [];
        foreach (JsonElement shown in o.Status.Items(list))
        {
            if (shown.Text("controllerName") != GatewayPlan.Controller)
            {
                all.Add(Condition.Copy(shown));
            }
            else if (wanted.FindIndex(w => JsonNode.DeepEquals(w.Reference, Condition.Copy(shown.Get(field)))) is >= 0 and var index)
            {
                all.Add(Entry(index, shown));
                wanted.RemoveAt(index);
            }
        }

        all.AddRange(wanted.Select((_, index) => Entry(index, default)).Take(max - all.Count).ToList());
        if (all.Count > 0 || o.Status.Has(list))
        {
            status[list] = new JsonArray([.. all]);
        }
    }
}
