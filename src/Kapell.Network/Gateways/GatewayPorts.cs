namespace Kapell.Network.Gateways;

/// <summary>Decides which ports a listener may use. Listeners bind ports of the machine, so the cluster's own are excluded.</summary>
/// <param name="Http">The port of Ingresses for HTTP; 0 for none.</param>
/// <param name="Https">The port of Ingresses for HTTPS; 0 for none.</param>
/// <param name="ApiServer">The port of the API server, which may differ from the usual one.</param>
internal sealed record GatewayPorts(int Http, int Https, int ApiServer)
{
    /// <summary>True for the system's ports and those of etcd, the API server, the other components and NodePort Services.</summary>
    public bool IsReserved(int port) => port is < 1 or > ushort.MaxValue || (port != Http && port != Https && (port == ApiServer
        || port is < 1024 or (>= 2379 and <= 2381) or 6443 or 6444 or (>= 10248 and <= 10269) or (>= 30000 and <= 32767)));
}
