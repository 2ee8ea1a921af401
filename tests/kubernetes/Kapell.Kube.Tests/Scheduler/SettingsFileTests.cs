using Kapell.Scheduler.Configuration;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

public sealed class SettingsFileTests
{
    private const string TwoNodes = """
        kind: Node
        metadata: {name: empty, labels: {zone: one}}
        status: {allocatable: {cpu: '4', memory: 8Gi, pods: '10', example.com/gpu: '4'}}
        ---
        kind: Node
        metadata: {name: full, labels: {zone: two}}
        status: {allocatable: {cpu: '4', memory: 8Gi, pods: '10', example.com/gpu: '4'}}
        ---
        kind: Pod
        metadata: {name: p, uid: p, namespace: default, labels: {app: web}}
        spec: {nodeName: full, containers: [{name: a, resources: {requests: {cpu: '2', memory: 4Gi, example.com/gpu: '2'}}}]}
        """;

    private const string Small = "{containers: [{name: a, resources: {requests: {cpu: 100m, memory: 200Mi, example.com/gpu: '1'}}}]}";

    [Fact]
    public void Upstreams_default_configuration_is_accepted()
    {
        SchedulerSettings settings = PlacementLab.Settings("""
            clientConnection: {acceptContentTypes: "", burst: 100, contentType: application/vnd.kubernetes.protobuf, kubeconfig: /etc/k.conf, qps: 50}
            enableContentionProfiling: true
            enableProfiling: true
            leaderElection: {leaderElect: true, leaseDuration: 15s, renewDeadline: 10s, resourceLock: leases, resourceName: kube-scheduler, resourceNamespace: kube-system, retryPeriod: 2s}
            parallelism: 16
            percentageOfNodesToScore: 0
            podInitialBackoffSeconds: 1
            podMaxBackoffSeconds: 10
            profiles:
            - schedulerName: default-scheduler
              plugins: {bind: {}, filter: {}, multiPoint: {enabled: [{name: PrioritySort, weight: 0}, {name: TaintToleration, weight: 3}]}, score: {}}
              pluginConfig:
              - {name: DefaultPreemption, args: {apiVersion: kubescheduler.config.k8s.io/v1, kind: DefaultPreemptionArgs, minCandidateNodesAbsolute: 100, minCandidateNodesPercentage: 10}}
              - {name: DynamicResources, args: {apiVersion: kubescheduler.config.k8s.io/v1, kind: DynamicResourcesArgs, filterTimeout: 10s}}
              - {name: NodeAffinity, args: {apiVersion: kubescheduler.config.k8s.io/v1, kind: NodeAffinityArgs}}
              - {name: PodTopologySpread, args: {apiVersion: kubescheduler.config.k8s.io/v1, kind: PodTopologySpreadArgs, defaultingType: System}}
              - {name: VolumeBinding, args: {bindTimeoutSeconds: 600}}
            """);
        Assert.Equal((50, 100, "/etc/k.conf"), (settings.Qps, settings.Burst, settings.Kubeconfig));
        Assert.Equal(KnownPlugin.All.Where(static p => p.Points.Contains("score")).Select(static p => p.Name),
            settings.Profiles[0].Plugins.At("score").Select(static p => p.Name));
    }

    [Theory]
    [InlineData("podInitialBackofSeconds: 1", "podInitialBackofSeconds: there is no such field")]
    [InlineData("percentageOfNodesToScore: 101", "percentageOfNodesToScore: 101 is not an integer from 0 to 100")]
    [InlineData("parallelism: 4", "parallelism: cannot be chosen: one thread places all pods")]
    [InlineData("profiles: [{}, {}]", "schedulerName: another profile has the name default-scheduler")]
    [InlineData("profiles: [{plugins: {score: {enabled: [{name: Foo}]}}}]",
        "profiles[0].plugins.score.enabled[0].name: there is no plugin \"Foo\"")]
    [InlineData("profiles: [{plugins: {score: {enabled: [{name: NodeName}]}}}]",
        "profiles[0].plugins.score.enabled[0].name: NodeName does nothing at score")]
    [InlineData("profiles: [{plugins: {bind: {disabled: [{name: '*'}]}}}]", "profiles[0].plugins.bind: nothing binds pods to nodes")]
    [InlineData("profiles: [{plugins: {preFilter: {disabled: [{name: NodePorts}]}}}]",
        "profiles[0].plugins.preFilter: NodePorts is disabled here but not at filter")]
    [InlineData("profiles: [{pluginConfig: [{name: NodeResourcesFit, args: {scoringStrategy: {type: Best}}}]}]",
        "profiles[0].pluginConfig[0].args.scoringStrategy.type: \"Best\" is not known")]
    [InlineData("profiles: [{pluginConfig: [{name: PodTopologySpread, args: {defaultConstraints: [{maxSkew: 1, topologyKey: z, "
        + "whenUnsatisfiable: DoNotSchedule}]}}]}]", "defaultingType: System has constraints of its own")]
    [InlineData("profiles: [{pluginConfig: [{name: NodeName, args: {}}]}]",
        "profiles[0].pluginConfig[0].name: NodeName takes no arguments")]
    [InlineData("leaderElection: {leaseDuration: 5s}", "leaderElection.leaseDuration: is not longer than renewDeadline")]
    [InlineData("leaderElection: {leaseDuration: soon}", "leaderElection.leaseDuration: ")]
    [InlineData("extenders: [{urlPrefix: 'http://127.0.0.1:1', preemptVerb: p}]",
        "extenders[0].preemptVerb: preemption through extenders is not supported")]
    public void Invalid_settings_are_refused_with_their_field_and_the_next_step(string yaml, string message)
    {
        SettingsException refused = Assert.Throws<SettingsException>(() => PlacementLab.Settings(yaml));
        Assert.Contains(message, refused.Message, StringComparison.Ordinal);
        Assert.NotEmpty(refused.Next);
    }

