using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>Runs tests on a lab that hosts clusters. A failure's message has the Clusters' status and their pods' logs.</summary>
internal static class HostingLab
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
          timeout 10 kubectl exec $pod -- tail -n 12 /data/cluster/log/etcd.log
        done
        """;

    /// <summary>Runs a test on a lab with the one machine <c>server</c>.</summary>
    public static async Task RunAsync(Func<MachineLab, Task> test, bool withPostgres = false)
    {
        await using MachineLab lab = new();
        await lab.StartAsync(await (withPostgres ? NodeImage.FolderWithPostgresAsync() : NodeImage.FolderAsync()), Flags);
        await PullImageAsync(lab, "server");
        await ExplainFailureAsync(lab, ["server"], () => test(lab));
    }

    /// <summary>Pulls the node image, which on a busy machine can outlast the two minutes for which <c>kapell cluster</c> waits.</summary>
    public static async Task PullImageAsync(MachineLab lab, string machine)
    {
        Shell shell = lab.On(machine);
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
            TestProcess.Outcome[] reports = await Task.WhenAll(servers.Select(server => lab.On(server).TryAsync(Report)));
            TestProcess.Outcome fullest = reports.MaxBy(static report => report.Output.Length)!;
            throw new InvalidOperationException($"{e.Message}\n{fullest.Output}{fullest.Errors}", e);
        }
    }
}
