using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;
using Kapell.Base;
using Kapell.Consul.Agents;
using Kapell.Consul.Cluster;
using Kapell.Consul.Discovery;
using Kapell.Consul.Http;
using Kapell.Consul.Mesh;
using Kapell.Consul.Replication;
using Kapell.Consul.Settings;
using Kapell.Transport.Names;

namespace Kapell.Consul.Hosting;

/// <summary>Puts an agent's parts together, opens its ports, and runs it.</summary>
internal sealed class Agent : IAsyncDisposable
{
    private static readonly TimeSpan FirstLeaderPatience = TimeSpan.FromSeconds(5);
    private readonly Lock _reloading = new(); // orders reloads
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
    private readonly ConnectRoutes _connect;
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
        SavedState saved = new(world.Folder);
        if (saved.Exists)
        {
            saved.RefuseWeakerAcls(settings.Security);

            // After the restore of a whole cluster, the other servers come later.
            settings.Expect = world.Cluster is { AwaitsPeers: true } ? settings.Expect : Math.Min(settings.Expect, 1);
        }

        IdentityFile identity = new(world.Folder, settings);
        if (identity.WasRepaired)
        {
            Log.Failed(world.Log, "reading agent.json", "it was damaged or lost, and is its spare copy now");
        }

        Waiters waiters = new();
        AgentTokens tokens = new(world.Folder, settings.Security);
        _tls = new AgentTls(settings, new Keyring(world.Folder, settings.Security, time), time);
        _link = new AgentLink(settings, _tls, () => tokens.Agent, time);
        _greeter = new Greeter(settings, identity, _link, time, world.Log, world.Instances)
        {
            SavedIndex = saved.ReadIndex(),
            RivalSeen = world.Cluster?.RivalSeen,
        };
        _server = settings.IsServer ? new Server(settings, identity, _greeter, _link, waiters, world) : null;
        ServerPool servers = new(_greeter.ServerEndpoints, _server is null ? null : _server.HandleAsync, _link, time);
        _local = new LocalState(world.Folder, settings.Node, time) { Settings = settings.Checks };
        Configure(settings.Registrations);
        ConsulRegistrations.Import(world.Folder, _local, world.Logs.Unfiltered);
        _rights = new AgentRights(settings, identity, tokens, servers, new ServerPool(() => _greeter.Seeds, null, _link, time), time);
        _presence = new Presence(settings, identity, _greeter, _local, servers, _rights, time, world.Log);
        Router routes = new();
        _connect = new ConnectRoutes(settings, servers, _rights, time);
        _connect.AddTo(routes);
        new RegistrationRoutes(settings, _local, _rights, _presence, _connect.ProxyDefaultsAsync, time).AddTo(routes);
        AgentMetrics metrics = new(_server?.Api, _server?.Pilot, waiters, time);
        new AgentRoutes(
            settings, identity, _greeter, servers, _rights, _presence, _local, _tls, metrics, _server?.Api, _server?.Pilot, time)
            .AddTo(routes, world.Logs.Monitor, Reload, () =>
            {
                Leave();
                return _left.Task;
            });
        _dispatcher = new Dispatcher(settings, routes, servers, _rights);
        _probes = new Probes(settings, _local, _tls, new DockerExec(world.DockerHost), _dispatcher.HandleAsync, time);
    }

    public bool DemandsKey => _tls.DemandsKey;

    /// <summary>Ends <see cref="RunAsync"/>, after taking the agent out of its data centre.</summary>
    public void Leave() => _leaving.TrySetResult();

    /// <summary>Reads the configuration again: services, checks, watches, certificates, tokens, metadata and the log's level.</summary>
    /// <exception cref="ConsulException">The configuration is invalid, or a setting has changed that needs a restart.</exception>
    public void Reload()
    {
        lock (_reloading)
        {
            AgentSettings next;
            try
            {
                next = _load();
                _tls.Reload(next.Security);
            }
            catch (FlagException e)
            {
                throw new ConsulException($"Failed reloading configs: {e.Message}");
            }

            _rights.Own.Configure(next.Security);
            Configure(next.Registrations);
            _reloaded.Writer.TryWrite(next.Watches);
            Warn(next.Warnings.Except(_settings.Warnings));
            string[] changed = _settings.Adopt(next);
            _presence.Repair();

            // After a rotation, operators write the new key into the configuration.
            if (changed.Except(HasKey(next.Security.Key) ? ["encrypt"] : []).ToArray() is [_, ..] pending)
            {
                throw new ConsulException($"the configuration is reloaded, but the change of {string.Join(", ", pending)} needs a restart");
            }
        }
    }

    /// <param name="ready">Called once all ports are open.</param>
    public async Task RunAsync(Action ready, CancellationToken stopping)
    {
        Warn(_settings.Warnings);
        if (_settings.Security.Key is { } key && !HasKey(key))
        {
            Warn([UnusedSettings.Warning("encrypt", "consul keyring has replaced that key, and serf/local.keyring has the current ones")]);
        }

        AgentPortRules rules = new(_settings, _tls, _greeter, _rights, _server);
        await OpenAsync(rules, _settings.AgentListeners, _tls.ForAgents, stopping);

        // The server outlives the other parts: leaving needs it.
        await Supervisor.RunAsync(
        [
            _server is null ? cancellation => Task.Delay(Timeout.InfiniteTimeSpan, _world.Time, cancellation) : _server.RunAsync,
            async cancellation =>
            {
                await Supervisor.RunAsync([_leaving.Task.WaitAsync, _presence.RunAsync, _connect.RunAsync,
                    ending => ServeAsync(ready, ending),
                    new CheckRunner(_local, _probes, _settings, () => _rights.DefaultToken, _world.Time, _world.Log).RunAsync],
                    cancellation);
                SaveRegistrations();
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
        _left.TrySetResult(Reply.OfText(500, "the agent was stopped before it had left"));
        await Task.WhenAll(_ports.Select(static port => port.DisposeAsync().AsTask()));
        _dns.ForEach(static server => server.Dispose());
        _server?.Dispose();
        _link.Dispose();
    }

    /// <summary>Deletes the socket that a killed agent has left. A socket in use stays, as does a file with content.</summary>
    private static void DeleteIfStale(UnixDomainSocketEndPoint address)
    {
        if (new FileInfo(address.ToString()) is not { Exists: true, Length: 0 } file)
        {
            return;
        }

        using Socket probe = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified) { Blocking = false };
        try
        {
            probe.Connect(address);
        }
        catch (SocketException e)
        {
            if (e.SocketErrorCode != SocketError.ConnectionRefused)
            {
                throw new IOException($"cannot listen on {address}: {e.Message}", e);
            }

            file.Delete();
        }
    }

    private void Configure(Registration[] registrations)
    {
        if (_local.Configure(Sidecars.Expand(registrations, _local, _settings)) is { } fault)
        {
            Warn([fault]);
        }
    }

    private void SaveRegistrations()
    {
        try
        {
            _local.Save();
        }
        catch (ConsulException e)
        {
            Warn([e.Message]); // The journal has every confirmed registration, and the agent must still leave.
        }
    }

    private bool HasKey(string? key) => _tls.Keyring.Keys.Any(known => known.Text == key);

    private void Warn(IEnumerable<string> warnings)
    {
        foreach (string warning in warnings)
        {
            Log.Warning(_world.Logs.Unfiltered, warning);
        }
    }

    private async Task OpenAsync(IPortRules rules, IReadOnlyList<EndPoint> addresses, PortTls? tls, CancellationToken stopping)
    {
        if (addresses.Count == 0)
        {
            return;
        }

        List<UnixDomainSocketEndPoint> sockets = [.. addresses.OfType<UnixDomainSocketEndPoint>()];
        sockets.ForEach(DeleteIfStale);
        int perClient = rules == _dispatcher ? _settings.Http.ConnectionsPerClient : 0;
        bool isForClients = rules == _dispatcher;
        _ports.Add(new ApiPort(rules, _settings.IsDev && isForClients, _world.Time, _world.Log)
        {
            PageRoot = _settings.Ui && isForClients ? _settings.PageRoot : null,
            HeaderBytesMax = isForClients ? _settings.Http.HeaderBytesMax : null,
            Finished = isForClients ? _world.Logs.TraceRequest : null,
            Headers = isForClients ? _settings.Http.Headers : [],
        });
        await _ports[^1].OpenAsync(addresses, tls, perClient > 0 ? new ConnectionLimit(perClient) : null, stopping);
        foreach (UnixDomainSocketEndPoint socket in sockets)
        {
            if (_settings.Http.SocketMode is { } mode && !OperatingSystem.IsWindows())
            {
                File.SetUnixFileMode(socket.ToString(), mode);
            }
        }
    }

    /// <summary>A recursor's name is resolved once, at the start.</summary>
    private async Task<IPEndPoint[]> ResolveRecursorsAsync(CancellationToken stopping)
    {
        static IPEndPoint Parse(string text) => IPEndPoint.TryParse(text, out IPEndPoint? server) ? server
            : throw new IOException($"recursors: {text} has no address; give an IP address, or a name that this machine resolves");

        string[][] resolved = await Task.WhenAll(_settings.Recursors.Select(name => _link.ResolveAsync(name, stopping)));
        return [.. resolved.SelectMany(static addresses => addresses.Select(Parse).OrderBy(static server => server.AddressFamily))];
    }

    private async Task ServeAsync(Action ready, CancellationToken stopping)
    {
        List<Func<CancellationToken, Task>> loops = [WatchAsync];
        if (_settings.ReloadsItself)
        {
            loops.Add(new AutoReload(() => _settings.Paths, Reload, _world.Time, _world.Log).RunAsync);
        }

        await _greeter.JoinAsync(_settings.StartJoin, stopping);

        // A server that founds a data centre alone opens its ports with a leader and its own services, as scripts expect of -dev.
        await _presence.Registered.WaitAsync(_settings.Expect == 1 ? FirstLeaderPatience : TimeSpan.Zero, _world.Time, stopping)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await OpenAsync(_dispatcher, _settings.HttpListeners, null, stopping);
        await OpenAsync(_dispatcher, _settings.HttpsListeners, _tls.ForClients, stopping);

        IPEndPoint[] recursors = await ResolveRecursorsAsync(stopping);
        ConsulZone zone = new(_settings,
            (target, cancellation) =>
                _dispatcher.HandleAsync(new Call("GET", target) { Token = _rights.Own.Dns }, TimeSpan.Zero, cancellation),
            recursors.Length == 0 ? new NoForwarder()
                : new Forwarder(recursors, _world.Time, _world.Random.Split()) { Timeout = _settings.Dns.RecursorTimeout },
            _world.Random.Split(),
            _world.Time);
        foreach (IPEndPoint address in _settings.DnsListeners)
        {
            try
            {
                _dns.Add(new DnsServer(address, sharesPort: false, zone, new DnsMetrics(), _world.Time, _world.Log));
                _dns[^1].Open();
                loops.Add(_dns[^1].RunAsync);
            }
            catch (SocketException e)
            {
                throw new IOException($"cannot listen for DNS on {address}: {e.Message}", e);
            }
        }

        ready();
        await Supervisor.RunAsync([.. loops], stopping);
    }

    private async Task WatchAsync(CancellationToken stopping)
    {
        for (WatchDefinition[] watches = _settings.Watches; ;)
        {
            Task<WatchDefinition[]> next = _reloaded.Reader.ReadAsync(stopping).AsTask();
            await Supervisor.RunAsync([next.WaitAsync, .. watches.Select(watch =>
                (Func<CancellationToken, Task>)new WatchRunner(watch, _dispatcher.HandleAsync, _world.Time, _world.Log).RunAsync)],
                stopping);
            watches = await next.WaitAsync(stopping);
        }
    }
}
