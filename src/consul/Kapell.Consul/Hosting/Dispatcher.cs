using Kapell.Consul.Agents;
using Kapell.Consul.Cluster;
using Kapell.Consul.Discovery;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Microsoft.AspNetCore.Http;

namespace Kapell.Consul.Hosting;

/// <summary>
/// The rules of the ports for clients: a call goes to this agent, to a server of its data centre, or to another data centre.
/// </summary>
internal sealed class Dispatcher(AgentSettings settings, Router agent, ServerPool servers, AgentRights rights) : IPortRules
{
    private const int BodyBytesDefault = 1 << 20;

    // Consul's parameters for features that Kapell lacks. If one were ignored, the answer would be about something else.
    private static readonly string[] Lacking = ["sameness-group", "sg", "segment", "ingress"];
    private static readonly string[] Consistencies = ["stale", "max_stale", "consistent", "leader"];

    public Call Admit(Call call, HttpContext context)
    {
        if (call.IsInternal)
        {
            throw new ConsulException("", 404);
        }

        IHeaderDictionary headers = context.Request.Headers;
        Guard(call, context);
        RefuseLacking(call);
        if (call.Has("cached") && call.Method == "GET")
        {
            context.Response.Headers["X-Cache"] = "MISS"; // Every read is fresh.
        }

        if (call.Path.StartsWith("agent/", StringComparison.Ordinal) && FormatOf(call, headers.Accept.ToString()) is { } format)
        {
            call = With(call, "format=" + format);
        }

        if (settings.Http.DiscoveryStaleMax is { } staleMax && IsDiscovery(call) && !Consistencies.Any(call.Has))
        {
            call = With(call, "stale&max_stale=" + Base.GoDuration.Format(staleMax));
        }

        if (settings.TranslatesWan)
        {
            context.Response.Headers["X-Consul-Translate-Addresses"] = "true";
        }

        DemandDefault(call["ns"], "query parameter: \"ns\" - Namespaces");
        DemandDefault(headers["X-Consul-Namespace"].FirstOrDefault(), "header: \"X-Consul-Namespace\" - Namespaces");
        DemandDefault(call["partition"], "query parameter: \"partition\" - Partitions");
        DemandDefault(headers["X-Consul-Partition"].FirstOrDefault(), "header: \"X-Consul-Partition\" - Partitions");
        return call with { Token = ApiPort.TokenOf(call, headers) ?? "" };
    }

    public async ValueTask<(int Bytes, string Setting)> LimitAsync(Call call, CancellationToken cancellation)
    {
        if (call.Path.StartsWith("kv/", StringComparison.Ordinal))
        {
            return (settings.ValueBytesMax, "kv_max_value_size");
        }

        if (call.Path != "snapshot")
        {
            return call.Path == "txn" ? (settings.TransactionBytesMax, "txn_max_req_len") : (BodyBytesDefault, "");
        }

        // Only a caller who may restore can make the agent hold that much.
        (await rights.OfAsync(Completed(call))).DemandWrite(Access.Resource.Acl);
        return (Snapshot.BytesMax, "");
    }

    public ValueTask<Reply> HandleAsync(Call call, CancellationToken cancellation) =>
        settings.TranslatesWan && IsDiscovery(call) ? TranslateAsync(call, cancellation)
        : HandleAsync(call, ServerPool.HoldDefault, cancellation);

    public ValueTask<Reply> HandleAsync(Call call, TimeSpan hold, CancellationToken cancellation) =>
        call.Path.StartsWith("agent/", StringComparison.Ordinal) ? agent.HandleAsync(Completed(call), cancellation)
        : servers.SendAsync(Completed(call), hold, cancellation);

    private static Call With(Call call, string parameters) =>
        new(call.Method, $"{call.Target}{(call.Target.Contains('?', StringComparison.Ordinal) ? '&' : '?')}{parameters}");

    private static bool IsDiscovery(Call call) =>
        call.Method == "GET" && call.Path.Split('/') is ["catalog" or "health", ..] or ["query", .., "execute"];

    /// <summary>Refuses a namespace or partition other than the default, because the call would act on the default's data.</summary>
    private static void DemandDefault(string? scope, string what)
    {
        if (scope is not (null or "" or "default"))
        {
            throw ConsulException.BadRequest($"Bad request: Invalid {what} is a Consul Enterprise feature");
        }
    }

    /// <summary>Returns the value of <c>format</c> that the header Accept stands for, or null.</summary>
    private static string? FormatOf(Call call, string accepted)
    {
        if (call.Path == "agent/metrics")
        {
            bool isScraper = accepted.Contains("openmetrics-text", StringComparison.Ordinal)
                || accepted.Contains("version=0.0.4", StringComparison.Ordinal);
            return isScraper ? "prometheus" : null;
        }

        return accepted.StartsWith("text/plain", StringComparison.Ordinal) ? "text" : null;
    }

    private async ValueTask<Reply> TranslateAsync(Call call, CancellationToken cancellation) =>
        WanAddresses.Translate(call, await HandleAsync(call, ServerPool.HoldDefault, cancellation), settings.Datacenter);

    private void RefuseLacking(Call call)
    {
        foreach (string name in Lacking)
        {
            if (call[name] is not (null or "" or "false" or "_all"))
            {
                throw ConsulException.BadRequest($"Bad request: Invalid query parameter: \"{name}\" - Kapell does not have this feature");
            }
        }

        if (call["peer"] is { Length: > 0 } && call.Path.Split('/') is not ["catalog" or "health", "service" or "connect", ..])
        {
            throw ConsulException.BadRequest("Bad request: Invalid query parameter: \"peer\" - Kapell has no peering");
        }

        if (call["datacenter"] is { Length: > 0 } named && named != (call["dc"] ?? settings.Datacenter))
        {
            throw ConsulException.BadRequest($"Bad request: name another data centre with ?dc={named}");
        }

        if (call.Has("cached") && call.Has("consistent"))
        {
            throw ConsulException.BadRequest("Cannot specify ?cached with ?consistent, conflicting semantics.");
        }
    }

    /// <summary>Applies the guards of <c>http_config</c>.</summary>
    private void Guard(Call call, HttpContext context)
    {
        foreach (string blocked in settings.Http.BlockedPaths)
        {
            if ((Call.Root + call.Path).StartsWith(blocked, StringComparison.Ordinal))
            {
                throw new ConsulException("Endpoint is blocked by agent configuration", 403);
            }
        }

        if (settings.Http.Writers.Length > 0 && call.Method is not ("GET" or "HEAD" or "OPTIONS") && !MayWrite(context.Connection))
        {
            throw new ConsulException("Access is restricted", 403);
        }
    }

    private bool MayWrite(ConnectionInfo connection) =>
        connection.RemoteIpAddress is { } address && settings.Http.Writers.Any(network => network.Contains(address));

    private Call Completed(Call call) =>
        call with { Token = call.Token.Length > 0 ? call.Token : rights.DefaultToken, Node = settings.Node };
}
