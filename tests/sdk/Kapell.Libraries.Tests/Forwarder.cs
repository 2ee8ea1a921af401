using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;

namespace Kapell.Libraries.Tests;

/// <summary>A TCP forwarder on the loopback, whose target port a test can change.</summary>
internal sealed class Forwarder : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly ConcurrentBag<TcpClient> _open = [];
    private volatile int _target;

    /// <param name="greet">Speaks with each client before its bytes are forwarded, as a proxy does.</param>
    public Forwarder(int target, Func<Stream, Task>? greet = null)
    {
        _target = target;
        _listener.Start();
        _ = AcceptAsync(greet);
    }

    public string Url => $"http://{_listener.LocalEndpoint}";

    /// <summary>Breaks all connections, and forwards new ones to another port.</summary>
    public void SwitchTo(int target)
    {
        _target = target;
        while (_open.TryTake(out TcpClient? client))
        {
            client.Dispose();
        }
    }

    public void Dispose()
    {
        _listener.Dispose();
        SwitchTo(0);
    }

    private async Task AcceptAsync(Func<Stream, Task>? greet)
    {
        while (true)
        {
            _ = ForwardAsync(await _listener.AcceptTcpClientAsync(), greet);
        }
    }

    private async Task ForwardAsync(TcpClient client, Func<Stream, Task>? greet)
    {
        using TcpClient from = client, to = new();
        _open.Add(from);
        await (greet?.Invoke(from.GetStream()) ?? Task.CompletedTask);
        await to.ConnectAsync(IPAddress.Loopback, _target);
        await Task.WhenAny(from.GetStream().CopyToAsync(to.GetStream()), to.GetStream().CopyToAsync(from.GetStream()));
    }
}
