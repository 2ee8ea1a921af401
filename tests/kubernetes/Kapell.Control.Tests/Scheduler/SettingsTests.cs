using System.Text;
using System.Text.Json.Nodes;
using Kapell.Control.Tests.Bench;
using Kapell.Machinery.Yaml;
using Kapell.Scheduler.Configuration;

namespace Kapell.Control.Tests.Scheduler;

/// <summary>Tests the error messages for typical mistakes in the scheduler's configuration file.</summary>
public sealed class SettingsTests
{
    private const string File = """
        apiVersion: kubescheduler.config.k8s.io/v1
        kind: KubeSchedulerConfiguration
        parallelism: 16
        percentageOfNodesToScore: 50
        podInitialBackoffSeconds: 2
        podMaxBackoffSeconds: 20
        leaderElection: {leaderElect: true, resourceLock: leases, resourceName: a, resourceNamespace: b, leaseDuration: 15s, renewDeadline: 10s, retryPeriod: 2s}
        clientConnection: {kubeconfig: /a, qps: 50, burst: 100, contentType: application/json, acceptContentTypes: application/json}
        extenders:
        - {urlPrefix: 'https://127.0.0.1:1/a', filterVerb: f, prioritizeVerb: p, bindVerb: b, weight: 2, enableHTTPS: true, httpTimeout: 3s, nodeCacheCapable: true, ignorable: true, managedResources: [{name: example.org/gpu, ignoredByScheduler: true}]}
        - {urlPrefix: 'http://127.0.0.1:2', filterVerb: f}
        profiles:
        - schedulerName: one
          percentageOfNodesToScore: 30
          plugins: {score: {disabled: [{name: ImageLocality}], enabled: [{name: NodeAffinity, weight: 5}]}, multiPoint: {enabled: [{name: TaintToleration}]}}
          pluginConfig:
          - {name: NodeResourcesFit, args: {ignoredResources: [example.org/a], ignoredResourceGroups: [example.com], scoringStrategy: {type: RequestedToCapacityRatio, resources: [{name: cpu, weight: 3}], requestedToCapacityRatio: {shape: [{utilization: 0, score: 0}, {utilization: 50, score: 10}]}}}}
          - {name: NodeResourcesBalancedAllocation, args: {resources: [{name: cpu, weight: 1}]}}
          - name: NodeAffinity
            args: {addedAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In, values: [b]}]}]}, preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchFields: [{key: metadata.name, operator: In, values: [n1]}]}}]}}
          - {name: InterPodAffinity, args: {hardPodAffinityWeight: 7, ignorePreferredTermsOfExistingPods: true}}
          - {name: PodTopologySpread, args: {defaultingType: List, defaultConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway}]}}
          - {name: VolumeBinding, args: {bindTimeoutSeconds: 60}}
          - {name: DynamicResources, args: {filterTimeout: 5s}}
          - {name: DefaultPreemption, args: {minCandidateNodesPercentage: 5, minCandidateNodesAbsolute: 50}}
        - {schedulerName: two}
        """;

    [Fact]
    public void Mistakes_are_named()
    {
        JsonObject valid = YamlToJson.Convert(Encoding.UTF8.GetBytes(File), out _)!.AsObject();
        StringBuilder text = new($"without a mistake: {ResultOf(valid.ToJsonString())}\n");
        foreach (IGrouping<string, Mistake> field in new Mistakes(new Schemas([])).Of(valid, null).GroupBy(static m => m.Path))
        {
            text.Append("## ").Append(field.Key).Append('\n');
            foreach (IGrouping<string, string> same in field.GroupBy(static m => ResultOf(m.Json), static m => m.Value))
            {
                text.AppendJoin(' ', same).Append(": ").Append(same.Key).Append('\n');
            }
        }

        Approved.Check("Scheduler_settings", text.ToString());
    }

    private static string ResultOf(string file)
    {
        try
        {
            SchedulerFile.Parse(Encoding.UTF8.GetBytes(file));
            return "ok";
        }
        catch (SettingsException e)
        {
            return $"{e.Message}; {e.Next}";
        }
    }
}
