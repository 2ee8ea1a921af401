using System.Diagnostics;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.ApiServer.Server;
using Kapell.Base;
using Kapell.Controllers;
using Kapell.Machinery.Yaml;
using Kapell.Network.Proxy;
using Kapell.Scheduler;
using Kapell.Scheduler.Configuration;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Flags;

/// <summary>Compares our flags and configuration fields with upstream's, which <c>upstream-names.txt</c> lists.</summary>
public sealed partial class UpstreamNamesTests
{
    private const string EverySchedulerField = """
        apiVersion: kubescheduler.config.k8s.io/v1
        kind: KubeSchedulerConfiguration
        parallelism: 16
        enableProfiling: true
        enableContentionProfiling: true
        percentageOfNodesToScore: 0
        podInitialBackoffSeconds: 1
        podMaxBackoffSeconds: 10
        delayCacheUntilActive: false
        clientConnection: {kubeconfig: k, acceptContentTypes: "", contentType: application/vnd.kubernetes.protobuf, qps: 50, burst: 100}
        leaderElection: {leaderElect: true, leaseDuration: 15s, renewDeadline: 10s, retryPeriod: 2s, resourceLock: leases,
          resourceName: lease, resourceNamespace: s}
        profiles:
        - schedulerName: a
          percentageOfNodesToScore: 5
          plugins: {preEnqueue: {}, queueSort: {}, preFilter: {}, filter: {}, postFilter: {}, preScore: {}, score: {}, reserve: {},
            permit: {}, preBind: {}, bind: {}, postBind: {},
            multiPoint: {enabled: [{name: NodeAffinity, weight: 3}], disabled: [{name: ImageLocality}]}}
          pluginConfig:
          - {name: DynamicResources, args: {filterTimeout: 10s}}
          - {name: DefaultPreemption, args: {minCandidateNodesPercentage: 10, minCandidateNodesAbsolute: 100}}
          - {name: InterPodAffinity, args: {hardPodAffinityWeight: 1, ignorePreferredTermsOfExistingPods: false}}
          - {name: NodeResourcesFit, args: {ignoredResources: [], ignoredResourceGroups: [], scoringStrategy: {
              type: RequestedToCapacityRatio, resources: [{name: cpu, weight: 1}],
              requestedToCapacityRatio: {shape: [{utilization: 0, score: 1}]}}}}
          - {name: PodTopologySpread, args: {defaultConstraints: [], defaultingType: List}}
          - {name: NodeResourcesBalancedAllocation, args: {resources: [{name: cpu, weight: 1}]}}
          - {name: VolumeBinding, args: {bindTimeoutSeconds: 600, shape: []}}
          - {name: NodeAffinity, args: {addedAffinity: {}}}
        extenders:
        - {urlPrefix: "https://127.0.0.1:1", filterVerb: f, preemptVerb: "", prioritizeVerb: p, weight: 1, bindVerb: b, enableHTTPS: true,
          httpTimeout: 1s, nodeCacheCapable: true, ignorable: true, managedResources: [{name: a.example/b, ignoredByScheduler: true}],
          tlsConfig: {insecure: true, serverName: s, certFile: "", keyFile: "", caFile: "", certData: "", keyData: "", caData: ""}}
        """;

    /// <summary>The expected counts must match docs/kubernetes/compatibility.md.</summary>
    [Theory]
    [InlineData("kube-apiserver", 121, 40, 9)]
    [InlineData("kube-controller-manager", 103, 36, 7)]
    [InlineData("kube-scheduler", 45, 14, 1)]
    [InlineData("kube-proxy", 33, 22, 1)]
    public void No_flag_of_upstream_is_unknown(string program, int acts, int hasNoEffect, int isRefused)
    {
        FlagSet flags = FlagsOf(program);
        Assert.Empty(Upstream(program).Except(flags.Names));
        int Count(FlagEffect effect) => Upstream(program).Count(name => flags.EffectOf(name) == effect);
        Assert.Equal((acts, hasNoEffect, isRefused), (Count(FlagEffect.Acts), Count(FlagEffect.None), Count(FlagEffect.Refused)));
    }

    [Theory]
    [InlineData("kube-apiserver")]
    [InlineData("kube-controller-manager")]
    [InlineData("kube-scheduler")]
    [InlineData("kube-proxy")]
    public async Task No_flag_in_the_help_of_an_installed_program_is_unknown(string program)
    {
        string? folder = Environment.GetEnvironmentVariable("KUBERNETES_PROGRAMS");
        string path = folder is null ? Programs.Upstream(program) : Path.Combine(folder, program);
        using Process help = Process.Start(new ProcessStartInfo(path, "--help") { RedirectStandardOutput = true })!;
        string text = await help.StandardOutput.ReadToEndAsync(TestContext.Current.CancellationToken);
        string[] names = [.. FlagLine().Matches(text).Select(static m => m.Groups[1].Value)];
        Assert.Contains("version", names);
        Assert.Empty(names.Except(["help", .. FlagsOf(program).Names]));
    }

    [Fact]
    public void No_field_of_the_proxy_is_unknown()
    {
        Assert.DoesNotContain(Upstream("KubeProxyConfiguration"), static field => !ProxySettingsFile.Format.Knows(field));

        // Describe reads the flag of each field, so it fails if a field maps to an unknown flag.
        Assert.Equal("nftables", ProxySettingsFile.Format.Describe(new ProxyFlags().Set)["mode"]!.ToString());
    }

    [Fact]
    public void No_field_of_the_scheduler_is_unknown()
    {
        byte[] file = Encoding.UTF8.GetBytes(EverySchedulerField);
        Assert.Empty(Upstream("KubeSchedulerConfiguration").Except(Paths("", YamlToJson.Convert(file, out _))));

        // Parse refuses unknown fields, so success proves that all are known.
        Assert.Equal("a", SchedulerFile.Parse(file).Profiles.Single().SchedulerName);
    }

    private static FlagSet FlagsOf(string program) => program switch
    {
        "kube-apiserver" => new ApiServerFlags().Set,
        "kube-controller-manager" => new ControllerManagerFlags().Set,
        "kube-scheduler" => new SchedulerFlags().Set,
        _ => new ProxyFlags().Set,
    };

    private static IEnumerable<string> Paths(string above, JsonNode? node) => node switch
    {
        JsonArray items => items.SelectMany(item => Paths(above, item)),
        JsonObject fields => fields.SelectMany(f => Paths($"{above}{f.Key}.", f.Value).Prepend(above + f.Key)),
        _ => [],
    };

    private static string[] Upstream(string title)
    {
        using StreamReader list = new(typeof(UpstreamNamesTests).Assembly.GetManifestResourceStream("upstream-names.txt")!);
        string[] names = [.. list.ReadToEnd().Split('\n').SkipWhile(line => line != title).Skip(1).TakeWhile(static l => l.StartsWith(' '))
            .SelectMany(static line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))];
        Assert.NotEmpty(names);
        return names;
    }

    [GeneratedRegex(@"^ {2,6}(?:-\w, )?--([a-z][\w.-]*)", RegexOptions.Multiline)]
    private static partial Regex FlagLine();
}
