using Kapell.Consul.Api;
using Kapell.Consul.Cluster;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Consul.Hosting;

/// <summary>
/// The rules of the port for other agents. A server answers what it can itself, and never passes a call on within its data centre.
/// </summary>
/// <param name="server">Null on a client, which only answers greetings.</param>
internal sealed class AgentPortRules(AgentTls tls, Greeter greeter, Server? server) : IPortRules
{
    private const int BodyBytesMax = 32 << 20;

    public Call Admit(Call call, HttpContext context)
    {
        IHeaderDictionary headers = context.Request.Headers;
        if (!headers.TryGetValue(AgentLink.NodeHeader, out StringValues node) || !tls.HasProof(headers[AgentLink.ProofHeader].ToString()))
        {
            throw new ConsulException("this port is for agents with the same key in encrypt", 403);
        }

        System.Security.Cryptography.X509Certificates.X509Certificate2? certificate = context.Connection.ClientCertificate;
        return call with
        {
            Token = Uri.UnescapeDataString(headers[AgentLink.TokenHeader].ToString()),
            Node = Uri.UnescapeDataString(node.ToString()),
            IsForwarded = headers[AgentLink.ForwardedHeader] == "1",
            IsServerOf = datacenter => tls.IsServer(certificate, datacenter),
        };
    }

    public ValueTask<(int Bytes, string Setting)> LimitAsync(Call call, CancellationToken cancellation)
    {
        // Only a caller who may restore can make the agent hold a snapshot.
        View? view = call.Path == "snapshot" ? server?.Api.ViewFor(call) : null;
        view?.Rights.DemandWrite(Access.Resource.Acl);
        return new((view is null ? BodyBytesMax : Snapshot.BytesMax, ""));
    }

    public ValueTask<Reply> HandleAsync(Call call, CancellationToken cancellation) =>
        call.Path == "kapell/hello" ? new(greeter.Answer(call))
        : server?.HandleAsync(call, cancellation) ?? new(Reply.Misdirected);
}
