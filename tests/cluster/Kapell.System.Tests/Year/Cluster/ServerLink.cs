using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Year.Cluster;

/// <summary>Reaches the ingress, the API and Consul on one server's loopback. A reboot or a new key needs a new link.</summary>
internal sealed class ServerLink : IDisposable
{
    private static readonly TimeSpan RequestMax = TimeSpan.FromSeconds(10);
    private readonly MachineNetwork _network;
    private readonly SocketsHttpHandler _asAdministrator;

    private ServerLink(MachineNetwork network, RestConfig credentials)
    {
        _network = network;
        _asAdministrator = CreateHandler();
        _asAdministrator.SslOptions.ClientCertificates = [credentials.ClientCertificate!];
        Api = new KubeClient(new RestConfig { Server = ApiServer, Timeout = RequestMax }, _asAdministrator, TimeProvider.System);
        Http = new HttpClient(CreateHandler()) { Timeout = RequestMax };
    }

    public static Uri ApiServer { get; } = new("https://127.0.0.1:6443");

    public KubeClient Api { get; }

    /// <summary>A client without credentials. Every host name leads to the server.</summary>
    public HttpClient Http { get; }

    public static async Task<ServerLink> OpenAsync(Machine server)
    {
        RestConfig credentials = Kubeconfig.Parse(await server.RunAsync("cat /var/lib/kapell/kubeconfig"), "/", server.Name).ToRestConfig();
        return new ServerLink(await MachineNetwork.EnterAsync(server.Shell), credentials);
    }

    public void Dispose()
    {
        Api.Dispose();
        Http.Dispose();
        _asAdministrator.Dispose();
        _network.Dispose();
    }

#pragma warning disable CA5359 // This process has the real time, at which a certificate of the lab's future is not valid yet.
    private SocketsHttpHandler CreateHandler() => new()
    {
        UseProxy = false,
        ConnectCallback = ConnectAsync,
        SslOptions = new SslClientAuthenticationOptions { RemoteCertificateValidationCallback = static (_, _, _, _) => true },
    };
#pragma warning restore CA5359

    private async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
    {
        Socket socket = await _network.CreateSocketAsync(cancellation);
        try
        {
            await socket.ConnectAsync(IPAddress.Loopback, context.DnsEndPoint.Port, cancellation);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
