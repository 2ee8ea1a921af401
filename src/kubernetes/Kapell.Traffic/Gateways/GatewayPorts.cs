using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>Decides which ports a listener may use. Listeners bind ports of the machine, so the cluster's own are excluded.</summary>
/// <param name="Http">The port of Ingresses for HTTP; 0 for none.</param>
/// <param name="Https">The port of Ingresses for HTTPS; 0 for none.</param>
/// <param name="ApiServer">The port of the API server, which may differ from the usual one.</param>
internal sealed record GatewayPorts(int Http, int Https, int ApiServer)
{
    /// <summary>The ports that this machine's components are configured to use.</summary>
    public IReadOnlyList<int> Reserved { get; init; } = [];

    /// <summary>The LoadBalancer Services that are served at the servers' addresses, by TCP port.</summary>
    public Func<int, IEnumerable<KubeObject>> Balanced { get; init; } = static _ => [];

    public bool IsOfIngresses(int port) => port == Http || port == Https;

    /// <returns>Null if a listener of the Gateway may use the port.</returns>
    public string? WhyUnavailable(int port, KubeObject gateway) => IsReserved(port) ? $"port {port} is reserved for the cluster"
        : Balanced(port).FirstOrDefault(s => string.CompareOrdinal(GatewayInput.Created(s), GatewayInput.Created(gateway)) <= 0) is { } old
            ? $"port {port} belongs to the older LoadBalancer Service {old.Key}" : null;

    /// <summary>True for the system's ports and those of etcd, the API server, the other components and NodePort Services.</summary>
    private bool IsReserved(int port) => port is < 1 or > ushort.MaxValue || Reserved.Contains(port) || (!IsOfIngresses(port)
        && (port == ApiServer
            || port is < 1024 or (>= 2379 and <= 2381) or 6443 or 6444 or 9153 or (>= 10248 and <= 10269) or (>= 30000 and <= 32767)));
}
