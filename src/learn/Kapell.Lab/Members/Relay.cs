using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Kapell.Lab.Faults;

namespace Kapell.Lab.Members;

/// <summary>
/// A TCP proxy in front of one member's peer port. The other members know only its address, so it can refuse, break or delay each
/// connection between two members. Client traffic does not pass through it.
/// </summary>
/// <param name="name">The name of the member behind the relay.</param>
/// <param name="port">The loopback port on which the relay listens.</param>
/// <param name="target">The loopback port on which the member listens for peers.</param>
/// <param name="nameOf">Returns the name of the member with a peer URL, or null if the URL is unknown.</param>
internal sealed class Relay(string name, int port, int target, LinkFaults faults, Func<string, string?> nameOf, TimeProvider time)
    : IAsyncDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, port);
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentDictionary<CancellationTokenSource, string> _open = new(); // Value: the calling member's name.
    private readonly ConcurrentDictionary<Task, bool> _serving = new();
    private Task _accepting = Task.CompletedTask;

    /// <exception cref="SocketException">The port is in use.</exception>
    public void Start()
    {
        _listener.Start();
        _accepting = AcceptAsync();
    }

    /// <summary>Closes the open connections that a partition now blocks.</summary>
    public void BreakStopped()
    {
        foreach ((CancellationTokenSource connection, string caller) in _open)
        {
            if (faults.Stops(caller, name))
            {
                connection.Cancel();
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _accepting;
        _listener.Stop();
        await Task.WhenAll(_serving.Keys);
        _stopping.Dispose();
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                TcpClient client = await _listener.AcceptTcpClientAsync(_stopping.Token);
                Task serving = ServeAsync(client);
                _serving.TryAdd(serving, true);
                _ = serving.ContinueWith(done => _serving.TryRemove(done, out _), TaskScheduler.Default);
            }
        }
        catch (OperationCanceledException)
        {
            // The relay is being disposed.
        }
    }

    private async Task ServeAsync(TcpClient client)
    {
        using CancellationTokenSource broken = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        using TcpClient member = new() { NoDelay = true };
        using (client)
        {
            try
            {
                client.NoDelay = true;
                NetworkStream near = client.GetStream();
                if (await PeerRequestHeaders.ReadAsync(near, broken.Token) is not { } head)
                {
                    return;
                }

                string caller = PeerRequestHeaders.CallerUrls(head).Select(nameOf).FirstOrDefault(static n => n is not null) ?? "";
                _open.TryAdd(broken, caller);
                if (faults.Stops(caller, name))
                {
                    return;
                }

                await member.ConnectAsync(IPAddress.Loopback, target, broken.Token);
                TimeSpan Delay() => faults.DelayBetween(caller, name);
                NetworkStream far = member.GetStream();
                Task there = SlowPipe.CarryAsync(near, far, head, Delay, time, broken.Token);
                Task back = SlowPipe.CarryAsync(far, near, [], Delay, time, broken.Token);
                await await Task.WhenAny(there, back);
                await broken.CancelAsync();
                await Task.WhenAll(there, back);
            }
            catch (Exception e) when (e is IOException or SocketException or OperationCanceledException)
            {
                // One side disconnected, or a partition cut the connection. Both sockets are closed.
            }
            finally
            {
                _open.TryRemove(broken, out _);
                // Reset instead of close: a half-closed connection would look alive to the caller.
                client.LingerState = new LingerOption(true, 0);
            }
        }
    }
}
