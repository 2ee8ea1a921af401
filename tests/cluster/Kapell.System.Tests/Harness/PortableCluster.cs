using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary><c>kapell up</c> as a process, with the code paths for macOS and Windows: a simulated node, and no need for root.</summary>
internal sealed class PortableCluster : IAsyncDisposable
{
    private static readonly Dictionary<string, string?> Variables = new()
    {
        ["KAPELL_PORTABLE"] = "1",
        ["SUDO_USER"] = null,
    };

    private TestProcess? _process;
    private int _starts;

    public PortableCluster(params string[] flags)
    {
        Assert.SkipWhen(Programs.OnPath("kubectl") is null, "needs kubectl");
        Folder = new TestFolder();
        UpArguments =
        [
            "up", "--offline", "--data-dir", DataFolder, "--node-name=here", $"--etcd-port={Ports.Next()}",
            $"--etcd-peer-port={Ports.Next()}", $"--secure-port={Ports.Next()}", $"--kubelet-port={Ports.Next()}", .. flags,
        ];
    }

    public TestFolder Folder { get; }

    public string DataFolder => Folder.PathOf("data");

    public string[] UpArguments { get; }

    public TestProcess Process => _process ?? throw new InvalidOperationException("The cluster has not been started.");

    /// <summary>Starts any command with the portable code paths.</summary>
    public static TestProcess Launch(string program, params string[] arguments) => TestProcess.Start(program, arguments, Variables);

    /// <summary>Starts the cluster and waits until it is ready. A process that still runs is killed first.</summary>
    public async Task StartAsync(string program)
    {
        await KillAsync();
        _starts++;
        _process = Launch(program, UpArguments);
        await Process.UntilAsync(() => Task.FromResult(Process.Output.Contains("\nready in", StringComparison.Ordinal)));
    }

    /// <summary>Returns the output of a kubectl command that must succeed.</summary>
    public Task<string> KubectlAsync(params string[] arguments) => TestProcess.RunAsync("kubectl", WithCluster(arguments));

    /// <summary>Repeats a kubectl command until it succeeds.</summary>
    public Task UntilKubectlAsync(params string[] arguments) => TestProcess.UntilSuccessAsync("kubectl", WithCluster(arguments));

    public Task RollsOutAsync(string workload) => UntilKubectlAsync("rollout", "status", workload, "--timeout=10s");

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        Folder.Dispose();
    }

    private ValueTask KillAsync() => _process?.DisposeAsync() ?? ValueTask.CompletedTask;

    // Each start has a discovery cache of its own, because releases serve different resources.
    private string[] WithCluster(string[] arguments) =>
        [$"--kubeconfig={DataFolder}/kubeconfig", $"--cache-dir={Folder.Path}/cache{_starts}", .. arguments];
}
