using Kapell.Machinery;

namespace Kapell.ApiServer.Aggregation;

/// <summary>Picks a service's ready endpoints round-robin, for an API server whose machine has no service proxy.</summary>
/// <param name="slices">The EndpointSlices of a namespace.</param>
internal sealed class ServiceEndpoints(Func<string, IEnumerable<KubeObject>> slices)
{
    private uint _turn;

    /// <param name="port">A port of the service.</param>
    /// <exception cref="StatusException">503 when no endpoint is ready for it.</exception>
    public (string Address, int Port) Next(KubeObject service, int port) => TryNext(service, port) is { } next ? (next.Address, next.Port)
        : throw new StatusException(Status.ServiceUnavailable(
            $"no endpoints available for port {port} of service \"{service.Name}\" in \"{service.Namespace}\"; check its pods"));

    /// <returns>Null if no endpoint is ready for the port. The node is empty for an endpoint outside the cluster.</returns>
    public (string Address, int Port, string Node)? TryNext(KubeObject service, int port)
    {
        string? name = service.Spec.Items("ports").Where(p => p.Long("port") == port).Select(static p => p.Text("name")).FirstOrDefault();
        (string, int, string)[] ready =
        [
            .. from slice in slices(service.Namespace)
               where slice.Labels.GetValueOrDefault("kubernetes.io/service-name") == service.Name
               from target in slice.Root.Items("ports")
               where target.Text("name") == name
               from endpoint in slice.Root.Items("endpoints")
               where !endpoint.Get("conditions").Has("ready") || endpoint.Get("conditions").Bool("ready")
               from address in endpoint.Items("addresses").Take(1)
               select (address.ToString(), (int)target.Long("port"), endpoint.Text("nodeName")),
        ];
        return ready.Length > 0 ? ready[Interlocked.Increment(ref _turn) % ready.Length] : null;
    }
}
