using Kapell.Consul.Agents;
using Kapell.Consul.Cluster;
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

    public Call Admit(Call call, HttpContext context)
    {
        if (call.IsInternal)
        {
            throw new ConsulException("", 404);
        }

        IHeaderDictionary headers = context.Request.Headers;
        DemandDefault(call["ns"], "query parameter: \"ns\" - Namespaces");
        DemandDefault(headers["X-Consul-Namespace"].FirstOrDefault(), "header: \"X-Consul-Namespace\" - Namespaces");
        DemandDefault(call["partition"], "query parameter: \"partition\" - Partitions");
        DemandDefault(headers["X-Consul-Partition"].FirstOrDefault(), "header: \"X-Consul-Partition\" - Partitions");
        return call with { Token = ApiPort.TokenOf(call, headers) ?? "" };
    }

    public async ValueTask<(int Bytes, string Setting)> LimitAsync(Call call, CancellationToken cancellation)
    {
        if (call.Path != "snapshot")
        {
            return call.Path.StartsWith("kv/", StringComparison.Ordinal) ? (settings.ValueBytesMax, "kv_max_value_size")
                : call.Path == "txn" ? (settings.TransactionBytesMax, "txn_max_req_len") : (BodyBytesDefault, "");
        }

        // Only a caller who may restore can make the agent hold that much.
        (await rights.OfAsync(Completed(call))).DemandWrite(Access.Resource.Acl);
        return (Snapshot.BytesMax, "");
    }

    public ValueTask<Reply> HandleAsync(Call call, CancellationToken cancellation) =>
        HandleAsync(call, ServerPool.HoldDefault, cancellation);

    public ValueTask<Reply> HandleAsync(Call call, TimeSpan hold, CancellationToken cancellation) =>
        call.Path.StartsWith("agent/", StringComparison.Ordinal) ? agent.HandleAsync(Completed(call), cancellation)
        : servers.SendAsync(Completed(call), hold, cancellation);

    /// <summary>Refuses a namespace or partition other than the default, because the call would act on the default's data.</summary>
    private static void DemandDefault(string? scope, string what)
    {
        if (scope is not (null or "" or "default"))
        {
            throw ConsulException.BadRequest($"Bad request: Invalid {what} is a Consul Enterprise feature");
        }
    }

    private Call Completed(Call call) =>
        call with { Token = call.Token.Length > 0 ? call.Token : rights.DefaultToken, Node = settings.Node };
}
