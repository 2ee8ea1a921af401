using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;
using Kapell.Base;
using Kapell.Consul.Agents;
using Kapell.Consul.Cluster;
using Kapell.Consul.Discovery;
using Kapell.Consul.Http;
using Kapell.Consul.Replication;
using Kapell.Consul.Settings;
using Kapell.Transport.Names;
using Microsoft.AspNetCore.Server.Kestrel.Https;

namespace Kapell.Consul.Hosting;

/// <summary>Puts an agent's parts together, opens its ports, and runs it.</summary>
internal sealed class Agent : IAsyncDisposable
{
    private static readonly TimeSpan FirstLeaderPatience = TimeSpan.FromSeconds(5);
    private readonly AgentSettings _settings;
    private readonly Func<AgentSettings> _load;
    private readonly Surroundings _world;
    private readonly AgentTls _tls;
    private readonly AgentLink _link;
    private readonly Greeter _greeter;
    private readonly Server? _server;
    private readonly LocalState _local;
    private readonly AgentRights _rights;
    private readonly Presence _presence;
    private readonly Dispatcher _dispatcher;
    private readonly Probes _probes;
    private readonly List<ApiPort> _ports = [];
    private readonly List<DnsServer> _dns = [];
    private readonly TaskCompletionSource _leaving = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource<Reply> _left = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Channel<WatchDefinition[]> _reloaded =
        Channel.CreateBounded<WatchDefinition[]>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropOldest });

    /// <param name="load">Reads the configuration again.</param>
    public Agent(AgentSettings settings, Func<AgentSettings> load, Surroundings world)
    {
        (_settings, _load, _world, TimeProvider time) = (settings, load, world, world.Time);
        IdentityFile identity = new(world.Folder, settings);
        Waiters waiters = new();
        _tls = new AgentTls(settings, time);
        _link = new AgentLink(settings, _tls, $"http://{identity.Self.StoreEndpoint}", time);
        _greeter = new Greeter(settings, identity, _link, time, world.Log);
        _server = settings.IsServer ? new Server(settings, identity, _greeter, _link, waiters, world) : null;
        ServerPool servers = new(() => Array.ConvertAll(identity.Current.Servers, static s => s.Endpoint),
            _server is null ? null : _server.HandleAsync, _link, time);
        _local = new LocalState(world.Folder, settings.Node, time);
        _local.Configure(settings.Registrations);
        _rights = new AgentRights(settings, identity, servers, time);
        _presence = new Presence(settings, identity, _greeter, _local, servers, _rights, time, world.Log);
        Router routes = new();
        new RegistrationRoutes(settings, _local, _rights, _presence, time).AddTo(routes);
        new AgentRoutes(settings, identity, _greeter, servers, _rights, _presence, _server?.Api, waiters, time).AddTo(routes, Reload,
            () =>
            {
                Leave();
                return _left.Task;
            });
        _dispatcher = new Dispatcher(settings, routes, servers, _rights);
        _probes = new Probes(settings.Node, _dispatcher.HandleAsync, time);
    }

    /// <summary>Ends <see cref="RunAsync"/>, after taking the agent out of its data centre.</summary>
    public void Leave() => _leaving.TrySetResult();

    /// <summary>Reads the services, checks and watches of the configuration again. Other settings need a restart.</summary>
    /// <exception cref="ConsulException">The configuration is invalid, or a setting has changed that needs a restart.</exception>
    public void Reload()
    {
        try
        {
            AgentSettings next = _load();
            _local.Configure(next.Registrations);
            _reloaded.Writer.TryWrite(next.Watches);
            if (next.Fixed.Except(_settings.Fixed).Union(_settings.Fixed.Except(next.Fixed)).Select(static s => s.Name).Distinct()
                .ToArray() is [_, ..] changed)
            {
                throw new ConsulException(
                    $"services, checks and watches are reloaded, but the change of {string.Join(", ", changed)} needs a restart");
            }
        }
        catch (FlagException e)
        {
            throw new ConsulException($"Failed reloading configs: {e.Message}");
        }
    }

    /// <param name="ready">Called once all ports are open.</param>
    public async Task RunAsync(Action ready, CancellationToken stopping)
    {
        int[] ports = _settings is { IsServer: true, WanPort: > 0 } ? [_settings.AgentPort, _settings.WanPort] : [_settings.AgentPort];
        await OpenAsync(new AgentPortRules(_tls, _greeter, _server), [.. ports.Select(p => new IPEndPoint(_settings.Bind, p))],
            _tls.ForAgents, stopping);

        // The server outlives the other parts: leaving needs it.
        await Supervisor.RunAsync(
        [
            _server is null ? cancellation => Task.Delay(Timeout.InfiniteTimeSpan, _world.Time, cancellation) : _server.RunAsync,
            async cancellation =>
            {
                await Supervisor.RunAsync([_leaving.Task.WaitAsync, _presence.RunAsync, ending => ServeAsync(ready, ending),
                    new CheckRunner(_local, _probes, _settings, () => _rights.DefaultToken, _world.Time, _world.Log).RunAsync],
                    cancellation);
                _local.Save();
                if (_leaving.Task.IsCompleted)
                {
                    _server?.IsLeaving = true;
                    _left.SetResult(await _presence.LeaveAsync());
                }
            },
        ], stopping);
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_ports.Select(static port => port.DisposeAsync().AsTask()));
        _dns.ForEach(static server => server.Dispose());
        _probes.Dispose();
        _server?.Dispose();
        _link.Dispose();
    }

    private async Task OpenAsync(IPortRules rules, IPEndPoint[] addresses, HttpsConnectionAdapterOptions? tls, CancellationToken stopping)
    {
        _ports.Add(new ApiPort(rules, _settings.IsDev && rules == _dispatcher, _world.Time, _world.Log));
        await _ports[^1].OpenAsync(addresses, tls, stopping);
    }

    private async Task ServeAsync(Action ready, CancellationToken stopping)
    {
        Task<Hello>[] greetings = [.. _settings.StartJoin.Select(endpoint => _greeter.GreetAsync(endpoint, stopping))];
        await ((Task)Task.WhenAll(greetings)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await (greetings.Length == 0 || greetings.Any(static g => g.IsCompletedSuccessfully) ? Task.CompletedTask : greetings[0]);

        // A server that founds a data centre alone opens its ports with a leader and its own services, as scripts expect of -dev.
        await _presence.Registered.WaitAsync(_settings.Expect == 1 ? FirstLeaderPatience : TimeSpan.Zero, _world.Time, stopping)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        foreach ((int port, bool isTls) in new[] { (_settings.HttpPort, false), (_settings.HttpsPort, true) }.Where(
            p => p.Item1 > 0 && _settings.Clients.Length > 0))
        {
            await OpenAsync(_dispatcher, [.. _settings.Clients.Select(a => new IPEndPoint(a, port))], isTls ? _tls.ForClients : null,
                stopping);
        }

        ConsulZone zone = new(_settings,
            (target, cancellation) => _dispatcher.HandleAsync(new Call("GET", target), TimeSpan.Zero, cancellation),
            _settings.Recursors.Length == 0 ? new NoForwarder() : new Forwarder(_settings.Recursors, _world.Time, _world.Random.Split()),
            _world.Random.Split(),
            _world.Time);
        foreach (IPEndPoint address in _settings.DnsPort < 0 ? [] : _settings.Clients.Select(a => new IPEndPoint(a, _settings.DnsPort)))
        {
            try
            {
                _dns.Add(new DnsServer(address, sharesPort: false, zone, new DnsMetrics(), _world.Time, _world.Log));
                _dns[^1].Open();
            }
            catch (SocketException e)
            {
                throw new IOException($"cannot listen for DNS on {address}: {e.Message}", e);
            }
        }

        ready();
        await Supervisor.RunAsync([WatchAsync, .. _dns.Select(static server => (Func<CancellationToken, Task>)server.RunAsync)],
            stopping);
    }

    private async Task WatchAsync(CancellationToken stopping)
    {
        for (WatchDefinition[] watches = _settings.Watches; ;)
        {
            Task<WatchDefinition[]> next = _reloaded.Reader.ReadAsync(stopping).AsTask();
            await Supervisor.RunAsync([next.WaitAsync, .. watches.Select(watch =>
                (Func<CancellationToken, Task>)new WatchRunner(watch, _dispatcher.HandleAsync, _probes, _world.Time, _world.Log).RunAsync)],
                stopping);
            watches = await next.WaitAsync(stopping);
        }
    }
}
