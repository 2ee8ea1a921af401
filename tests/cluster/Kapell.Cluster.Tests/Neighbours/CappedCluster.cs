using System.Runtime.CompilerServices;
using Kapell.Client;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Neighbours;

/// <summary>
/// The real program with limited heaps: a server with a simulated node, and beside it the DNS server, the load balancer and the proxy. The
/// proxy's nft and conntrack act on an empty network namespace.
/// </summary>
internal sealed class CappedCluster : IAsyncDisposable
{
    private const int ServerMebibytes = 384, AddOnMebibytes = 192;

    private readonly TestFolder _folder = new();
    private readonly TestProcess _network = TestProcess.Start("unshare", ["--net", "sh", "-c", "echo ready; exec sleep infinity"]);
    private readonly List<TestProcess> _processes = [];

    private readonly string[] _ports =
        [.. ((string[])["etcd", "etcd-peer", "secure", "kubelet"]).Select(static name => $"--{name}-port={Ports.Next()}")];

    public int DnsPort { get; } = Ports.Next();

    public string KubeconfigFile => _folder.PathOf("data/kubeconfig");

    public RestConfig Config => Kubeconfig.LoadRestConfig(KubeconfigFile) with { Timeout = Wait.Deadline };

    /// <summary>The lines that the running programs and all of the server's components have logged.</summary>
    public IEnumerable<string> Log => Directory.GetFiles(_folder.PathOf("data/log"), "*.log")
        .Concat(_processes.Select(static p => p.LogFile)).SelectMany(File.ReadLines);

    /// <summary>Kills the programs if they run, and starts them with their data.</summary>
    public async Task RestartAsync()
    {
        await KillAsync();
        await _network.UntilAsync(() => Task.FromResult(_network.Output == "ready\n"));
        foreach (string tool in (string[])["nft", "conntrack"])
        {
            File.WriteAllText(_folder.PathOf(tool), $"#!/bin/sh\nexec nsenter --net --target {_network.Id} {Programs.OnPath(tool)} \"$@\"");
            await TestProcess.RunAsync("chmod", "+x", _folder.PathOf(tool));
        }

        // If the wrapper could not run, the proxy would find the next nft in PATH, which acts on the machine.
        await TestProcess.RunAsync(_folder.PathOf("nft"), "list", "tables");
        Start(ServerMebibytes, ["up", "--config=", "--offline", "--install=false", "--node=simulated", "--node-name=node1",
            "--ready-timeout=6m", "--data-dir", _folder.PathOf("data"), .. _ports]);
        await UntilAsync(() => Task.FromResult(_processes[0].Output.Contains("ready in", StringComparison.Ordinal)));
        string access = "--kubeconfig=" + KubeconfigFile;
        Start(AddOnMebibytes, ["dns", access, "--bind-address=127.0.0.1", $"--port={DnsPort}", "--state-file", _folder.PathOf("zone")]);
        Start(AddOnMebibytes, ["loadbalancer", access, "--node-ip=192.0.2.1"]);
        Start(AddOnMebibytes,
            ["proxy", access, "--hostname-override=node1", "--network-policies", "--healthz-bind-address=", "--metrics-bind-address="]);
    }

    /// <summary>Runs nft or conntrack in the proxy's network namespace.</summary>
    public Task<TestProcess.Outcome> RunToolAsync(string tool, string arguments) =>
        TestProcess.CaptureAsync(_folder.PathOf(tool), arguments.Split(' '));

    /// <summary>Waits for a condition, and fails at once if one of the programs ends.</summary>
    public Task UntilAsync(Func<Task<bool>> holds, [CallerArgumentExpression(nameof(holds))] string what = "") => Wait.UntilAsync(() =>
    {
        TestProcess? ended = _processes.Find(static p => p.HasExited);
        Assert.True(ended is null, ended?.Tail);
        return holds();
    }, within: 3 * Wait.Deadline, what: what);

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        await _network.DisposeAsync();
        _folder.Dispose();
    }

    private void Start(int mebibytes, string[] arguments)
    {
        Dictionary<string, string?> environment = new()
        {
            ["DOTNET_GCHeapHardLimit"] = $"0x{mebibytes << 20:x}",
            ["PATH"] = $"{_folder.Path}:{Environment.GetEnvironmentVariable("PATH")}",
            ["HOME"] = _folder.Path,
            ["SUDO_USER"] = null,
        };
        _processes.Add(TestProcess.Start(Programs.Kapell, arguments, environment, name: "capped-" + arguments[0]));
    }

    private async Task KillAsync()
    {
        foreach (TestProcess process in Enumerable.Reverse(_processes))
        {
            await process.DisposeAsync();
        }

        _processes.Clear();
    }
}
