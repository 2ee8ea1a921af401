using System.Collections.Concurrent;
using System.Net.Sockets;
using System.Text;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>A site's visitors: a new connection for each request, without any retry, and ten WebSockets to the path /echo.</summary>
internal sealed class Visitors : IAsyncDisposable
{
    public const int EchoPort = 8081;

    /// <summary>A command for busybox that accepts each upgrade, and then echoes.</summary>
    public const string EchoServer = """
        cat >/tmp/echo <<'END'
        #!/bin/sh
        while read -r line && [ ${#line} -gt 1 ]; do :; done
        printf 'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n'
        exec cat
        END
        chmod +x /tmp/echo; exec nc -l -l -p 8081 -e /tmp/echo
        """;

    private const int Streams = 10;
    private readonly CancellationTokenSource _leaving = new();
    private readonly ConcurrentQueue<string> _failures = [];
    private readonly List<StreamReader> _streams = [];
    private readonly Uri _page;
    private Task _arriving = Task.CompletedTask;
    private int _answers;

    private Visitors(MachineNetwork network, Uri page) => (Network, _page) = (network, page);

    public MachineNetwork Network { get; }

    /// <summary>Starts once the path /echo is served.</summary>
    public static async Task<Visitors> StartAsync(Shell machine, Uri page, int perSecond)
    {
        Visitors visitors = new(await MachineNetwork.EnterAsync(machine), page);
        while (visitors._streams.Count < Streams)
        {
            await Wait.ForAsync(visitors.OpenStreamAsync, static status => status?.Contains(" 101 ", StringComparison.Ordinal) == true);
        }

        // Each visitor waits for its answer, so a busy machine gets fewer requests instead of a growing backlog.
        int count = Math.Max(1, perSecond / 10);
        visitors._arriving =
            Task.WhenAll(Enumerable.Range(0, count).Select(_ => visitors.VisitAsync(TimeSpan.FromSeconds(count) / perSecond)));
        return visitors;
    }

    /// <summary>Waits for more requests, and asserts that none has ever failed, and that every stream still echoes.</summary>
    public async Task AssertServedAsync(int requests)
    {
        int wanted = _answers + requests;
        await Wait.UntilAsync(() => _answers >= wanted || !_failures.IsEmpty, () => $"{_answers} answers", within: 3 * Wait.Deadline);
        Assert.True(_failures.IsEmpty, $"{_failures.Count} requests failed, the first at {_failures.FirstOrDefault()}");
        foreach (StreamReader stream in _streams)
        {
            await stream.BaseStream.WriteAsync(Encoding.ASCII.GetBytes($"{wanted}\n"), _leaving.Token);
            Assert.Equal($"{wanted}", await stream.ReadLineAsync(_leaving.Token).AsTask().WaitAsync(Wait.Deadline));
        }
    }

    public void CloseStreams()
    {
        _streams.ForEach(static stream => stream.Dispose());
        _streams.Clear();
    }

    public async ValueTask DisposeAsync()
    {
        await _leaving.CancelAsync();
        await _arriving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        CloseStreams();
        Network.Dispose();
    }

    private async Task<StreamReader> SendAsync(string path, string headers)
    {
        NetworkStream connection = await Network.ConnectAsync(_page.Port, client: 1, _leaving.Token);
        await connection.WriteAsync(Encoding.ASCII.GetBytes($"GET {path} HTTP/1.1\r\nHost: {_page.Host}\r\n{headers}\r\n\r\n"),
            _leaving.Token);
        return new StreamReader(connection);
    }

    /// <returns>The status line.</returns>
    private async Task<string?> OpenStreamAsync()
    {
        StreamReader stream = await SendAsync("/echo",
            "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==");
        string? status = await stream.ReadLineAsync(_leaving.Token);
        if (status != "HTTP/1.1 101 Switching Protocols")
        {
            stream.Dispose();
            return status;
        }

        for (string? line = status; !string.IsNullOrEmpty(line);)
        {
            line = await stream.ReadLineAsync(_leaving.Token);
        }

        _streams.Add(stream);
        return status;
    }

    private async Task VisitAsync(TimeSpan every)
    {
        using PeriodicTimer timer = new(every);
        while (await timer.WaitForNextTickAsync(_leaving.Token))
        {
            string answer;
            try
            {
                using StreamReader response = await SendAsync(_page.AbsolutePath, "Connection: close");
                answer = await response.ReadToEndAsync(_leaving.Token).WaitAsync(Wait.Deadline);
            }
            catch (Exception e) when (e is IOException or SocketException or TimeoutException)
            {
                answer = e.Message;
            }

            if (!answer.StartsWith("HTTP/1.1 200 OK", StringComparison.Ordinal))
            {
                _failures.Enqueue($"{DateTime.UtcNow:HH:mm:ss} {answer}");
            }

            Interlocked.Increment(ref _answers);
        }
    }
}
