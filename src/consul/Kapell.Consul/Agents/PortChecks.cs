using System.Globalization;
using System.Net.Security;
using System.Net.Sockets;
using Kapell.Consul.Settings;
using Kapell.Transport.Probing;

namespace Kapell.Consul.Agents;

/// <summary>The checks whose target is <c>HOST:PORT</c>: TCP, UDP, gRPC and H2PING.</summary>
internal static class PortChecks
{
    private const byte SettingsFrame = 4, PingFrame = 6, Ack = 1; // RFC 9113, 6
    private const int FrameHeadBytes = 9, FrameBytesMax = 16_384;
    private const string ServicesFile = "/etc/services";

    private static readonly byte[] PrefaceAndPing =
    [
        .. "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8, 0, 0, 0, SettingsFrame, 0, 0, 0, 0, 0, 0, 0, 8, PingFrame, 0, 0, 0, 0, 0, .. "healthy?"u8,
    ];

    public static async Task<(string Status, string Output)> RunAsync(
        CheckDefinition check, Func<string, SslClientAuthenticationOptions> tlsFor, CancellationToken cancellation)
    {
        string[] parts = check.Target.Split('/', check.Type == "grpc" ? 2 : 1);
        (string host, int port) = Split(parts[0]);
        SslClientAuthenticationOptions? tls = check.UsesTls ? tlsFor(host) : null;
        (HandlerResult result, string success) = check.Type switch
        {
            "tcp" => (await PortProbes.TcpAsync(host, port, tls, cancellation), $"TCP connect {check.Target}: Success"),
            "udp" => (await UdpAsync(host, port, cancellation), $"UDP connect {check.Target}: Success"),
            "h2ping" => (await PingAsync(host, port, tls, cancellation), "HTTP2 ping was successful"),
            _ => (await PortProbes.GrpcAsync(host, port, parts.ElementAtOrDefault(1) ?? "", tls, cancellation),
                $"gRPC check {check.Target}: success"),
        };
        return result.Success ? (Check.Passing, success) : (Check.Critical, result.Output);
    }

    private static (string Host, int Port) Split(string address)
    {
        int colon = address.LastIndexOf(':');
        if (colon < 0 || (address[0] != '[' && address.AsSpan(0, colon).Contains(':')))
        {
            throw new FormatException($"address {address}: expected HOST:PORT or [IPV6]:PORT");
        }

        string port = address[(colon + 1)..];
        return (address[..colon].Trim('[', ']'), int.TryParse(port, CultureInfo.InvariantCulture, out int number) ? number : Named(port));
    }

    private static int Named(string port)
    {
        foreach (string line in File.Exists(ServicesFile) ? File.ReadLines(ServicesFile) : [])
        {
            string[] words = line.Split('#')[0].Split([' ', '\t', '/'], StringSplitOptions.RemoveEmptyEntries);
            if (words is [string name, string number, _, .. string[] aliases] && (name == port || aliases.Contains(port)))
            {
                return int.Parse(number, CultureInfo.InvariantCulture);
            }
        }

        throw new FormatException($"the port \"{port}\" is no number, and not in {ServicesFile}");
    }

    private static async Task<HandlerResult> UdpAsync(string host, int port, CancellationToken cancellation)
    {
        using Socket socket = await ProbeDialer.ConnectAsync(host, port, SocketType.Dgram, cancellation);
        await socket.SendAsync(new byte[1], cancellation);
        try
        {
            await socket.ReceiveAsync(new byte[1], cancellation);
        }
        catch (Exception e) when (e is OperationCanceledException or SocketException { SocketErrorCode: SocketError.MessageSize })
        {
            // Silence passes, as does any answer. Only an ICMP error shows that nothing listens.
        }

        return new HandlerResult(true, "");
    }

    private static async Task<HandlerResult> PingAsync(
        string host, int port, SslClientAuthenticationOptions? tls, CancellationToken cancellation)
    {
        tls?.ApplicationProtocols = [SslApplicationProtocol.Http2];
        await using Stream connection = await ProbeDialer.OpenAsync(host, port, tls, cancellation);
        await connection.WriteAsync(PrefaceAndPing, cancellation);
        byte[] head = new byte[FrameHeadBytes];
        while (head is not [_, _, _, PingFrame, Ack, ..])
        {
            await connection.ReadExactlyAsync(head, cancellation);
            int length = (head[0] << 16) | (head[1] << 8) | head[2];
            if (length > FrameBytesMax)
            {
                return new HandlerResult(false, "HTTP2 ping failed: the server does not speak HTTP/2");
            }

            await connection.ReadExactlyAsync(new byte[length], cancellation);
        }

        return new HandlerResult(true, "");
    }
}
