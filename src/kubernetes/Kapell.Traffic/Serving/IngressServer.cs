using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Kapell.Base;
using Kapell.Traffic.Addresses;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Routing;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Kapell.Traffic.Serving;

/// <summary>Serves the newest <see cref="RoutingPlan"/>, in the traffic process or beside its controller.</summary>
internal sealed partial class IngressServer : IDataPlane, IAsyncDisposable
{
    private readonly Dictionary<IPEndPoint, IngressPort> _open = [];
    private readonly RouteMetrics _metrics = new();
    private readonly TrafficBudget _budget;
    private readonly IngressTunnel? _tunnel;
    private readonly BackendClients _clients;
    private readonly IngressGate _gate;
    private readonly IngressForwarder _forwarder;
    private readonly TlsRouter _router;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private volatile RoutingPlan? _plan; // set before a port opens
    private IngressPort? _metricsPort;
    private string? _metricsFault;

    public IngressServer(TrafficBudget budget, IngressTunnel? tunnel, TimeProvider time, ILogger log)
    {
        (_budget, _tunnel, _time, _log) = (budget, tunnel, time, log);
        Certificates = new IngressCertificates(time);
        _clients = new BackendClients(key => _plan!.Find("Service", key), time) { Tunnel = tunnel };
        _gate = new IngressGate(0, _clients, time);
        _forwarder = new IngressForwarder(_clients, _gate, () => _plan!.Table, time) { Budget = budget, Finished = Record };
        _router = new TlsRouter(() => _plan!.Table, Certificates, budget, time) { Tunnel = tunnel };
    }

    /// <summary>The certificates with which a plan for <see cref="ServeAsync"/> must be built.</summary>
    public IngressCertificates Certificates { get; }

    public Func<IPEndPoint, Socket> Bind { get; init; } = BoundSocket.Create;

    public AccessLog? AccessLog { get; init; }

    private IEnumerable<IngressPort> AllPorts => _open.Values.Append(_metricsPort).OfType<IngressPort>();

    /// <summary>Opens the plan's ports, and leaves all others to other programs. Calls must not overlap.</summary>
    /// <returns>A message for each port that cannot be opened.</returns>
    public async Task<Dictionary<int, string>> ServeAsync(RoutingPlan plan, CancellationToken cancellation)
    {
        IngressSettings settings = plan.Input.Settings;
        _gate.SecurePort = _tunnel?.HttpsPort ?? settings.HttpsPort;
        _clients.ClusterRanges = [.. settings.ClusterRanges.Select(AddressRange.Parse).OfType<IPNetwork>()];
        _plan = plan;
        _metrics.KeepOnly(plan.Input.Objects);

        HashSet<(IPEndPoint Address, bool IsTls)> wanted =
            [.. plan.Ports.SelectMany(p => settings.Addresses.Select(a => (new IPEndPoint(IPAddress.Parse(a), p.Number), p.IsTls)))];
        IngressPort[] unwanted = [.. _open.Values.Where(port => !wanted.Contains((port.Address, port.IsTls)))];
        Array.ForEach(unwanted, port => _open.Remove(port.Address));
        await Task.WhenAll(unwanted.Select(static port => port.DisposeAsync().AsTask()));

        Dictionary<int, string> faults = [];
        foreach ((IPEndPoint address, bool isTls) in wanted)
        {
            if (await OpenAsync(address, isTls, settings, cancellation) is { } fault)
            {
                faults[address.Port] = $"the ingress cannot listen on {address}: {fault}";
            }
        }

        await ServeMetricsAsync(settings.MetricsAddress is { } text ? IPEndPoint.Parse(text) : null, cancellation);
        return faults;
    }

    public async Task<byte[]> ApplyAsync(byte[] table, CancellationToken cancellation)
    {
        if (EndpointChange.Begins(table))
        {
            RoutingPlan served = _plan ?? throw new InvalidDataException("there is no table to change");
            served.Apply(EndpointChange.ReadAll(table).Single());
            return [];
        }

        RoutingPlan plan = new(RoutingInput.Read(table, _plan?.Input), Certificates, (ulong)_time.GetTimestamp());
        return JsonSerializer.SerializeToUtf8Bytes(await ServeAsync(plan, cancellation), TrafficJson.Default.PortFaults);
    }

