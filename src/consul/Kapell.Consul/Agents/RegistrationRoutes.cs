using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Agents;

/// <summary>The routes below <c>/v1/agent</c> for the agent's services and checks.</summary>
/// <param name="proxyDefaults">Reads the <c>Config</c> that configuration entries give to the proxies of a service.</param>
internal sealed class RegistrationRoutes(
    AgentSettings settings, LocalState local, AgentRights tokens, Presence presence, Func<string, Task<JsonObject>> proxyDefaults,
    TimeProvider time)
{
    private const string NodeMaintenance = "_node_maintenance", ServiceMaintenance = "_service_maintenance:";

    private static readonly TimeSpan DefaultsInterval = TimeSpan.FromSeconds(5);

    private readonly Lock _registering = new(); // makes the choice of a sidecar's port and its registration atomic

    public void AddTo(Router routes)
    {
        void Read(string route, Func<Call, string, Rights, Reply> answer) => routes.Add("GET agent/" + route, async (call, name, _) =>
        {
            Rights rights = await tokens.OfAsync(call);
            local.ExpireTtls(); // The runner does it only at its next round.
            return answer(call, name, rights);
        });
        void Write(string route, Action<Call, string, Rights> change) => routes.Add("PUT agent/" + route, async (call, name, _) =>
        {
            change(call, name, await tokens.OfAsync(call));
            return await presence.SettleAsync();
        });

        Read("services", (call, _, rights) => Listed(call, CatalogJson.ServiceSelectors,
            local.Services.Select(static s => s.Service).Where(s => rights.CanRead(Resource.Service, s.Name))
                .Select(static s => (s.ID, Show(s)))));
        Read("checks", (call, _, rights) => Listed(call, CatalogJson.CheckSelectors,
            local.Checks.Select(local.Shown).Where(c => CanRead(rights, c)).Select(static c => (c.CheckID, Show(c)))));
        Read("health/service/id/", (call, id, rights) => Health(call, rights, s => s.ID == id, $"ServiceId {id} not found", isList: false));
        Read("health/service/name/",
            (call, name, rights) => Health(call, rights, s => s.Name == name, $"ServiceName {name} Not Found", isList: true));
        routes.Add("GET agent/service/", ServiceAsync);
        Write("service/register", (call, _, rights) => Register(call, call.Read(Registration.OfService), rights));
        Write("check/register", (call, _, rights) => Register(call, call.Read(Registration.OfCheck), rights));
        Write("service/deregister/", (_, id, rights) =>
        {
            DemandService(rights, id);
            local.RemoveService(id);
        });
        Write("check/deregister/", (_, id, rights) =>
        {
            DemandCheck(rights, local.Check(id)?.Definition);
            local.RemoveCheck(id);
        });
        foreach ((string verb, string status) in new[] { ("pass", Check.Passing), ("warn", Check.Warning), ("fail", Check.Critical) })
        {
            Write($"check/{verb}/", (call, id, rights) => Update(id, (status, call["note"] ?? ""), rights));
        }

        Write("check/update/", (call, id, rights) => Update(id, call.Read(static f => (f.Text("Status"), f.Text("Output"))), rights));
        Write("maintenance", (call, _, rights) => Maintain(call, "", rights));
        Write("service/maintenance/",
            (call, id, rights) => Maintain(call, id.Length > 0 ? id : throw ConsulException.BadRequest("Missing service ID"), rights));
    }

    private static JsonObject Show(Service service) =>
        JsonSerializer.SerializeToNode(service with { Meta = service.Meta ?? [] }, RecordJson.Default.Service)!.AsObject();

    private static JsonObject Show(Check check)
    {
        JsonObject json = JsonSerializer.SerializeToNode(check, RecordJson.Default.Check)!.AsObject();
        (json["CreateIndex"], json["ModifyIndex"]) = (0, 0);
        return json;
    }

    private static void AddDefaults(JsonNode proxy, JsonObject defaults)
    {
        foreach ((string name, JsonNode? value) in defaults)
        {
            JsonObject config = (proxy["Config"] ??= new JsonObject()).AsObject();
            if (config.All(own => Fields.KeyOf(own.Key) != Fields.KeyOf(name)))
            {
                config[name] = value?.DeepClone();
            }
        }
    }

    private static bool CanRead(Rights rights, Check check) =>
        check.ServiceID.Length > 0 ? rights.CanRead(Resource.Service, check.ServiceName) : rights.CanRead(Resource.Node, check.Node);

    private static Reply Listed(Call call, string[] selectors, IEnumerable<(string ID, JsonObject Json)> items)
    {
        Func<JsonNode?, bool> filter = Filter.Compile(call["filter"], selectors);
        return Reply.Of(Json.Object(
            items.Where(i => filter(i.Json)).OrderBy(static i => i.ID, StringComparer.Ordinal)
                .Select(static i => (i.ID, (JsonNode?)i.Json))));
    }

    private static string Worst(IEnumerable<string> statuses) =>
        Array.Find(["maintenance", Check.Critical, Check.Warning], statuses.Contains) ?? Check.Passing;

    private void DemandService(Rights rights, string id)
    {
        if (local.Service(id) is { } old)
        {
            rights.DemandWrite(Resource.Service, old.Service.Name);
        }
    }

    private void DemandCheck(Rights rights, CheckDefinition? check)
    {
        if (check is { ServiceID.Length: 0 })
        {
            rights.DemandWrite(Resource.Node, settings.Node);
        }

        DemandService(rights, check?.ServiceID ?? "");
    }

    private void Register(Call call, Registration registration, Rights rights)
    {
        string token = call.Token == tokens.DefaultToken ? "" : call.Token;
        bool replacesChecks = registration.Service is not null
            && call.Switch("replace-existing-checks", "Invalid value for ?replace-existing-checks");
        lock (_registering)
        {
            // A service is refused together with its sidecar.
            Registration[] all = Sidecars.Expand([registration], local, settings);
            foreach (Registration one in all)
            {
                local.Register(one with { Token = token }, replacesChecks, () => Demand(rights, all));
            }
        }
    }

    private void Demand(Rights rights, Registration[] registrations)
    {
        foreach (Service service in registrations.Select(static one => one.Service).OfType<Service>())
        {
            rights.DemandRegistration(service);
            DemandService(rights, service.ID);
        }

        foreach (CheckDefinition check in registrations.SelectMany(static one => one.Checks))
        {
            DemandCheck(rights, check);
            DemandCheck(rights, local.Check(check.ID)?.Definition);
            ConsulException.ThrowIf(check.RunsProgram() && !settings.RunsRemoteScripts,
                "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true");
        }
    }

    private void Update(string id, (string Status, string Output) result, Rights rights)
    {
        CheckDefinition? check = Check.IsStatus(result.Status) ? local.Check(id)?.Definition
            : throw ConsulException.BadRequest($"Invalid check status: '{result.Status}'");
        DemandCheck(rights, check);
        local.Update(check is { Type: "ttl" } ? check : throw new ConsulException($"CheckID {GoQuote.Of(id)} does not have associated TTL"),
            result.Status, result.Output);
    }

    private void Maintain(Call call, string service, Rights rights)
    {
        string given = call["enable"] ?? "";
        ConsulException.ThrowIf(given.Length == 0, "Missing value for enable", 400);
        bool isOn = call.Switch("enable", $"Invalid value for enable: {GoQuote.Of(given)}");
        bool isForNode = service.Length == 0;
        ConsulException.ThrowIf(!isForNode && local.Service(service) is null, $"No service registered with ID {GoQuote.Of(service)}", 404);
        (string id, string what) = isForNode ? (NodeMaintenance, "Node") : (ServiceMaintenance + service, "Service");
        CheckDefinition check = new(id, what + " Maintenance Mode", call["reason"] is { Length: > 0 } reason ? reason
            : $"Maintenance mode is enabled for this {what.ToLowerInvariant()}, but no reason was provided. This is a default message.",
            service, "maintenance");
        DemandCheck(rights, check);
        if (!isOn)
        {
            local.RemoveCheck(id);
        }
        else if (local.Check(id)?.Definition.Type != check.Type) // As in Consul, the first reason stays.
        {
            Register(call, new Registration(null, [check], ""), rights);
        }
    }

    private Reply Health(Call call, Rights rights, Func<Service, bool> isMeant, string missing, bool isList)
    {
        (string Status, JsonObject Json)[] found = [..
            from service in local.Services.Select(static s => s.Service).Where(isMeant)
            where rights.CanRead(Resource.Service, service.Name) ? true : throw ConsulException.Denied()
            let checks = local.Checks.Select(local.Shown).Where(c => c.ServiceID.Length == 0 || c.ServiceID == service.ID).ToArray()
            let status = Worst(checks.Select(static c => c.Type == "maintenance" ? c.Type : c.Status))
            select (status, new JsonObject
            {
                ["AggregatedStatus"] = status, ["Service"] = Show(service),
                ["Checks"] = Json.Array(checks.Where(c => CanRead(rights, c)).Select(Show)),
            })];
        string worst = Worst(found.Select(static f => f.Status));
        int code = worst switch
        {
            _ when found.Length == 0 => 404,
            Check.Passing => 200,
            Check.Warning => 429,
            _ => 503,
        };
        if (found.Length == 0 && !isList)
        {
            return Reply.Of(missing, code);
        }

        if (call["format"] == "text")
        {
            return Reply.OfText(code, found.Length == 0 ? missing : worst);
        }

        return Reply.Of(isList ? Json.Array(found.Select(static f => f.Json)) : found[0].Json, code);
    }

    /// <summary>Returns one service, and blocks while its content has the hash that the caller knows.</summary>
    private async ValueTask<Reply> ServiceAsync(Call call, string id, CancellationToken cancellation)
    {
        for (long began = time.GetTimestamp(); ;)
        {
            Service service = local.Service(id)?.Service ?? throw new ConsulException($"unknown service ID: {id}", 404);
            (await tokens.OfAsync(call)).DemandRead(Resource.Service, service.Name);
            JsonObject json = Show(service);
            bool hasDefaults = service.Proxy?.DestinationServiceID is not null && settings.MergesProxyDefaults; // only for sidecars
            if (hasDefaults)
            {
                AddDefaults(json["Proxy"]!, await proxyDefaults(service.Proxy!.DestinationServiceName));
            }

            string hash = Convert.ToHexStringLower(SHA256.HashData(Json.Bytes(json)), 0, 8);
            if (call["hash"] != hash || call.Wait - time.GetElapsedTime(began) is not { Ticks: > 0 } left)
            {
                json["ContentHash"] = hash;
                return Reply.Of(json) with { Headers = [("X-Consul-ContentHash", hash)] };
            }

            await WaitForChangeAsync(service, hasDefaults && left > DefaultsInterval ? DefaultsInterval : left, cancellation);
        }
    }

    private async Task WaitForChangeAsync(Service service, TimeSpan wait, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(wait, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        Task changed = local.Changed;
        while (!late.IsCancellationRequested && local.Service(service.ID)?.Service == service)
        {
            await changed.WaitAsync(either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellation.ThrowIfCancellationRequested();
            changed = local.Changed;
        }
    }
}
