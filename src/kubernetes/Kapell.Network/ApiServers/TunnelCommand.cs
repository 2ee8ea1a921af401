using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Client;
using Kapell.Component;
using Kapell.Component.Ports;
using Kapell.Core.Nodes;
using Kapell.Machinery;
using Kapell.Transport.Relays;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.ApiServers;

/// <summary><c>kapell tunnel</c>: offers connections to the API servers, through which they reach this node and its pods.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class TunnelCommand
{
    private const int IdleConnections = 2;
    private static readonly TimeSpan ConnectMax = TimeSpan.FromSeconds(5), RetryAfter = TimeSpan.FromSeconds(1);

    /// <summary>Runs until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.</summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell tunnel",
            "Lets API servers that cannot dial this node reach its kubelet and pods, through connections that the node opens.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Path of the node's kubeconfig, with its client certificate.");
        FlagValue<string> servers = flags.String("servers-file", "",
            "The API servers, one ADDRESS:PORT in each line; read again when it changes. Empty: the kubeconfig's server.");
        flags.Examples.Add("kapell tunnel --kubeconfig=/etc/kubernetes/kubelet.conf");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            RestConfig config = Kubeconfig.LoadRestConfig(kubeconfig.Value.Length > 0 ? kubeconfig.Value
                : throw new FlagException("--kubeconfig is needed: the node's credentials"));
            ServerList? list = servers.Value.Length > 0 ? new(servers.Value) : null;
            IEnumerable<Uri> Known() => list?.Read().Select(static s => new Uri($"https://{s}")) ?? [config.Server];
            using HttpMessageInvoker http = new(KubeClient.OpenTransport(config));
            ILogger log = logs.CreateLogger("Kapell.Network.ApiServers");
            await ComponentCommand.RunPartsAsync(stopping, async running =>
            {
                Dictionary<(Uri Server, int Number), Task> offers = [];
                while (true)
                {
                    foreach ((Uri server, int number) in Known().SelectMany(s => Enumerable.Range(0, IdleConnections).Select(n => (s, n))))
                    {
                        if (offers.GetValueOrDefault((server, number)) is not { IsCompleted: false } and var ended)
                        {
                            await (ended ?? Task.CompletedTask);
                            offers[(server, number)] = OfferAsync(http, server, () => Known().Contains(server), time, log, running);
                        }
                    }

                    await time.DelayAsync(ConnectMax, running);
                }
            });
        });
    }

    /// <summary>Keeps one idle connection at a server while that is wanted.</summary>
    private static async Task OfferAsync(HttpMessageInvoker http, Uri server, Func<bool> isWanted, TimeProvider time, ILogger log,
        CancellationToken stopping)
    {
        for (bool hasFailed = false; isWanted();)
        {
            Stream? stream = null, target = null;
            try
            {
                using CancellationTokenSource silent = new(2 * ConnectMax, time);
                using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(stopping, silent.Token);
                (stream, hasFailed) = (await UpgradeAsync(http, server, both.Token), false);
                while (target is null)
                {
                    silent.CancelAfter(2 * TunnelProtocol.PingEvery);
                    string line = await StreamLines.ReadAsync(stream, TunnelProtocol.LineBytesMax, both.Token);
                    (target, string answer) = line.Length == 0 ? (null, "") : await ConnectAsync(line, time);
                    await stream.WriteAsync(TunnelProtocol.Line(answer), both.Token);
                }

                _ = RelayAsync(stream, target, time, stopping); // handles its own errors
                stream = target = null;
            }
            catch (Exception e) when (e is IOException or HttpRequestException or StatusException or OperationCanceledException)
            {
                stopping.ThrowIfCancellationRequested();
                if (!hasFailed)
                {
                    Log.TunnelLost(log, server.Authority, e.GetBaseException().Message);
                }

                hasFailed = true;
                await time.DelayAsync(RetryAfter, stopping);
            }
            finally
            {
                await (stream?.DisposeAsync() ?? ValueTask.CompletedTask);
                await (target?.DisposeAsync() ?? ValueTask.CompletedTask);
            }
        }
    }

    private static async Task<Stream> UpgradeAsync(HttpMessageInvoker http, Uri server, CancellationToken cancellation)
    {
        using HttpRequestMessage request = new(HttpMethod.Get, new Uri(server, TunnelProtocol.Path))
        {
            Version = HttpVersion.Version11,
            Headers = { { "Connection", "Upgrade" }, { "Upgrade", TunnelProtocol.Upgrade } },
        };
        HttpResponseMessage response = await http.SendAsync(request, cancellation);
        if (response.StatusCode == HttpStatusCode.SwitchingProtocols)
        {
            return await response.Content.ReadAsStreamAsync(cancellation);
        }

        using (response)
        {
            await KubeClient.ThrowIfFailedAsync(response, "get", new GroupResource("", "tunnel"), "", cancellation);
            throw new IOException("the server does not upgrade the connection");
        }
    }

    private static async Task<(NetworkStream? Target, string Answer)> ConnectAsync(string line, TimeProvider time)
    {
        IPEndPoint target = IPEndPoint.TryParse(line, out IPEndPoint? parsed) ? parsed
            : throw new IOException("the server sent no address");
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        using CancellationTokenSource late = new(ConnectMax, time);
        try
        {
            await socket.ConnectAsync(target, late.Token);
            return (new NetworkStream(socket, ownsSocket: true), TunnelProtocol.Connected);
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            socket.Dispose();
            return (null, e is SocketException ? e.Message : "no answer");
        }
    }

    /// <summary>Copies both directions until one ends; the tunnel has no half-close.</summary>
    private static async Task RelayAsync(Stream tunnel, Stream target, TimeProvider time, CancellationToken stopping)
    {
        await using (tunnel)
        await using (target)
        {
            await ByteRelay.RunAsync(tunnel, target, TimeSpan.Zero, time, stopping);
        }
    }
}