    /// <summary>Waits until it is cancelled: an ingress has nothing to tell between two tables.</summary>
    public Task<byte[]> NextNewsAsync(CancellationToken cancellation) => new TaskCompletionSource<byte[]>().Task.WaitAsync(cancellation);

    public async Task DrainAsync(CancellationToken cut)
    {
        await Task.WhenAll(AllPorts.Select(port => port.DrainAsync(cut)));
        AccessLog?.Flush();
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(AllPorts.Select(static port => port.DisposeAsync().AsTask()));
        AccessLog?.Flush();
        _forwarder.Dispose();
        _clients.Dispose();
        Certificates.Dispose();
    }

    [LoggerMessage(1, LogLevel.Information, "ingresses are served on {Address}")]
    private static partial void LogServed(ILogger log, IPEndPoint address);

    [LoggerMessage(2, LogLevel.Warning, "the ingress's metrics are not served on {Address}: {Why}; choose another address for them")]
    private static partial void LogNoMetrics(ILogger log, IPEndPoint address, string why);

    /// <returns>Null if the port is open; else the reason.</returns>
    private async Task<string?> OpenAsync(IPEndPoint address, bool isTls, IngressSettings settings, CancellationToken cancellation)
    {
        if (settings.ReservedPorts.Contains(address.Port))
        {
            return "the port is reserved for the cluster; use another one";
        }

        IngressPort port = _open.GetValueOrDefault(address)
            ?? new IngressPort(address, isTls ? Certificates : null, PlainClient.Before(_forwarder.HandleAsync), _time)
            {
                Router = _router,
                Clients = _clients,
                Budget = _budget,
                Bind = Bind,
                IsBehindRelay = _tunnel is not null,
            };
        port.Proxies = new TrustedProxies(settings.TrustedProxies);
        if (await port.OpenAsync(cancellation) is { } error)
        {
            return error;
        }

        if (_open.TryAdd(address, port))
        {
            LogServed(_log, address);
        }

        return null;
    }

    private async Task ServeMetricsAsync(IPEndPoint? address, CancellationToken cancellation)
    {
        if (_metricsPort is not null && !_metricsPort.Address.Equals(address))
        {
            await _metricsPort.DisposeAsync();
            _metricsPort = null;
        }

        if (address is null)
        {
            return;
        }

        _metricsPort ??= new IngressPort(address, null, WriteMetricsAsync, _time) { Clients = _clients, Budget = _budget, Bind = Bind };
        string? fault = await _metricsPort.OpenAsync(cancellation);
        if (fault is not null && fault != _metricsFault)
        {
            LogNoMetrics(_log, address, fault);
        }

        _metricsFault = fault;
    }

    private async Task WriteMetricsAsync(HttpContext context)
    {
        if (context.Request.Path != "/metrics")
        {
            context.Response.StatusCode = StatusCodes.Status404NotFound;
            return;
        }

        await Task.Yield(); // leaves the thread that polls the sockets
        context.Response.ContentType = MetricsText.ContentType;
        MetricsText text = new(context.Response.BodyWriter);
        _metrics.WriteTo(text);
        text.Gauge("kapell_ingress_budget_bytes", "The memory that connections and requests may hold.", _budget.BytesMax);
        text.Gauge("kapell_ingress_budget_used_bytes", "The memory that connections and requests hold, by estimate.", _budget.UsedBytes);
        text.Gauge("kapell_ingress_buffers_bytes", "The memory for the buffers of transfers.", _budget.BufferBytesMax);
        text.Gauge("kapell_ingress_buffers_used_bytes", "The memory that those buffers hold, by estimate.", _budget.BufferedBytes);
        text.Counter("kapell_ingress_budget_refusals_total", "Connections and requests that were refused or closed.",
            _budget.Refusals + _budget.Evictions);
        text.Counter("kapell_ingress_access_log_lost_total", "Lines that the access log could not write.", AccessLog?.LostLines ?? 0);
        await context.Response.BodyWriter.FlushAsync(context.RequestAborted);
    }

    private void Record(HttpContext context, IngressBackend? backend, TimeSpan duration)
    {
        _metrics.Add(backend?.Owner, context.Response.StatusCode, duration);
        AccessLog?.Add(context, backend, duration);
    }
}
