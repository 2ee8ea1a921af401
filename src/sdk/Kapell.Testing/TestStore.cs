using System.Runtime.CompilerServices;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.Testing;

/// <summary>
/// A single-member etcd in this process, on a free loopback port and without TLS. Any etcd client can use it. Several can run at once.
/// <see cref="DisposeAsync"/> removes all its files.
/// </summary>
/// <example>
/// <code>
/// await using TestStore store = await TestStore.StartAsync();
/// await store.Client.PutAsync("greeting", "hello");
/// </code>
/// </example>
public sealed class TestStore : IAsyncDisposable, IDisposable
{
    private const int StartsMax = 5;
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(10);
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-store-");
    private readonly Ports _ports = new(2);
    private readonly TestStoreOptions _options;
    private readonly ClusterLayout _layout;
    private readonly KeptLogs _logs;
    private Component? _member;
    private int _disposed;

    private TestStore(TestStoreOptions options)
    {
        _options = options;
        _layout = new ClusterLayout(_folder.FullName);
        Directory.CreateDirectory(_layout.Logs);
        _logs = new KeptLogs(_layout.Logs, options.LogFolder, _folder.Name);
        Client = new EtcdClient(EtcdClientOptions.Parse(ConnectionString), TimeProvider.System);
    }

    /// <summary>The client URL, such as <c>http://127.0.0.1:40123</c>, for other etcd clients and <c>etcdctl --endpoints</c>.</summary>
    public string Endpoint => $"http://127.0.0.1:{_ports.Numbers[0]}";

    /// <summary>The connection string for <see cref="EtcdClientOptions.Parse"/> and an application's configuration.</summary>
    public string ConnectionString => "Endpoints=" + Endpoint;

    /// <summary>A client of this store, which is disposed with it.</summary>
    public EtcdClient Client { get; }

    /// <inheritdoc cref="StartAsync(TestStoreOptions, CancellationToken)"/>
    [OverloadResolutionPriority(-1)]
    public static Task<TestStore> StartAsync(CancellationToken cancellation) => StartAsync(null, cancellation);

    /// <summary>Starts an empty store, and returns when it serves.</summary>
    /// <exception cref="TestClusterException">The store did not start.</exception>
    public static async Task<TestStore> StartAsync(TestStoreOptions? options = null, CancellationToken cancellation = default)
    {
        for (int start = 1; ; start++)
        {
            TestStore store = new(options ?? new TestStoreOptions());
            try
            {
                await store.RestartAsync(cancellation).ConfigureAwait(false);
                return store;
            }
            catch (Exception e)
            {
                await store.DisposeAsync().ConfigureAwait(false);
                if (e is not TestClusterException || start == StartsMax || store._ports.AreFree())
                {
                    throw;
                }
            }
        }
    }

    /// <summary>Stops the member and keeps its data, to simulate an outage.</summary>
    public async Task StopAsync()
    {
        using Component? member = Interlocked.Exchange(ref _member, null);
        await Task.Run(() => member?.StopAsync() ?? Task.CompletedTask).ConfigureAwait(false);
    }

    /// <summary>Stops the member if it runs, starts it with the same data and port, and returns when it serves.</summary>
    /// <exception cref="TestClusterException">The store did not start.</exception>
    public async Task RestartAsync(CancellationToken cancellation = default)
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        await StopAsync().ConfigureAwait(false);
        Component member = new("etcd", Components.Etcd, Flags, _layout, LogLevel.Information, TimeProvider.System, false, _options.Logs);
        _member = member;
        member.Start((ulong)Random.Shared.NextInt64());
        long began = TimeProvider.System.GetTimestamp();
        using HttpClient probe = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = TimeSpan.FromSeconds(5) };
        while (!await IsHealthyAsync(probe, cancellation).ConfigureAwait(false))
        {
            if (member.Completion.IsCompleted || TimeProvider.System.GetElapsedTime(began) > _options.StartTimeout)
            {
                string reason = member.Completion.IsCompleted ? member.Failure().Why : $"not healthy after {_options.StartTimeout}";
                throw new TestClusterException($"the test's store did not start: {reason}{_logs.AfterFailure()}", null);
            }

            await Task.Delay(LookEvery, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Copies the store's log to a permanent folder, now and again on disposal, and returns that folder.</summary>
    public string KeepLogs() => _logs.Keep();

    /// <summary>Stops the store and removes its data.</summary>
    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    /// <inheritdoc cref="Dispose"/>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _disposed, 1) != 0)
        {
            return;
        }

        await Client.DisposeAsync().ConfigureAwait(false);
        await StopAsync().ConfigureAwait(false);
        _ports.Dispose();
        _logs.Complete();
        await TemporaryFolder.DeleteAsync(_folder).ConfigureAwait(false);
    }

    // /health needs no login, so it also answers after a test has switched authentication on.
    private async Task<bool> IsHealthyAsync(HttpClient probe, CancellationToken cancellation)
    {
        try
        {
            using HttpResponseMessage answer = await probe.GetAsync(new Uri(Endpoint + "/health"), cancellation).ConfigureAwait(false);
            return answer.IsSuccessStatusCode;
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            return false;
        }
    }

    private string[] Flags()
    {
        string peer = $"http://127.0.0.1:{_ports.Numbers[1]}";
        return
        [
            "--name=test", $"--data-dir={_layout.Etcd}", $"--listen-client-urls={Endpoint}", $"--advertise-client-urls={Endpoint}",
            $"--listen-peer-urls={peer}", $"--initial-advertise-peer-urls={peer}", $"--initial-cluster=test={peer}",
            "--unsafe-no-fsync", "--heartbeat-interval=20", "--election-timeout=200",
        ];
    }
}
