using System.Diagnostics;
using System.Globalization;
using Kapell.Bench.Api;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Node;

/// <summary>Starts, keeps and deletes real pods. The runtime's share is the CPU time of containerd, its helpers and the pods.</summary>
/// <param name="agents">The process IDs of kubelet and proxy.</param>
internal sealed class KubeletRows(ApiSubject api, int[] agents, Action<string, double> report, CancellationToken cancellation)
{
    private const string Pods = "/api/v1/namespaces/bench/pods";
    private const int Many = 100;
    private const string Pod = """
        {"metadata":{"generateName":"web-"},"spec":{"nodeName":"node","containers":[{"name":"web","image":"busybox",
        "imagePullPolicy":"Never","command":["sh","-c","trap exit TERM; httpd -f -p 8080 -h /etc & wait"],
        "readinessProbe":{"httpGet":{"path":"/hosts","port":8080}},"livenessProbe":{"tcpSocket":{"port":8080}}}]}}
        """;

    /// <summary>Two periods of the probes and of the kubelets' statistics.</summary>
    private static readonly TimeSpan Idle = TimeSpan.FromSeconds(20);

    private ServerUsage Agents => ServerProcess.Sample(agents)!.Value;

    private TimeSpan Runtime
    {
        get
        {
            string machine = Directory.GetDirectories("/sys/fs/cgroup", "*cpuacct*")[0];
            long nanoseconds = long.Parse(File.ReadAllText($"{machine}/cpuacct.usage"), CultureInfo.InvariantCulture);
            return TimeSpan.FromMicroseconds(nanoseconds / 1000) - Agents.Cpu - api.Usage.Cpu - Environment.CpuUsage.TotalTime;
        }
    }

    public async Task RunAsync()
    {
        // The volume of each pod's token needs this, which a controller would add.
        await api.CallAsync("POST", "/api/v1/namespaces/bench/configmaps",
            """{"metadata":{"name":"kube-root-ca.crt"},"data":{"ca.crt":"-"}}""");
        await StartAsync(1, ready: 1); // also creates the bridge
        long began = Stopwatch.GetTimestamp();
        await StartAsync(1, ready: 2);
        report("one pod to Ready, ms", Stopwatch.GetElapsedTime(began).TotalMilliseconds);
        await DeleteAllAsync();

        await MeasureAsync($"{Many} pods to Ready", () => StartAsync(Many, ready: Many));
        await Task.Delay(ApiRound.Rest, cancellation);
        (TimeSpan own, TimeSpan runtime) = (Agents.Cpu, Runtime);
        await Task.Delay(Idle, cancellation);
        report("idle with them: kubelet and proxy, % of a core", 100 * (Agents.Cpu - own) / Idle);
        report("idle with them: the runtime, % of a core", 100 * (Runtime - runtime) / Idle);
        report("memory of kubelet and proxy then, MB", Agents.ResidentBytes / 1e6);
        report(ApiRound.SharedOnce, agents.Sum(ServerProcess.ProportionalBytes) / 1e6);
        await MeasureAsync("their deletion", DeleteAllAsync);
    }

    private async Task MeasureAsync(string name, Func<Task> work)
    {
        (long began, TimeSpan own, TimeSpan runtime) = (Stopwatch.GetTimestamp(), Agents.Cpu, Runtime);
        await work();
        report($"{name}, s", Stopwatch.GetElapsedTime(began).TotalSeconds);
        report($"{name}: kubelet and proxy, CPU ms", (Agents.Cpu - own).TotalMilliseconds);
        report($"{name}: the runtime, CPU ms", (Runtime - runtime).TotalMilliseconds);
    }

    private async Task StartAsync(int count, int ready)
    {
        for (int i = 0; i < count; i++)
        {
            await api.CallAsync("POST", Pods, Pod);
        }

        await api.UntilAsync(Pods, pods => pods.Count(ObjectWatch.IsReady) == ready);
    }

    private async Task DeleteAllAsync()
    {
        await api.CallAsync("DELETE", Pods);
        await api.UntilAsync(Pods, static pods => pods.Count == 0);
    }
}
