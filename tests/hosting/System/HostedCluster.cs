using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Hosting;

/// <summary>A hosted cluster as its owner sees it, who types on a server of the managing cluster.</summary>
internal sealed class HostedCluster(MachineLab lab, string server, string name, string space = "default")
{
    /// <summary>A shell whose kubectl talks to the hosted cluster.</summary>
    public Shell Inside => lab.WithKubeconfig(server, Kubeconfig);

    private Shell Outside => lab.On(server);

    private string Kubeconfig => $"/tmp/{name}.yaml";

    /// <summary>Runs a command of <c>kapell cluster</c> for this cluster, which must succeed.</summary>
    public Task<string> RunAsync(string verb, string arguments = "") =>
        Outside.RunAsync($"kapell cluster {verb} {name} {arguments} -n {space}");

    public async Task<HostedCluster> CreateAsync(string flags = "")
    {
        await RunAsync("create", flags);
        return await LogInAsync();
    }

    /// <summary>Creates the cluster from the fields of a spec, as YAML.</summary>
    public async Task<HostedCluster> ApplyAsync(string spec)
    {
        await Outside.ApplyAsync(
            $"{{apiVersion: kapell.io/v1alpha1, kind: Cluster, metadata: {{name: {name}, namespace: {space}}}, spec: {{{spec}}}}}");
        await UntilAsync(static row => row.Phase == "Ready");
        return await LogInAsync();
    }

    public async Task<HostedCluster> ForkAsync(string fork, string flags = "")
    {
        await RunAsync("fork", $"{fork} {flags}");
        return await new HostedCluster(lab, server, fork, space).LogInAsync();
    }

    /// <summary>Saves a new kubeconfig for <see cref="Inside"/>.</summary>
    public async Task<HostedCluster> LogInAsync()
    {
        await RunAsync("kubeconfig", $">{Kubeconfig}");
        return this;
    }

    public Task PatchAsync(string spec) =>
        Outside.RunAsync($"kubectl patch cluster {name} -n {space} --type merge -p \"$1\"", $"spec: {{{spec}}}");

    /// <summary>Deletes the cluster with its data, and waits until nothing of it is left.</summary>
    public async Task PurgeAsync()
    {
        await RunAsync("delete", "--purge");
        await Outside.UntilNoneAsync($"pods,pvc,secrets -n {space} -l kapell.io/cluster={name}");
    }

    /// <summary>Waits for a state in <c>kapell cluster list</c>, which costs far less CPU than kubectl.</summary>
    public async Task<Row> UntilAsync(
        Func<Row, bool> holds, TimeSpan? within = null, [CallerArgumentExpression(nameof(holds))] string what = "")
    {
        IEnumerable<Row> RowsOf(TestProcess.Outcome list) => JsonElement.Parse(list.Output).Items("items")
            .Where(item => item.Text("name") == name)
            .Select(static item => new Row(item.Text("phase"), item.Text("version"), item.Text("volume"), item.Text("message")));
        TestProcess.Outcome last = await Wait.ForAsync(
            () => Outside.TryAsync($"kapell cluster list -n {space} -o json"),
            list => list.ExitCode == 0 && RowsOf(list).Any(holds),
            within: within ?? (3 * Wait.Deadline),
            what: $"{name}: {what}");
        return RowsOf(last).First(holds);
    }

    public Task<Row> RowAsync() => UntilAsync(static _ => true);

    /// <summary>The pods of the control plane.</summary>
    public Task<KubeObject[]> PodsAsync() => Outside.ObjectsAsync($"pods -n {space} -l 'kapell.io/cluster={name},!kapell.io/node-pod'");

    /// <summary>The replica that runs the API server, in a cluster that has had no failover.</summary>
    public async Task<KubeObject> ActivePodAsync()
    {
        List<KubeObject> active = [];
        foreach (KubeObject pod in await PodsAsync())
        {
            if ((await Outside.RunAsync($"kubectl logs -n {space} {pod.Name}")).Contains("ready in", StringComparison.Ordinal))
            {
                active.Add(pod);
            }
        }

        return Assert.Single(active);
    }

    /// <summary>Signals the main process of a pod of the control plane.</summary>
    public Task SignalAsync(KubeObject pod, string signal)
    {
        const string Signal = """
            for process in $(pgrep -u "$1" -f 'cluster run'); do
              if grep -qzx "HOSTNAME=$2" /proc/$process/environ; then kill -$3 $process; exit; fi
            done
            echo "$2 has no process"; exit 1
            """;
        return lab.On(pod.Spec.Text("nodeName")).RunAsync(Signal, $"{pod.Spec.Get("securityContext", "runAsUser")}", pod.Name, signal);
    }

    /// <summary>Ends the pod of a cluster that a client wakes at once, which <c>kapell cluster sleep</c> reports as a failure.</summary>
    public async Task SleepAndWakeAsync()
    {
        string volume = (await RowAsync()).Volume;
        KubeObject before = await Outside.ObjectAsync($"pod {volume} -n {space}");
        await Outside.RunAsync($"kubectl annotate cluster {name} -n {space} --overwrite kapell.io/sleep={before.Uid}");
        await Outside.UntilObjectsAsync($"pod {volume} -n {space}", pods => pods[0].Uid != before.Uid);
        await UntilAsync(static row => row.Phase == "Ready");
    }

    /// <summary>Creates ConfigMaps until it is disposed.</summary>
    public SteadyWriter StartWriter(double pauseSeconds) => new(
        $"write-of-{server}", TimeSpan.FromSeconds(pauseSeconds), map => Inside.RunAsync($"timeout 20 kubectl create configmap {map}"));

    public async Task AssertHasWritesAsync(SteadyWriter writer)
    {
        string[] acknowledged = writer.Acknowledged;
        Assert.NotEmpty(acknowledged);
        Assert.Empty(acknowledged.Except(await Inside.NamesAsync("configmaps")));
    }

    /// <param name="Volume">The name of the first replica's claim and pod.</param>
    /// <param name="Message">Why the cluster is degraded or not ready.</param>
    public sealed record Row(string Phase, string Version, string Volume, string Message)
    {
        public bool IsHealthy => Phase == "Ready" && Message.Length == 0;

        /// <summary>True if the first fault is that all three replicas are on one node: one machine allows no better.</summary>
        public bool HasThreeReplicas => Is("Ready", "^3 replicas share the node");

        public bool Is(string phase, string pattern) => Phase == phase && Regex.IsMatch(Message, pattern);
    }
}
