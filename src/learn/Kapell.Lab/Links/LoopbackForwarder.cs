using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Transport.Relays;

namespace Kapell.Lab.Links;

/// <summary>Forwards TCP connections from a loopback port on the host to a port in a network namespace.</summary>
/// <param name="space">The network namespace from which the target is dialed.</param>
[SupportedOSPlatform("linux")]
internal sealed class LoopbackForwarder(NetworkSpace space) : IAsyncDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _stopping = new();
    private Task _accepting = Task.CompletedTask;

    /// <summary>The address to forward to. Changing it affects only new connections.</summary>
    public required IPEndPoint Target { get; set; }

    public int Port => ((IPEndPoint)_listener.LocalEndpoint).Port;

    public void Open()
    {
        _listener.Start();
        _accepting = AcceptAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        _listener.Stop();
        await _accepting;
        _stopping.Dispose();
    }

    private async Task AcceptAsync()
    {
        List<Task> all = [];
        try
        {
            while (true)
            {
                Socket client = await _listener.AcceptSocketAsync(_stopping.Token);
                all.RemoveAll(static t => t.IsCompleted);
                all.Add(Task.Run(() => ServeAsync(client)));
            }
        }
        catch (OperationCanceledException)
        {
            await Task.WhenAll(all);
        }
    }

    private async Task ServeAsync(Socket client)
    {
        try
        {
            using Socket server = space.Run(
                () => new Socket(Target.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true });
            client.NoDelay = true;
            await using NetworkStream near = new(client, ownsSocket: true);
            await server.ConnectAsync(Target, _stopping.Token);
            await using NetworkStream far = new(server);
            await ByteRelay.RunAsync(near, far, TimeSpan.Zero, TimeProvider.System, _stopping.Token);
        }
        catch (Exception e) when (e is IOException or SocketException or OperationCanceledException or ProblemException)
        {
            // One side disconnected; the other side's connection is closed too.
        }
    }
}
