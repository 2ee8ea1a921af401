using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Hosting;

/// <summary>A lab that hosts clusters. A failure's message has the Clusters' status and their pods' logs.</summary>
/// <param name="nodes">The machines beside <c>server</c>.</param>
internal sealed class HostingLab(bool withPostgres = false, int nodes = 0) : SharedLab.ICluster
{
    public const string Flags = $"--hosting --hosting-image {NodeImage.Name}";

    private const string Report = """
        k='kubectl --request-timeout=5s'
        $k get clusters -ojsonpath='{range .items[*].status.conditions[*]}{.type}={.status}: {.message}{"\n"}{end}' || exit
        $k get events --field-selector involvedObject.kind=Cluster | tail -n 15
        for pod in $($k get pods -l 'kapell.io/cluster,!kapell.io/node-pod' -oname); do
          echo "== $pod"
          $k logs $pod --tail=8
          $k logs $pod --tail=8 --previous 2>/dev/null
          timeout 10 kubectl exec $pod -- tail -n 12 /data/cluster/log/etcd.log /data/cluster/log/applications.log
        done
        """;

    private readonly HashSet<Func<HostingLab, Task>> _stepsTaken = [];

    public MachineLab Machines { get; } = new();

    public Shell Server => Machines.On("server");

    private IEnumerable<string> Names => Enumerable.Range(1, nodes).Select(static number => $"node{number}").Append("server");

    /// <summary>Runs a test on a lab of its own.</summary>
    public static async Task RunAsync(Func<HostingLab, Task> test, int nodes = 0)
    {
        await using SharedLab lab = new();
        await lab.RunAsync(() => new HostingLab(nodes: nodes), test);
    }

    /// <summary>Pulls the node image, which on a busy machine can outlast the two minutes for which <c>kapell cluster</c> waits.</summary>
    /// <param name="machine">The machine that pulls. The default is the server.</param>
    public static async Task PullImageAsync(MachineLab lab, string server, string? machine = null)
    {
        machine ??= server;
        Shell shell = lab.On(server);
        await shell.UntilAsync("kubectl get serviceaccount default");
        await shell.RunAsync($"kubectl run pull-{machine} --image {NodeImage.Name} --restart Never --overrides \"$1\" -- version",
            $$$"""{"spec": {"nodeName": "{{{machine}}}"}}""");
        await shell.RunAsync($"kubectl wait pod/pull-{machine} --for=jsonpath={{.status.phase}}=Succeeded --timeout=5m");
    }

    /// <param name="servers">The machines to ask, of which the test may have killed some.</param>
    public static async Task ExplainFailureAsync(MachineLab lab, string[] servers, Func<Task> test)
    {
        try
        {
            await test();
        }
        catch (Exception e) when (e is not Xunit.Sdk.SkipException)
        {
            throw new InvalidOperationException($"{e.Message}\n{await DescribeAsync(lab, servers)}", e);
        }
    }

    public async Task StartAsync()
    {
        string images = await (withPostgres ? NodeImage.FolderWithPostgresAsync() : NodeImage.FolderAsync());
        await Machines.WithWeightAsync(processes: 1 + nodes, Machines.StartAsync(images, Flags, nodes));
        await Task.WhenAll(Names.Select(machine => PullImageAsync(Machines, "server", machine)));
    }

    public HostedCluster Cluster(string name, string space = "default") => new(Machines, "server", name, space);

    /// <summary>Gives the node image a further tag on all machines, for <c>spec.version</c>.</summary>
    public Task AddVersionAsync(string version) => Task.WhenAll(Names.Select(machine => Machines.On(machine).RunAsync(
        $"ctr -a /run/kapell/*/containerd.sock -n k8s.io images tag --force {NodeImage.Name} {NodeImage.Name.Split(':')[0]}:{version}")));

    /// <summary>Runs a static method unless it has run on this lab. A test that builds on another one can so run alone.</summary>
    public Task OnceAsync(Func<HostingLab, Task> step) => _stepsTaken.Add(step) ? step(this) : Task.CompletedTask;

    public Task<string> DescribeAsync() => DescribeAsync(Machines, ["server"]);

    public ValueTask DisposeAsync() => Machines.DisposeAsync();

    private static async Task<string> DescribeAsync(MachineLab lab, string[] servers)
    {
        TestProcess.Outcome[] reports = await Task.WhenAll(servers.Select(server => lab.On(server).TryAsync(Report)));
        TestProcess.Outcome fullest = reports.MaxBy(static report => report.Output.Length)!;
        return fullest.Output + fullest.Errors;
    }
}
