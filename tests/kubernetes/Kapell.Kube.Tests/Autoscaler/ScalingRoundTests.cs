using Kapell.Autoscaler;
using Kapell.Autoscaler.Groups;
using Kapell.Autoscaler.ScaleDown;
using Kapell.Autoscaler.ScaleUp;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Kube.Tests.Scheduler;
using Kapell.Machinery;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Autoscaler;

/// <summary>Steps one round of the autoscaler, as a provider with one group whose target size is 1.</summary>
public sealed class ScalingRoundTests : INodeProvider, INodeGroup
{
    private const string Room = "\"allocatable\":{\"cpu\":\"2\",\"memory\":\"4Gi\",\"pods\":\"10\"}";
    private Func<Task> _duringRound = static () => Task.CompletedTask;
    private int _ordered;

    string INodeGroup.Id => "group";

    int INodeGroup.MinSize => 0;

    int INodeGroup.MaxSize => 5;

    [Fact]
    public async Task A_node_that_becomes_ready_during_a_round_is_not_ordered_again()
    {
        await using SchedulerRun run = await SchedulerRun.StartAsync("");
        await run.SendAsync(HttpMethod.Post, "/api/v1/nodes", """{"metadata":{"name":"a"}}""");
        await run.AddPodAsync("web", "{containers: [{name: a, image: x, resources: {requests: {cpu: '1'}}}]}");
        await run.PodAsync("web", static p => (p["status"].Array("conditions") ?? []).Any(static c => c.Text("reason") == "Unschedulable"));
        await File.WriteAllTextAsync(run.FileOf("machines.yaml"), "address: unix:///unused", TestContext.Current.CancellationToken);
        AutoscalerSettings settings = new AutoscalerFlags().Parse(["--cloud-config=" + run.FileOf("machines.yaml")]);
        TimeProvider time = TimeProvider.System;
        using KubeClient client = new(Kubeconfig.LoadRestConfig(run.FileOf("kubeconfig")), time);
        using CancellationTokenSource stopping = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        InformerFactory informers = new(client, time, new Prng(1), NullLoggerFactory.Instance);
        ClusterView view = new(informers);
        TaskCompletionSource seenReady = new(TaskCreationOptions.RunContinuationsAsynchronously);
        view.Nodes.AddHandler(InformerHandler.ForAll(node => _ = node.Status.Items("conditions").Any() && seenReady.TrySetResult()));
        Task feeding = informers.RunAsync(stopping.Token);
        await informers.WaitForSyncAsync(stopping.Token);

        // The node stays too small for the scheduler, so the pod remains pending whenever the round looks at it.
        _duringRound = async () =>
        {
            await run.SendAsync(HttpMethod.Patch, "/api/v1/nodes/a", """{"spec":{"taints":null}}""");
            await run.SendAsync(HttpMethod.Patch, "/api/v1/nodes/a/status",
                """{"status":{"conditions":[{"type":"Ready","status":"True"}]}}""");
            await seenReady.Task;
        };
        TrialCluster trial = new();
        ScalingLoop loop = new(settings.Options, this, view, trial.Trial,
            new ScaleUpPlanner(trial.Trial, new Expander("random", new Prng(1)), 0),
            new ScaleDownPlanner(trial.Trial, settings.Rules, 1), settings.Watch, client,
            new EventRecorder(client, "test", "test", time, NullLogger.Instance), time, NullLogger.Instance);
        await loop.RoundAsync(stopping.Token);
        Assert.Equal(0, _ordered);

        // The next round sees that the ready node has no room, which shows that a round does order nodes.
        await loop.RoundAsync(stopping.Token);
        Assert.Equal(1, _ordered);
        await stopping.CancelAsync();
        await feeding;
    }

    async Task<IReadOnlyList<INodeGroup>> INodeProvider.GroupsAsync(CancellationToken cancellation)
    {
        await _duringRound();
        return [this];
    }

    Task<string> INodeProvider.GroupOfAsync(KubeObject node, CancellationToken cancellation) => Task.FromResult("group");

    Task<int> INodeGroup.TargetSizeAsync(CancellationToken cancellation) => Task.FromResult(1);

    Task INodeGroup.IncreaseAsync(int by, CancellationToken cancellation) => Task.FromResult(_ordered += by);

    Task INodeGroup.GiveUpAsync(int count, CancellationToken cancellation) => throw new InvalidOperationException("no node is missing");

    Task INodeGroup.DeleteAsync(KubeObject node, CancellationToken cancellation) => throw new InvalidOperationException("no node is due");

    Task<KubeObject?> INodeGroup.TemplateAsync(CancellationToken cancellation) =>
        Task.FromResult<KubeObject?>(YamlObject.Of($"{{metadata: {{name: template}}, status: {{{Room}}}}}"));

    Task<ScaleDownSettings> INodeGroup.SettingsAsync(ScaleDownSettings usual, CancellationToken cancellation) => Task.FromResult(usual);
}
