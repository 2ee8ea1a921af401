using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Api;

/// <summary>A store and an API server as processes on loopback, with the same flags for Kapell and upstream, and their client.</summary>
/// <param name="programOf">Returns the command for a program's name, such as <c>kube-apiserver</c>.</param>
internal sealed class ApiSubject(Func<string, string> programOf, Topology topology, CancellationToken cancellation) : IAsyncDisposable
{
    public const string Json = "application/json";
    private static readonly TimeSpan StartMax = TimeSpan.FromMinutes(2);
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-api-").FullName;
    private readonly List<int> _ports = SuiteCluster.FreePorts(6); // two API servers, then two ports for each store
    private readonly List<Child> _processes = [];
    private readonly HttpClient _http = NewClient(), _nodeHttp = NewClient(); // a node shares no connection with other clients
    private readonly ConcurrentStack<HttpClient> _unused = []; // one for each concurrent call
    private readonly List<string> _servers = [];
    private uint _requests;

    /// <summary>True if concurrent calls share one connection, on which the server reads and answers several at once.</summary>
    public bool SharesConnection { get; init; }

    public string Folder => _folder;

    public string StoreUrl => $"http://127.0.0.1:{_ports[2]}";

    /// <summary>The usage of each process: the stores, then the API servers.</summary>
    public ServerUsage[] Usages => [.. _processes.Select(static p => ServerProcess.Sample(p.Id)!.Value)];

    /// <summary>The CPU time and memory of the store and the API server.</summary>
    public ServerUsage Usage => ServerProcess.Sample([.. _processes.Select(static p => p.Id)])!.Value;

    public long ProportionalBytes => _processes.Sum(static p => ServerProcess.ProportionalBytes(p.Id));

    public long AnonymousBytes => _processes.Sum(static p => ServerProcess.AnonymousBytes(p.Id));

    /// <summary>Kills the running processes, starts them on the same data, and waits until the API server is ready.</summary>
    public async Task StartAsync()
    {
        await StopAsync();
        WriteSettings();
        List<string> stores = ["--etcd-servers", await StartStoreAsync(_ports[2], _ports[3])];
        if (topology == Topology.SecondStore)
        {
            stores.Add("--etcd-servers-overrides=coordination.k8s.io/leases#" + await StartStoreAsync(_ports[4], _ports[5]));
        }

        int servers = topology switch { Topology.StoreAlone => 0, Topology.SecondServer => 2, _ => 1 };
        foreach (int port in _ports.Take(servers))
        {
            await StartServerAsync(port, stores);
        }
    }

    /// <summary>Gives the user "bench" its rights, and waits until each API server knows them.</summary>
    public async Task GrantAsync()
    {
        await CallAsync("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", ApiObjects.Binding, user: "admin");
        await Task.WhenAll(_servers.Select(server => WaitForAsync(server + "/api/v1/namespaces/kube-node-lease", user: "bench")));
    }

    /// <summary>Starts a scheduler or a controller manager, and waits until its path answers.</summary>
    public async Task<Child> StartClientAsync(string command, string readyPath)
    {
        int port = SuiteCluster.FreePorts(1)[0];
        Child child = StartClient(command, "--leader-elect=false", "--bind-address=127.0.0.1", $"--secure-port={port}");
        try
        {
            await WaitForAsync($"https://127.0.0.1:{port}{readyPath}", child, user: null);
            return child;
        }
        catch
        {
            await child.DisposeAsync();
            throw;
        }
    }

    /// <summary>Starts a component with the administrator's kubeconfig.</summary>
    public Child StartClient(string command, params string[] flags) =>
        Child.Start(command, ["--kubeconfig", In("kubeconfig"), .. flags], In($"{Guid.NewGuid()}.log"));

    /// <param name="type">The type of the body; without a body, the accepted types.</param>
    /// <param name="user">By default a user whose rights come from RBAC, and whom priority and fairness does not exempt.</param>
    /// <exception cref="IOException">The server refused.</exception>
    public async Task<HttpResponseMessage> OpenAsync(
        string method, string path, string? body, string type, string? user = "bench", HttpClient? http = null)
    {
        string server = path[0] == '/' ? _servers[(int)(Interlocked.Increment(ref _requests) % _servers.Count)] : "";
        using HttpRequestMessage request = new(HttpMethod.Parse(method), server + path);
        request.Version = HttpVersion.Version20;
        request.Headers.Authorization = user is null ? null : new AuthenticationHeaderValue("Bearer", user);
        request.Headers.TryAddWithoutValidation("Accept", body is null ? type : Json);
        request.Headers.TryAddWithoutValidation("User-Agent", "bench");
        request.Content = body is null ? null : new StringContent(body, Encoding.UTF8, new MediaTypeHeaderValue(type));
        http ??= user == "node" ? _nodeHttp : _http;
        HttpResponseMessage answer = await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellation);
        if (answer.IsSuccessStatusCode)
        {
            return answer;
        }

