using System.Collections.Concurrent;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using Kapell.Client;
using Kapell.Component.Ports;
using Kapell.Core.Nodes;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Transport.Relays;

namespace Kapell.Hosting;

/// <summary>
/// Connects control planes, which can dial nothing themselves, to the servers in their namespace's <see cref="Annotation"/>. The manager
/// keeps an idle connection at <see cref="TenantState.EgressPort"/>, and sends the token as a line. The pod sends <c>HOST:PORT</c>, and
/// gets an answer as in <see cref="TunnelProtocol"/>.
/// </summary>
/// <param name="allowed">Reads a namespace's annotation.</param>
internal sealed class EgressRelay(Func<string, CancellationToken, Task<string>> allowed, TimeProvider time)
{
    public const string Annotation = "kapell.io/egress";
    private const int ConnectionsMax = 8; // for each pod
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250), ConnectMax = TimeSpan.FromSeconds(5);
    private readonly ConcurrentDictionary<(string Pod, PodPort Port), bool> _served = new();

    /// <summary>True if a value of <see cref="Annotation"/> has the target, <c>HOST:PORT</c>.</summary>
    public static bool Lists(string annotation, string target) => annotation.Split(',', StringSplitOptions.TrimEntries).Contains(target);

    /// <summary>Copies both directions until one ends.</summary>
    private static Task CopyAsync(Stream client, Stream server, TimeProvider time, CancellationToken stopping) =>
        ByteRelay.RunAsync(client, server, TimeSpan.Zero, time, stopping);

    /// <summary>Offers connections to a pod while it runs. A second call for it returns at once.</summary>
    public async Task ServeAsync(KubeObject pod, PodPort port, string token, Func<bool> runs, CancellationToken stopping)
    {
        if (!_served.TryAdd((pod.Uid, port), true))
        {
            return;
        }

        try
        {
            for (List<Task> open = []; runs(); open.RemoveAll(static t => t.IsCompleted))
            {
                TaskCompletionSource taken = new(TaskCreationOptions.RunContinuationsAsynchronously);
                open.Add(OfferAsync(pod.Namespace, port, token, taken, stopping));
                await Task.WhenAny(open.Count < ConnectionsMax ? [taken.Task, open[^1]] : open);
                await time.DelayAsync(Pause, stopping);
            }
        }
        finally
        {
            _served.TryRemove((pod.Uid, port), out _);
        }
    }

    private async Task OfferAsync(string space, PodPort port, string token, TaskCompletionSource taken, CancellationToken stopping)
    {
        using Socket inner = new(SocketType.Stream, ProtocolType.Tcp), outer = new(SocketType.Stream, ProtocolType.Tcp);
        try
        {
            await inner.ConnectAsync(port.EndPoint, stopping).AsTask().WaitAsync(ConnectMax, time, stopping);
            await using Stream pod = port.UsesTls ? new SslStream(ClusterRouter.Open(inner)) : ClusterRouter.Open(inner);
            if (pod is SslStream tls)
            {
                await tls.AuthenticateAsClientAsync(TenantTls.OfClient(token), stopping).WaitAsync(ConnectMax, time, stopping);
            }

            await pod.WriteAsync(TunnelProtocol.Line(token), stopping);
            string target = await StreamLines.ReadAsync(pod, TunnelProtocol.LineBytesMax, stopping);
            taken.SetResult();
            string answer = await ConnectAsync(outer, space, target, stopping);
            await pod.WriteAsync(TunnelProtocol.Line(answer), stopping);
            if (answer == TunnelProtocol.Connected)
            {
                await using NetworkStream server = ClusterRouter.Open(outer);
                await CopyAsync(pod, server, time, stopping);
            }
        }
        catch (Exception e) when (e is SocketException or IOException or TimeoutException or AuthenticationException)
        {
            // The pod is starting, or reports the lost connection as its own fault.
        }
    }

    private async Task<string> ConnectAsync(Socket socket, string space, string target, CancellationToken stopping)
    {
        try
        {
            if (!Lists(await allowed(space, stopping), target) || !Uri.TryCreate("https://" + target, UriKind.Absolute, out Uri? url))
            {
                return $"the namespace's annotation {Annotation} does not list it; ask its administrator";
            }

            await socket.ConnectAsync(url.IdnHost, url.Port, stopping).AsTask().WaitAsync(ConnectMax, time, stopping);
            return TunnelProtocol.Connected;
        }
        catch (Exception e) when (e is SocketException or IOException or StatusException or HttpRequestException or TimeoutException
            || (e is OperationCanceledException && !stopping.IsCancellationRequested))
        {
            return e.GetBaseException().Message;
        }
    }
}
