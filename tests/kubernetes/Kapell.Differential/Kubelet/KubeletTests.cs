using System.Collections.Concurrent;
using System.Runtime.Versioning;
using Kapell.Differential.Harness;
using Kapell.TestKit;

namespace Kapell.Differential.Kubelet;

[SupportedOSPlatform("linux")]
public sealed class KubeletTests(ITestOutputHelper output)
{
    private const string Name = "pod";
    private const int DifferencesShown = 20;
    private const int PodsAtOnce = 8;
    private const int ShrinkAttemptsMax = 16;

    /// <summary>A privileged pod that surveys its node as backup tools, log collectors and drivers do.</summary>
    private static readonly string[] Agent =
    [
        "spec: {securityContext: {fsGroup: 999}}, web: {securityContext: {privileged: true}, env: [{name: SURVEY, value: /agent}]}",
        Mounted("agent", "hostPath: {path: /run/node/agent.sh}"),
        Mounted("kubelet", "hostPath: {path: /run/node/kubelet}"),
        Mounted("logs", "hostPath: {path: /var/log}"),
        Mounted("claim", "persistentVolumeClaim: {claimName: data}"),
        Mounted("scratch", "emptyDir: {}"),
        Mounted("fast", "emptyDir: {medium: Memory}"),
        Mounted("settings", "configMap: {name: data}"),
        Mounted("keys", "secret: {secretName: data}"),
        "web: {volumeMounts: [{name: scratch, mountPath: /part, subPath: a}]}",
    ];

    [Fact]
    public async Task Generated_pods_run_as_on_upstreams_kubelet()
    {
        Programs.Upstream("kubelet");
        Assert.SkipUnless(Seeds.Includes(Name), "left out by KAPELL_ONLY");
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        Assert.SkipUnless(Programs.OnPath("containerd") is not null && File.Exists("/usr/lib/cni/bridge"), "needs containerd and CNI");
        Assert.SkipUnless(Directory.Exists("/sys/fs/cgroup/memory"), "needs cgroup v1");
        using TestFolder folder = new();
        string images = await ImagesAsync(folder);
        await using TestNode ours = new(Side.Kapell);
        await using TestNode upstream = new(Side.Upstream);
        await Task.WhenAll(ours.StartAsync(images), upstream.StartAsync(images));

        NodePair pair = new(ours, upstream, new Intended("kubelet"));
        if (await pair.CompareAsync(Agent) is [_, ..] && await pair.CompareAsync(Agent) is [_, ..] ofNode) // twice, as below
        {
            Assert.Fail(string.Join('\n', ofNode));
        }

        Assert.Empty(JsonDifference.Between(await ours.LabelsAsync(), await upstream.LabelsAsync()));

        PodGrammar grammar = new();
        ConcurrentQueue<(int Seed, List<string> Traits)> suspects = [];
        int[] seeds = [.. Seeds.Range(24)];
        await Parallel.ForEachAsync(seeds, new ParallelOptions { MaxDegreeOfParallelism = PodsAtOnce }, async (seed, _) =>
        {
            List<string> traits = await CompatibleAsync(pair, [.. grammar.Traits(Seeds.RandomOf(Name, seed))]);
            if (await pair.CompareAsync(traits) is { Length: > 0 } differences)
            {
                output.WriteLine(Report(seed, traits, differences));
                suspects.Enqueue((seed, traits));
            }
        });
        output.WriteLine($"{seeds.Length} pods, of which {suspects.Count} differed and run again");

        // A busy machine can make either kubelet miss a grace period, so a difference counts only if the pod also shows it alone.
        foreach ((int seed, List<string> traits) in suspects)
        {
            if (await pair.CompareAsync(traits) is { Length: > 0 } differences)
            {
                Assert.Fail(await ShrinkAsync(pair, seed, traits, differences));
            }
        }
    }

    private static string Mounted(string name, string source) =>
        $$"""spec: {volumes: [{name: {{name}}, {{source}} }]}, web: {volumeMounts: [{name: {{name}}, mountPath: /{{name}} }]}""";

    private static async Task<string> ImagesAsync(TestFolder folder)
    {
        if (File.Exists(Path.Combine(Programs.ImagesFolder, "busybox.tar")))
        {
            return Programs.ImagesFolder;
        }

        await TestProcess.RunAsync(Programs.Kapell, "images", "build", "--dir", folder.Path);
        return folder.Path;
    }

    /// <summary>Leaves out the traits that contradict earlier ones, such as a request above a limit.</summary>
    private static async Task<List<string>> CompatibleAsync(NodePair pair, string[] traits)
    {
        List<string> kept = [];
        foreach (string trait in traits)
        {
            if (await pair.IsValidAsync([.. kept, trait]))
            {
                kept.Add(trait);
                continue;
            }

            Assert.True(await pair.IsValidAsync([trait]), $"The grammar made an invalid trait: {trait}");
        }

        return kept;
    }

    private static async Task<string> ShrinkAsync(NodePair pair, int seed, IReadOnlyList<string> traits, string[] differences)
    {
        traits = await Shrinker.ShrinkAsync(traits, async fewer =>
        {
            if (!await pair.IsValidAsync(fewer) || await pair.CompareAsync(fewer) is not { Length: > 0 } remaining)
            {
                return false;
            }

            differences = remaining;
            return true;
        }, ShrinkAttemptsMax);
        return Report(seed, traits, differences);
    }

    private static string Report(int seed, IEnumerable<string> traits, string[] differences) =>
        string.Join("\n  ", [Seeds.HowToRepeat(Name, seed), .. traits, .. differences.Take(DifferencesShown)]);
}