        using (answer)
        {
            throw new IOException($"{method} {path}: {(int)answer.StatusCode} {await answer.Content.ReadAsStringAsync(cancellation)}");
        }
    }

    /// <summary>Reads the whole answer of <see cref="OpenAsync"/>, and returns its first kilobyte.</summary>
    public async Task<string> CallAsync(string method, string path, string? body = null, string type = Json, string? user = "bench")
    {
        HttpClient? own = null;
        if (user == "bench" && !SharesConnection && !_unused.TryPop(out own))
        {
            own = NewClient();
        }

        try
        {
            using HttpResponseMessage answer = await OpenAsync(method, path, body, type, user, own);
            await using Stream stream = await answer.Content.ReadAsStreamAsync(cancellation);
            byte[] head = new byte[1024];
            int length = await stream.ReadAtLeastAsync(head, head.Length, throwOnEndOfStream: false, cancellation);
            await stream.CopyToAsync(Stream.Null, cancellation);
            return Encoding.UTF8.GetString(head, 0, length);
        }
        finally
        {
            if (own is not null)
            {
                _unused.Push(own);
            }
        }
    }

    public async Task WaitForAsync(string path, Child? server = null, string? user = "admin")
    {
        for (long began = Stopwatch.GetTimestamp(); ; await Task.Delay(20, cancellation))
        {
            server?.ThrowIfEnded();
            try
            {
                await CallAsync("GET", path, user: user);
                return;
            }
            catch (Exception e) when (e is HttpRequestException or IOException && Stopwatch.GetElapsedTime(began) < StartMax)
            {
                continue;
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (HttpClient http in (HttpClient[])[_http, _nodeHttp, .. _unused])
        {
            http.Dispose();
        }

        await StopAsync();
        Directory.Delete(_folder, recursive: true);
    }

    public async Task StopAsync()
    {
        foreach (Child process in _processes)
        {
            await process.DisposeAsync();
        }

        _processes.Clear();
        _servers.Clear();
    }

#pragma warning disable CA5359 // The servers are this program's children, with self-signed certificates.
    private static HttpClient NewClient() => new(new SocketsHttpHandler
    {
        UseProxy = false,
        EnableMultipleHttp2Connections = true,
        InitialHttp2StreamWindowSize = 4 << 20,
        SslOptions = { RemoteCertificateValidationCallback = static (_, _, _, _) => true },
    });
#pragma warning restore CA5359

    private async Task<string> StartStoreAsync(int port, int peerPort)
    {
        (string store, string peer) = ($"http://127.0.0.1:{port}", $"http://127.0.0.1:{peerPort}");
        _processes.Add(Child.Start(programOf("etcd"),
        [
            "--data-dir", In($"store-{port}"), "--listen-client-urls", store, "--advertise-client-urls", store, "--listen-peer-urls", peer,
            "--initial-advertise-peer-urls", peer, "--initial-cluster", "default=" + peer, "--quota-backend-bytes", "8000000000",
        ], In($"{port}.log")));
        await WaitForAsync(store + "/health", _processes[^1]);
        return store;
    }

    private async Task StartServerAsync(int port, List<string> stores)
    {
        _processes.Add(Child.Start(programOf("kube-apiserver"),
        [
            .. stores, "--bind-address", "127.0.0.1", "--secure-port", $"{port}", "--cert-dir", In("certificates"),
            "--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none", "--service-cluster-ip-range", "10.96.0.0/16",
            "--token-auth-file", In("tokens.csv"), "--authorization-mode", "Node,RBAC", "--service-account-issuer", "https://bench",
            "--service-account-key-file", In("tokens.key"), "--service-account-signing-key-file", In("tokens.key"),
        ], In($"{port}.log")));
        _servers.Add($"https://127.0.0.1:{port}");
        await WaitForAsync(_servers[^1] + "/readyz", _processes[^1]);
        await WaitForAsync(_servers[^1] + "/api/v1/pods?resourceVersion=0&labelSelector=none", _processes[^1]); // needs the watch cache
    }

    private string In(string name) => Path.Combine(_folder, name);

    private void WriteSettings()
    {
        if (!File.Exists(In("tokens.key")))
        {
            using RSA key = RSA.Create(2048);
            File.WriteAllText(In("tokens.key"), key.ExportRSAPrivateKeyPem());
            File.WriteAllText(In("tokens.csv"), "admin,admin,admin,system:masters\nbench,bench,bench\nnode,system:node:a,a,system:nodes\n");
            File.WriteAllText(In("kubeconfig"), $$"""
                {"apiVersion":"v1","kind":"Config","current-context":"a","contexts":[{"name":"a","context":{"cluster":"a","user":"a"} }],
                 "clusters":[{"name":"a","cluster":{"server":"https://127.0.0.1:{{_ports[0]}}","insecure-skip-tls-verify":true} }],
                 "users":[{"name":"a","user":{"token":"admin"} }]}
                """);
        }
    }
}