    [Theory]
    [InlineData("{type: LeastAllocated}", "empty")]
    [InlineData("{type: MostAllocated}", "full")]
    [InlineData("{type: MostAllocated, resources: [{name: example.com/gpu, weight: 5}]}", "full")]
    [InlineData("{type: RequestedToCapacityRatio, requestedToCapacityRatio: {shape: [{utilization: 0, score: 0}, {utilization: 100, score: "
        + "10}]}}", "full")]
    [InlineData("{type: RequestedToCapacityRatio, requestedToCapacityRatio: {shape: [{utilization: 0, score: 10}, {utilization: 100, "
        + "score: 0}]}}", "empty")]
    public async Task Full_or_empty_nodes_are_chosen_as_the_strategy_says(string strategy, string node) =>
    Assert.Equal(node, await PlacementLab.PlacesAsync(
        TwoNodes, Small, $"profiles: [{{plugins: {{score: {{disabled: [{{name: PodTopologySpread}}]}}}}, pluginConfig: [{{name: "
            + $"NodeResourcesFit, args: {{scoringStrategy: {strategy}}}}}]}}]"));

    [Fact]
    public async Task Arguments_of_the_other_plugins_take_effect()
    {
        Assert.Equal("full", await With("NodeAffinity",
            "{addedAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: zone, "
                + "operator: In, values: [two]}]}]}}}"));
        const string Gpus = "{containers: [{name: a, resources: {requests: {example.com/gpu: '9'}}}]}";
        Assert.Equal("0/2 nodes are available: 2 Insufficient example.com/gpu.", await PlacementLab.PlacesAsync(TwoNodes, Gpus));
        Assert.Equal("empty", await With("NodeResourcesFit", "{ignoredResourceGroups: [example.com]}", Gpus));

        // The file's default constraint applies to pods that belong to a Service.
        const string Service = "\n---\nkind: Service\nmetadata: {name: web, namespace: default}\nspec: {selector: {app: web}}";
        const string Even = "{defaultingType: List, defaultConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: "
            + "DoNotSchedule}]}";
        const string NoScores = "plugins: {score: {disabled: [{name: '*'}]}, preScore: {disabled: [{name: '*'}]}}";
        Assert.Equal("empty,full", await PlacementLab.PlacesAsync(TwoNodes + Service, Small, $"profiles: [{{{NoScores}}}]"));
        Assert.Equal("empty", await PlacementLab.PlacesAsync(TwoNodes + Service, Small,
            $"profiles: [{{{NoScores}, pluginConfig: [{{name: PodTopologySpread, args: {Even}}}]}}]"));
    }

    [Fact]
    public void Weights_and_order_follow_the_more_specific_setting()
    {
        PluginSwitches plugins = PlacementLab.Settings("""
            profiles:
            - plugins:
                multiPoint: {disabled: [{name: ImageLocality}], enabled: [{name: InterPodAffinity, weight: 7}]}
                score: {enabled: [{name: NodeAffinity, weight: 9}, {name: ImageLocality, weight: 4}], disabled: [{name: TaintToleration}]}
            """).Profiles[0].Plugins;
        Assert.Equal(
            ["NodeAffinity 9", "NodeResourcesFit 1", "PodTopologySpread 2", "InterPodAffinity 7", "DynamicResources 2",
                "NodeResourcesBalancedAllocation 1", "ImageLocality 4"],
            plugins.At("score").Select(static p => $"{p.Name} {p.Weight}"));
        Assert.True(plugins.Has("filter", "TaintToleration"));
    }

    private static Task<string> With(string plugin, string args, string pod = Small) =>
        PlacementLab.PlacesAsync(TwoNodes, pod, $"profiles: [{{pluginConfig: [{{name: {plugin}, args: {args}}}]}}]");
}
