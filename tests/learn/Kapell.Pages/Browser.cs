using System.Diagnostics;
using System.Net.WebSockets;
using System.Text.Json.Nodes;

namespace Kapell.Pages;

/// <summary>A headless Chromium without access to other hosts, driven through the DevTools protocol.</summary>
internal sealed class Browser : IAsyncDisposable
{
    private static readonly string[] Programs = ["chromium", "chromium-browser", "google-chrome"];
    private static readonly TimeSpan StartPatience = TimeSpan.FromMinutes(3);
    private readonly DirectoryInfo _profile = Directory.CreateTempSubdirectory("kapell-pages");
    private readonly Process _process;
    private readonly ClientWebSocket _socket = new();
    private int _lastId;

    private Browser(string program)
    {
        string[] arguments =
        [
            "--headless=new", "--no-sandbox", "--remote-debugging-port=0", $"--user-data-dir={_profile.FullName}", "--hide-scrollbars",
            "--disable-gpu", "--disable-background-networking", "--disable-component-update", "--no-first-run", "--disable-sync",
            "--disable-dev-shm-usage", "--disable-default-apps", "--proxy-server=127.0.0.1:9", "--proxy-bypass-list=127.0.0.1",
            "about:blank",
        ];
        _process = Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardError = true, RedirectStandardOutput = true })!;
        _process.BeginErrorReadLine();
        _process.BeginOutputReadLine();
    }

    /// <summary>The requests that Chromium has aborted because an address of this machine changed, as when a pod starts.</summary>
    public int AbortedRequests { get; private set; }

    public static async Task<Browser> StartAsync()
    {
        string program = Programs.FirstOrDefault(static p => (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':')
            .Any(d => File.Exists(Path.Combine(d, p))))
            ?? throw new FileNotFoundException("there is no Chromium; next: apt-get install chromium");
        Browser browser = new(program);
        string portFile = Path.Combine(browser._profile.FullName, "DevToolsActivePort");
        for (long began = Stopwatch.GetTimestamp(); !File.Exists(portFile) || File.ReadAllLines(portFile).Length < 2;)
        {
            if (browser._process.HasExited || Stopwatch.GetElapsedTime(began) > StartPatience)
            {
                await browser.DisposeAsync();
                throw new InvalidOperationException("Chromium did not start");
            }

            await Task.Delay(50);
        }

        string port = File.ReadAllLines(portFile)[0];
        using HttpClient http = new();
        // The port opens before the first tab does, so the test makes a tab of its own.
        using HttpResponseMessage tab = await http.PutAsync(new Uri($"http://127.0.0.1:{port}/json/new?about:blank"), null);
        string address = JsonNode.Parse(await tab.Content.ReadAsStringAsync())!["webSocketDebuggerUrl"]!.ToString();
        await browser._socket.ConnectAsync(new Uri(address), CancellationToken.None);
        await browser.DoAsync("Page.enable", []);
        await browser.DoAsync("Runtime.enable", []);
        await browser.DoAsync("Log.enable", []);
        return browser;
    }

    /// <summary>Sends one DevTools command and returns its result. Events in the meantime only count aborted requests.</summary>
    public async Task<JsonObject> DoAsync(string method, JsonObject parameters)
    {
        int id = ++_lastId;
        byte[] message = System.Text.Encoding.UTF8.GetBytes(
            new JsonObject { ["id"] = id, ["method"] = method, ["params"] = parameters }.ToJsonString());
        await _socket.SendAsync(message, WebSocketMessageType.Text, endOfMessage: true, CancellationToken.None);
        while (true)
        {
            using MemoryStream whole = new();
            byte[] part = new byte[1 << 16];
            WebSocketReceiveResult got;
            do
            {
                got = await _socket.ReceiveAsync(part, CancellationToken.None);
                whole.Write(part, 0, got.Count);
            }
            while (!got.EndOfMessage);
            JsonObject answer = JsonNode.Parse(whole.ToArray())!.AsObject();
            if ((int?)answer["id"] == id)
            {
                return answer["error"] is { } error ? throw new InvalidOperationException($"{method}: {error["message"]}")
                    : answer["result"]!.AsObject();
            }

            if (answer["params"]?["entry"]?["text"]?.ToString().Contains("ERR_NETWORK_CHANGED", StringComparison.Ordinal) == true)
            {
                AbortedRequests++;
            }
        }
    }

    /// <summary>Evaluates a JavaScript expression in the page and returns its value as text.</summary>
    public async Task<string> EvaluateAsync(string expression)
    {
        JsonObject answer = await DoAsync("Runtime.evaluate",
            new JsonObject { ["expression"] = expression, ["returnByValue"] = true, ["awaitPromise"] = true });
        return answer["exceptionDetails"] is { } fault
            ? throw new InvalidOperationException(fault["exception"]?["description"]?.ToString() ?? fault["text"]!.ToString())
            : answer["result"]!["value"]?.ToString() ?? "";
    }

    public async ValueTask DisposeAsync()
    {
        _socket.Dispose();
        if (!_process.HasExited)
        {
            _process.Kill(entireProcessTree: true);
        }

        await _process.WaitForExitAsync();
        _process.Dispose();
        try
        {
            _profile.Delete(recursive: true);
        }
        catch (IOException)
        {
            // A child of Chromium may still write there; the folder is temporary.
        }
    }
}
