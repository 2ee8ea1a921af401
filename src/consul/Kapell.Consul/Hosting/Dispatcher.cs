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

    public Call Admit(Call call, HttpContext context) => call.IsInternal ? throw new ConsulException("", 404)
        : call with { Token = ApiPort.TokenOf(call, context.Request.Headers) ?? "" };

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

    private Call Completed(Call call) =>
        call with { Token = call.Token.Length > 0 ? call.Token : rights.DefaultToken, Node = settings.Node };
}
