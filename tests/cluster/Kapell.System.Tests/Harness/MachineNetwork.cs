using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Kapell.SystemTests.Harness;

/// <summary>Connects to the loopback of a lab's machine. A socket belongs to the network namespace of the thread that created it.</summary>
internal sealed class MachineNetwork : IDisposable
{
    private readonly BlockingCollection<TaskCompletionSource<Socket>> _wanted = [];

    private MachineNetwork(SafeFileHandle space) => new Thread(() => CreateSockets(space)) { IsBackground = true }.Start();

    public static async Task<MachineNetwork> EnterAsync(Shell machine)
    {
        string space = (await machine.RunAsync("readlink /proc/self/ns/net")).Trim();
        return new MachineNetwork(
            Directory.GetDirectories("/proc").Select(p => TryOpen(p + "/ns/net", space)).OfType<SafeFileHandle>().First());
    }

    /// <param name="client">The last byte of the visitor's address in 127.0.0.0/24.</param>
    public async Task<NetworkStream> ConnectAsync(int port, byte client, CancellationToken cancellation)
    {
        Socket socket = await CreateSocketAsync(cancellation);
        socket.Bind(new IPEndPoint(new IPAddress([127, 0, 0, client]), 0));
        await socket.ConnectAsync(IPAddress.Loopback, port, cancellation);
        return new NetworkStream(socket, ownsSocket: true);
    }

    /// <summary>Creates a TCP socket that reaches what the machine reaches, such as Services.</summary>
    public Task<Socket> CreateSocketAsync(CancellationToken cancellation)
    {
        TaskCompletionSource<Socket> created = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _wanted.Add(created, cancellation);
        return created.Task;
    }

    public void Dispose() => _wanted.CompleteAdding();

    private static SafeFileHandle? TryOpen(string link, string space)
    {
        try
        {
            return new FileInfo(link).LinkTarget == space ? File.OpenHandle(link, share: FileShare.ReadWrite) : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // The process has ended.
        }
    }

    [DllImport("libc", EntryPoint = "setns")]
    private static extern int Enter(int space, int kind);

    private void CreateSockets(SafeFileHandle space)
    {
        // The thread leaves after each socket, because a new pool thread would inherit its namespace.
        using SafeFileHandle machine = space, home = File.OpenHandle("/proc/self/ns/net", share: FileShare.ReadWrite);
        foreach (TaskCompletionSource<Socket> wanted in _wanted.GetConsumingEnumerable())
        {
            bool hasEntered = Enter((int)machine.DangerousGetHandle(), 0) == 0;
            Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            if (Enter((int)home.DangerousGetHandle(), 0) == 0 && hasEntered)
            {
                wanted.SetResult(socket);
            }
            else
            {
                socket.Dispose();
                wanted.SetException(new InvalidOperationException("setns has failed"));
            }
        }
    }
}
