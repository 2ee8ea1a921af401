using System.Net.Sockets;

namespace Kapell.Storage;

/// <summary>Tells systemd that a service of <c>Type=notify</c> has started (sd_notify). Does nothing without such a service.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class ServiceManager
{
    private const string Variable = "NOTIFY_SOCKET";
    private readonly string _socket;

    private ServiceManager(string socket) => _socket = socket;

    /// <summary>
    /// Takes the service manager's socket out of the environment, so that only the first caller reports for this process: not the
    /// components inside it, and no child process.
    /// </summary>
    public static ServiceManager Take()
    {
        ServiceManager manager = new(Environment.GetEnvironmentVariable(Variable) ?? "");
        Environment.SetEnvironmentVariable(Variable, null);
        return manager;
    }

    /// <summary>Reports that the start is over.</summary>
    /// <param name="status">One line for <c>systemctl status</c>.</param>
    /// <returns>The error message if the socket takes no message; otherwise null.</returns>
    public string? Ready(string status) => Send($"READY=1\nSTATUS={status.ReplaceLineEndings(" ")}");

    /// <returns>The error message if the socket takes no message; otherwise null.</returns>
    internal string? Send(string message)
    {
        if (_socket.Length == 0)
        {
            return null;
        }

        try
        {
            using Socket socket = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
            socket.SendTo(System.Text.Encoding.UTF8.GetBytes(message),
                new UnixDomainSocketEndPoint(_socket[0] == '@' ? '\0' + _socket[1..] : _socket));
            return null;
        }
        catch (Exception e) when (e is SocketException or ArgumentException)
        {
            return $"cannot notify the service manager at {_socket}: {e.Message}";
        }
    }
}
