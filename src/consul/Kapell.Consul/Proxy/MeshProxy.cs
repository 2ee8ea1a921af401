using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Http;
using Kapell.Consul.Remote;
using Kapell.Consul.Text;
using Kapell.Transport.Sockets;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Consul.Proxy;

/// <summary>The program of <c>connect proxy</c>: it keeps its certificates current, and listens on the ports of its plan.</summary>
internal sealed class MeshProxy
{
    private const string Roots = "agent/connect/ca/roots";

    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    private readonly AgentClient _agent;
    private readonly MeshTls _tls;
    private readonly ProxyConnections _connections;
    private readonly TimeProvider _time;
    private readonly ILogger _errors, _warnings, _notices;
    private readonly CancellationToken _stopping;

    /// <param name="stopping">Ends the proxy with its open connections.</param>
    public MeshProxy(AgentClient agent, Prng random, TimeProvider time, ILogger log, LogLevel level, CancellationToken stopping)
    {
        _agent = agent;
        _tls = new MeshTls(time);
        _connections = new ProxyConnections(agent, _tls, random, time);
        _time = time;
        _errors = log;
        _warnings = level <= LogLevel.Warning ? log : NullLogger.Instance;
        _notices = level <= LogLevel.Information ? log : NullLogger.Instance;
        _stopping = stopping;
    }

    /// <summary>Runs a registered proxy, and follows the changes of its registration. Open connections outlast a change.</summary>
    public async Task RunRegisteredAsync(string id)
    {
        string target = "agent/service/" + AgentClient.Escape(id);
        JsonNode registration = await _agent.GetAsync(target, _stopping) ?? throw new ConsulException($"unknown proxy service ID: {id}");
        while (!_stopping.IsCancellationRequested)
        {
            await RunAsync(ProxyPlan.Of(registration), async cancellation =>
            {
                string hash = registration.TextAt("ContentHash");
                while (registration.TextAt("ContentHash") == hash)
                {
                    registration = AgentClient.JsonOf(await NextAsync(target, "hash=" + hash, cancellation))!;
                }
            });
        }
    }

    /// <param name="companion">Runs once the ports are open. Its end closes them.</param>
    public async Task RunAsync(ProxyPlan plan, Func<CancellationToken, Task> companion)
    {
        string leaf = "agent/connect/ca/leaf/" + AgentClient.Escape(plan.Service);
        _tls.SetRoots(await _agent.GetAsync(Roots, _stopping));
        _tls.SetLeaf(await _agent.GetAsync(leaf, _stopping));
        List<Func<CancellationToken, Task>> loops =
            [ending => FollowAsync(Roots, _tls.SetRoots, ending), ending => FollowAsync(leaf, _tls.SetLeaf, ending)];
        foreach (OutboundPort port in plan.Outbound)
        {
            string name = port.Upstream.DestinationName;
            ConsulException.ThrowIf(port.Upstream.Datacenter is { Length: > 0 } other && other != _tls.Own.Datacenter,
                $"the upstream {name} is in another data centre, but each data centre has a mesh of its own");
            loops.Add(ending => ListenAsync(port.Address, name, client => _connections.ServeAsync(port, client, _stopping), ending));
        }

        if (plan.Inbound is { } inbound)
        {
            loops.Add(ending =>
                ListenAsync(inbound.Address, plan.Service, client => _connections.ServeAsync(inbound, client, _stopping), ending));
        }

        await Supervisor.RunAsync([.. loops, companion], _stopping);
    }

    private async Task FollowAsync(string target, Action<JsonNode?> take, CancellationToken cancellation)
    {
        ulong index = 0;
        while (true)
        {
            Reply reply = await NextAsync(target, $"index={index}", cancellation);
            take(AgentClient.JsonOf(reply));
            index = reply.Index;
        }
    }

    /// <summary>Repeats a blocking query until the agent answers it, so that the proxy outlasts the agent's restart.</summary>
    private async Task<Reply> NextAsync(string target, string position, CancellationToken cancellation)
    {
        RepeatedFault fault = new(_warnings, "reading " + target);
        while (true)
        {
            try
            {
                Reply reply = (await _agent.WaitAsync(target, position, cancellation)).Checked();
                fault.Report(null);
                return reply;
            }
            catch (ConsulException e)
            {
                fault.Report(e.Message);
                position = "index=0";
                await Task.Delay(RetryPause, _time, cancellation);
            }
        }
    }

    private async Task ListenAsync(IPEndPoint address, string service, Func<NetworkStream, Task> serve, CancellationToken cancellation)
    {
        using Socket listener = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            listener.Bind(address);
            listener.Listen();
        }
        catch (SocketException e)
        {
            throw new IOException($"cannot listen on {address}: {e.Message}", e);
        }

        Log.Notice(_notices, $"listening on {address} for connections to {service}");
        while (true)
        {
            Socket client = await Acceptor.NextAsync(listener, _time, cancellation);
            _ = Task.Run(() => ServeAsync(client, service, serve), CancellationToken.None);
        }
    }

    private async Task ServeAsync(Socket client, string service, Func<NetworkStream, Task> serve)
    {
        try
        {
            await using NetworkStream stream = new(client, ownsSocket: true);
            await serve(stream);
        }
        catch (Exception e) when (ProxyConnections.IsConnectionFault(e))
        {
            string why = e is OperationCanceledException ? "no answer in time" : e.GetBaseException().Message;
            Log.Failed(_warnings, $"a connection to {service}", why);
        }
        catch (Exception e)
        {
            Log.Crashed(_errors, e, $"a connection to {service}");
        }
    }
}
