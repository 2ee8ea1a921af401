using System.Diagnostics;
using Kapell.Base;
using Kapell.Client;
using Kapell.Testing;
using Kapell.TestingBench;

const string Usage = """
    Runs short tests of an operator one after another, and prints their time, CPU time and peak memory.

    Usage: Kapell.TestingBench kapell|kapell-api|envtest TESTS CLUSTERS

    kapell is a whole TestCluster, kapell-api one with ApiServerOnly. envtest starts etcd and kube-apiserver from the folder in
    KUBEBUILDER_ASSETS. The tests are spread evenly over the clusters.
    """;
string assets = Environment.GetEnvironmentVariable("KUBEBUILDER_ASSETS") ?? "";
if (args is not [("kapell" or "kapell-api" or "envtest") and string kind, string first, string second]
    || !int.TryParse(first, out int tests) || !int.TryParse(second, out int clusters) || clusters < 1 || tests < clusters
    || (kind == "envtest" && assets.Length == 0))
{
    Console.Error.WriteLine(Usage);
    return 2;
}

long began = Stopwatch.GetTimestamp(), peak = 0;
TimeSpan childCpu = TimeSpan.Zero;
for (int cluster = 0; cluster < clusters; cluster++)
{
    IEnumerable<int> share = Enumerable.Range(0, tests).Where(t => t % clusters == cluster);
    if (kind == "envtest")
    {
        using UpstreamCluster upstream = new(assets);
        using KubeClient client = await upstream.StartAsync();
        await OperatorTests.RunAsync(client, share);
        (TimeSpan cpu, long bytes) = upstream.Usage();
        childCpu += cpu;
        peak = Math.Max(peak, bytes);
    }
    else
    {
        await using TestCluster ours = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = kind == "kapell-api" });
        await OperatorTests.RunAsync(ours.CreateClient(), share);
    }
}

using Process self = Process.GetCurrentProcess();
Console.WriteLine($"{kind}: {CountedNoun.Of(tests, "test")} on {CountedNoun.Of(clusters, "cluster")}: "
    + $"{Stopwatch.GetElapsedTime(began).TotalSeconds:0.0} s, {(self.TotalProcessorTime + childCpu).TotalSeconds:0.0} s of CPU, "
    + $"{(self.PeakWorkingSet64 + peak) >> 20} MiB at the peak, of which {peak >> 20} MiB in other processes");
return 0;
