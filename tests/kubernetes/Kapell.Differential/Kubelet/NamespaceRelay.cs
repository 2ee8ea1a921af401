using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Differential.Kubelet;

/// <summary>Makes one loopback port of the test reachable, under the same number, in the network namespace of another process.</summary>
internal sealed class NamespaceRelay : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private readonly IPEndPoint _address;
    private readonly Task _accepting;

    public NamespaceRelay(string processId, int port)
    {
        _address = new IPEndPoint(IPAddress.Loopback, port);
        _accepting = AcceptAsync(processId);
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _accepting;
        _stopping.Dispose();
    }

    private static Socket SocketIn(string processId)
    {
        using SafeFileHandle network = File.OpenHandle($"/proc/{processId}/ns/net");
        Socket? socket = null;
        // setns moves the calling thread, so that thread must run nothing else.
        Thread thread = new(() =>
        {
            if (SetNamespace(network, 0) == 0)
            {
                socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            }
        });
        thread.Start();
        thread.Join();
        return socket ?? throw new IOException($"Cannot enter the network namespace of process {processId}.");
    }

    private async Task AcceptAsync(string processId)
    {
        using Socket listener = SocketIn(processId);
        listener.Bind(_address);
        listener.Listen();
        List<Task> connections = [];
        try
        {
            while (true)
            {
                connections.Add(RelayAsync(await listener.AcceptAsync(_stopping.Token)));
            }
        }
        catch (OperationCanceledException)
        {
            await Task.WhenAll(connections);
        }
    }

    private async Task RelayAsync(Socket client)
    {
        await using NetworkStream inside = new(client, ownsSocket: true);
        using TcpClient server = new() { NoDelay = true };
        await server.ConnectAsync(_address);
        NetworkStream outside = server.GetStream();
        // The end or failure of either direction closes both connections.
        await Task.WhenAny(inside.CopyToAsync(outside, _stopping.Token), outside.CopyToAsync(inside, _stopping.Token));
    }

    [DllImport("libc", EntryPoint = "setns")]
    private static extern int SetNamespace(SafeFileHandle file, int type);
}
