using System.Net.Sockets;
using System.Text;

namespace Kapell.Kubelet.Server;

/// <summary>The runtime's streaming server, at the URL that it returned for one exec, attach or port-forward.</summary>
/// <param name="IdleMax">The connection's idle timeout; 0 for none.</param>
internal sealed record StreamingServer(Uri Address, TimeSpan IdleMax, TimeProvider Time)
{
    /// <summary>Sends an upgrade request, and returns the response and the open connection.</summary>
    public async Task<(UpgradeAnswer Answer, Stream Stream)> UpgradeAsync(
        IEnumerable<(string Name, string Value)> headers, CancellationToken cancellation, string method = "POST")
    {
        TcpClient client = new() { NoDelay = true };
        try
        {
            await client.ConnectAsync(Address.Host, Address.Port, cancellation);
            IdleLimitedStream stream = new(client.GetStream(), IdleMax, Time);
            StringBuilder head = new($"{method} {Address.PathAndQuery} HTTP/1.1\r\nHost: {Address.Authority}\r\nContent-Length: 0\r\n");
            foreach ((string name, string value) in headers)
            {
                head.Append(name).Append(": ").Append(value).Append("\r\n");
            }

            await stream.WriteAsync(Encoding.ASCII.GetBytes(head.Append("\r\n").ToString()), cancellation);
            return (await UpgradeAnswer.ReadAsync(stream, cancellation), stream);
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }
}
