using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Kapell.Kube.Tests.Network;

/// <summary>A backend that answers each request with the given bytes. <c>|</c> stands for CRLF, and a final <c>$</c> closes.</summary>
internal sealed class ScriptedBackend : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly ConcurrentQueue<TcpClient> _connections = [];
    private readonly Func<int, string> _answer;

    /// <param name="answer">Gets the number of earlier requests on the connection.</param>
    public ScriptedBackend(Func<int, string> answer)
    {
        _answer = answer;
        _listener.Start();
        _ = AcceptAsync();
    }

    public int Port => ((IPEndPoint)_listener.LocalEndpoint).Port;

    public int Connections => _connections.Count;

    /// <summary>The lines of each request.</summary>
    public ConcurrentQueue<List<string>> Requests { get; } = [];

    public void Dispose()
    {
        _listener.Dispose();
        Array.ForEach([.. _connections], static c => c.Dispose());
    }

    private async Task AcceptAsync()
    {
        while (true)
        {
            TcpClient client = await _listener.AcceptTcpClientAsync();
            _connections.Enqueue(client);
            _ = ServeAsync(client.GetStream());
        }
    }

    private async Task ServeAsync(NetworkStream stream)
    {
        using StreamReader reader = new(stream, Encoding.Latin1);
        (List<string> lines, string answer, int count) = ([], "", 0);
        while (!answer.EndsWith('$') && await reader.ReadLineAsync() is { } line)
        {
            lines.Add(line);
            if (line.Length == 0)
            {
                Requests.Enqueue(lines);
                (lines, answer) = ([], _answer(count++));
                await stream.WriteAsync(Encoding.Latin1.GetBytes(answer.TrimEnd('$').Replace("|", "\r\n", StringComparison.Ordinal)));
            }
        }
    }
}
