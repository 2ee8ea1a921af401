using System.Globalization;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>A single-member store as a child process, on free loopback ports and with its own data directory.</summary>
internal sealed class StoreProcess : IDisposable
{
    private const int Attempts = 4;
    private readonly HttpClient _http;
    private readonly bool _ownsDirectory;
    private ProgramRun _run;

    private StoreProcess(StoreKind kind, string directory, bool ownsDirectory, ProgramRun run, int port)
    {
        (Kind, DataDirectory, _ownsDirectory, _run, Port) = (kind, directory, ownsDirectory, run, port);
        _http = new HttpClient { BaseAddress = new Uri(Url), Timeout = TimeSpan.FromSeconds(20) };
    }

    public StoreKind Kind { get; }

    public string DataDirectory { get; }

    public int Port { get; }

    public string Url => $"http://127.0.0.1:{Port}";

    public HttpClient Http => _http;

    public string Said => _run.Said;

    public Task UntilSaidAsync(string text) => _run.UntilSaidAsync(text);

    public Task<int> ExitAsync(CancellationToken cancellation) => _run.ExitAsync(cancellation);

    public static string NewDirectory() => Directory.CreateTempSubdirectory("kapell-conformance-").FullName;

    /// <summary>Starts a store and waits until it is healthy. Skips the test if the program is not installed.</summary>
    public static async Task<StoreProcess> StartAsync(StoreKind kind, CancellationToken cancellation, string? directory = null,
        params string[] more)
    {
        if (kind == StoreKind.Upstream && Programs.Etcd is null)
        {
            Assert.Skip("etcd is not installed: apt-get install etcd-server");
        }

        string data = directory ?? NewDirectory();
        for (int attempt = 1; ; attempt++)
        {
            // Retry if another process takes the port before the store binds it.
            (ProgramRun run, int port) = Launch(kind, data, more);
            StoreProcess store = new(kind, data, directory is null, run, port);
            if (await store.IsHealthyAsync(cancellation))
            {
                return store;
            }

            bool again = run.Said.Contains("address already in use", StringComparison.Ordinal) && attempt < Attempts;
            run.Dispose();
            store._http.Dispose();
            Assert.True(again, $"{kind} did not start: {run.Said}");
        }
    }

    /// <summary>Kills the process with SIGKILL.</summary>
    public void Kill() => _run.Dispose();

    /// <summary>Sends SIGTERM.</summary>
    public void Terminate() => _run.Terminate();

    public void Dispose()
    {
        _run.Dispose();
        _http.Dispose();
        if (_ownsDirectory && Directory.Exists(DataDirectory))
        {
            Directory.Delete(DataDirectory, recursive: true);
        }
    }

    private static (ProgramRun Run, int Port) Launch(StoreKind kind, string data, string[] more)
    {
        int port = Ports.Next();
        string client = string.Create(CultureInfo.InvariantCulture, $"http://127.0.0.1:{port}");

        // Kapell and etcd advertise the same peer URL, so that they derive the same IDs; each really listens on a free port.
        const string peer = "http://127.0.0.1:2380";
        List<string> args =
        [
            "--data-dir", data, "--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls",
            string.Create(CultureInfo.InvariantCulture, $"http://127.0.0.1:{Ports.Next()}"),
            "--initial-advertise-peer-urls", peer, "--initial-cluster", "default=" + peer, "--max-txn-ops", "16",
            .. more,
        ];
        if (kind == StoreKind.Kapell)
        {
            args.Insert(0, "etcd");
        }
        else
        {
            args.AddRange(["--logger", "zap", "--log-level", "error"]);
        }

        return (ProgramRun.Start(kind == StoreKind.Kapell ? Programs.Kapell : Programs.Etcd!, args), port);
    }

    private Task<bool> IsHealthyAsync(CancellationToken cancellation) =>
        _run.BecomesHealthyAsync(() => _http.GetStringAsync("/health", cancellation));
}
