using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Transport;
using Kapell.Transport.Http2;
using Kapell.Transport.Tls;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Rpc.Ports;

/// <summary>
/// A set of listen addresses. One port may be listed both with and without TLS; a connection's first byte then decides (cmux in etcd).
/// Failed TLS handshakes are logged.
/// </summary>
/// <param name="endpoint">"client" or "peer", for the log.</param>
/// <param name="callers">Checks a client certificate against the client's address; null skips the check.</param>
internal sealed class PortSet(string endpoint, TlsSettings? tls, ILogger logger, ClientSanCheck? callers = null)
{
    private const byte TlsHandshake = 0x16;
    private readonly Dictionary<EndPoint, Port> _ports = [];

    /// <summary>Adds listen URLs.</summary>
    /// <param name="urls">The URLs to listen on.</param>
    /// <param name="duty">The protocols that these URLs serve.</param>
    /// <exception cref="FlagException">A URL is invalid, or needs TLS while no certificate is configured.</exception>
    public void Add(IEnumerable<string> urls, PortDuty duty)
    {
        foreach (string url in urls.Distinct())
        {
            ListenAddress address = ListenAddress.Parse(url);
            if (address.IsTls && tls is null)
            {
                throw new FlagException(
                    endpoint == "peer" ? "listen for peers on https: --peer-cert-file and --peer-key-file are needed"
                        : $"listen on {url}: --cert-file and --key-file are needed for https");
            }

            foreach (EndPoint point in address.EndPoints)
            {
                // Each mention of port 0 gets its own ephemeral port.
                EndPoint key = point is IPEndPoint { Port: 0 } ? new AnyPort(_ports.Count) : point;
                Port port = _ports.GetValueOrDefault(key) ?? new Port(point, duty);
                _ports[key] = port with { Plain = port.Plain || !address.IsTls, Tls = port.Tls || address.IsTls };
            }
        }
    }

    /// <summary>Registers the addresses with Kestrel.</summary>
    /// <param name="kestrel">The options of a server that has not started yet.</param>
    /// <param name="time">The clock for the first-byte timeout.</param>
    /// <param name="serve">Adds the connection middleware for a duty.</param>
    public void Listen(KestrelServerOptions kestrel, TimeProvider time, Action<ListenOptions, PortDuty> serve)
    {
        foreach (Port port in _ports.Values)
        {
            void Configure(ListenOptions listen)
            {
                listen.Use(next => connection =>
                {
                    connection.Features.Set(new PortGuard(port.Duty));
                    return next(connection);
                });
                if (port.Tls)
                {
                    ConfigureTls(listen, port, time);
                }

                serve(listen, port.Duty);
            }

            if (port.Point is UnixEndPoint unix)
            {
                // Remove a socket file left by a killed process, as etcd does. The lock on the data directory shows that it is not in use.
                // A non-empty file is not a socket: keep it, and let the bind fail.
                if (new FileInfo(unix.Path) is { Exists: true, Length: 0 } stale)
                {
                    stale.Delete();
                }

                kestrel.Listen(new UnixDomainSocketEndPoint(unix.Name), Configure);
            }
            else
            {
                kestrel.Listen((IPEndPoint)port.Point, Configure);
            }
        }
    }

    /// <summary>True if the endpoint accepts connections without TLS.</summary>
    public bool IsPlain(EndPoint point) =>
        _ports.Values.Any(p => p.Plain && (p.Point is UnixEndPoint unix ? unix.Name == point.ToString() : p.Point.Equals(point)));

    public override string ToString() => string.Join(", ", _ports.Values.Select(static p => p.Point));

    private void ConfigureTls(ListenOptions listen, Port port, TimeProvider time)
    {
        ConnectionDelegate? plain = null;
        object secured = new();
        listen.Use(next => async connection =>
        {
            if (connection is IHttp2Transport
                || (port.Plain && await FirstByteAsync(connection, time) is { } first && first != TlsHandshake))
            {
                await plain!(connection);
                return;
            }

            string? trouble = await TlsFailure.WatchAsync(() => next(connection));
            if (trouble is not null && !connection.Items.ContainsKey(secured))
            {
                RpcLog.ConnectionRejected(logger, endpoint, connection.RemoteEndPoint?.ToString() ?? "", trouble);
            }
        });
        listen.UseHttps(tls!.Configure);
        listen.Use(next =>
        {
            plain = next;
            return async connection =>
            {
                connection.Items[secured] = true;
                if (callers is not null && connection.Features.Get<ITlsConnectionFeature>()?.ClientCertificate is { } certificate
                    && await callers.TroubleAsync(certificate, connection.RemoteEndPoint) is { } wrong)
                {
                    RpcLog.ConnectionRejected(logger, endpoint, connection.RemoteEndPoint?.ToString() ?? "", wrong);
                    return;
                }

                await next(connection);
            };
        });
    }

    private static async Task<byte?> FirstByteAsync(ConnectionContext connection, TimeProvider time)
    {
        using CancellationTokenSource late = new(FirstBytes.Timeout, time);
        try
        {
            System.IO.Pipelines.ReadResult read = await connection.Transport.Input.ReadAsync(late.Token);
            byte? first = read.Buffer.IsEmpty ? null : read.Buffer.FirstSpan[0];
            connection.Transport.Input.AdvanceTo(read.Buffer.Start);
            return first;
        }
        catch (Exception e) when (e is OperationCanceledException or IOException)
        {
            return null;
        }
    }

    private sealed record Port(EndPoint Point, PortDuty Duty)
    {
        public bool Plain { get; init; }

        public bool Tls { get; init; }
    }

    private sealed class AnyPort(int number) : EndPoint
    {
        public override bool Equals(object? obj) => obj is AnyPort other && other.GetHashCode() == number;

        public override int GetHashCode() => number;
    }
}
