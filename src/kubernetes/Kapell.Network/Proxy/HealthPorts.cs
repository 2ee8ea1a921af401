using System.Net;
using System.Text.Json.Nodes;
using Kapell.Component.Ports;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Proxy;

/// <summary>
/// Serves the <c>healthCheckNodePort</c> of services with <c>externalTrafficPolicy: Local</c> for external load balancers: 200 if this node
/// has ready endpoints, otherwise 503. Not safe for concurrent use.
/// </summary>
/// <remarks>Kubernetes: pkg/proxy/healthcheck/service_health.go</remarks>
internal sealed class HealthPorts(IPAddress address, ILogger log) : IAsyncDisposable
{
    private readonly Dictionary<ObjectKey, Port> _open = [];

    /// <param name="port">The service's healthCheckNodePort, or 0 for none.</param>
    public async Task SetAsync(ObjectKey service, int port, int endpoints, CancellationToken cancellation)
    {
        if (_open.TryGetValue(service, out Port? open))
        {
            open.Endpoints = endpoints;
            if (open.Number == port)
            {
                return;
            }

            _open.Remove(service);
            await open.Server!.DisposeAsync();
        }

        if (port == 0)
        {
            return;
        }

        Port made = new(service, port) { Endpoints = endpoints };
        try
        {
            made.Server = await StatusServer.StartAsync(new IPEndPoint(address, port), _ => made.Answer(), cancellation);
            _open[service] = made;
        }
        catch (IOException e)
        {
            Log.HealthPortFailed(log, service.ToString(), port, e.Message); // retried at the service's next change
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (Port port in _open.Values)
        {
            await port.Server!.DisposeAsync();
        }
    }

    private sealed class Port(ObjectKey service, int number)
    {
        private volatile int _endpoints;

        public int Number => number;

        public StatusServer? Server { get; set; }

        public int Endpoints
        {
            get => _endpoints;
            set => _endpoints = value;
        }

        public (int Code, string Type, string Body)? Answer()
        {
            int endpoints = Endpoints;
            JsonObject body = new()
            {
                ["service"] = new JsonObject { ["namespace"] = service.Namespace, ["name"] = service.Name },
                ["localEndpoints"] = endpoints,
                ["serviceProxyHealthy"] = true,
            };
            return (endpoints > 0 ? 200 : 503, "application/json", body.ToJsonString());
        }
    }
}
