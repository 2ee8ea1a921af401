using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Machinery.Patches;
using Xunit;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary>The decisions for node pods and their claims, on objects in memory. The test plays the kubelet.</summary>
public sealed class NodePodTests
{
    private const string Node = "a-000001", Name = "v-" + Node;
    private static readonly object Succeeded = new { status = new { phase = "Succeeded" } };
    private static readonly object Crashed = InState(new { terminated = new { exitCode = 1, message = "no room\n  next: add" } });

    private ClusterFacts _facts;
    private TenantState _report = new("", "", "", "", [Node]) { Holders = [Node] };
    private bool _refusesClaims;
    private int _made;

    public NodePodTests()
    {
        HostedCluster cluster = new(KubeObject.From(JsonElement.Parse("""
            {"metadata": {"name": "c", "namespace": "n", "uid": "12345678"}, "status": {"volume": "v", "version": "1"},
             "spec": {"nodeGroups": [{"name": "a", "kind": "Pods", "max": 1, "cpu": 1, "memory": "1Gi"}]}}
            """)));
        _facts = new ClusterFacts(cluster, new HostingSettings("https://localhost:1", "k", "1"), DateTimeOffset.UnixEpoch)
        {
            Namespace = KubeObject.From(JsonElement.Parse("""{"metadata": {"labels": {"kapell.io/node-pods": "allowed"}}}""")),
        };
        Create(ObjectKind.Pod, new TenantObjects(cluster).Pod("v", [], []));
        Create(ObjectKind.Secret, new TenantObjects(cluster).Secret("v", new TenantKeys("c", "k", "p", "t", 1).ToData()));
    }

    private KubeObject Pod => _facts.Objects[(ObjectKind.Pod, Name)];

    private KubeObject Claim => _facts.Objects[(ObjectKind.Claim, Name)];

    [Fact]
    public void A_node_without_a_claim_stops_only_after_a_trial_in_its_window_and_goes_only_after_the_last_copy()
    {
        _refusesClaims = true;
        Assert.Contains("has no claim for its volumes: quota", Round(), StringComparison.Ordinal);
        Edit(Name, new { status = new { phase = "Running" } });
        Assert.Contains("end with its pod: quota", Round(), StringComparison.Ordinal);
        KubeObject old = Pod;

        _refusesClaims = false;
        EditCluster(new { spec = new { maintenanceWindow = new { schedule = "0 3 * * *", minutes = 60 } } });
        Round();
        Edit(Name + ".trial", Crashed);
        Assert.Contains("no room; add", Round(), StringComparison.Ordinal);
        Edit(Name + ".trial", Succeeded);
        Assert.Contains("maintenanceWindow", Round(), StringComparison.Ordinal);
        Assert.False(NodeMigration.IsStopped(Pod));

        _facts = _facts with { Now = _facts.Now.AddHours(3) };
        Round();
        Assert.True(NodeMigration.IsStopped(Pod));
        Assert.Null(_facts.Find(ObjectKind.Pod, Name + ".copy"));
        Edit(Name, InState(new { waiting = new { reason = "InvalidImageName" } }));
        Assert.Contains("do not delete the stopped pod", Round(), StringComparison.Ordinal);
        Edit(Name + ".copy", new { status = new { phase = "Failed" } });
        Round();
        Assert.Equal(old.Uid, Pod.Uid);

        Edit(Name + ".copy", Succeeded);
        Round();
        Assert.True(NodeClaims.IsMountedBy(Pod));
        Assert.Empty(CopyPod.All(_facts));
        Assert.Equal(old.Metadata.Text("creationTimestamp"), NodeClaims.SinceOf(Claim));
    }

    [Fact]
    public void A_restore_at_a_moment_copies_the_claim_once_and_only_after_its_writer_has_ended()
    {
        Round();
        (JsonObject source, string? since) = (Claim.ToNode(), NodeClaims.SinceOf(Claim));
        source.ObjectOrNew("metadata")["name"] = "old-" + Node;
        source.ObjectOrNew("metadata").ObjectOrNew("labels")[TenantObjects.VolumeLabel] = "old";
        Create(ObjectKind.Claim, source);
        Create(ObjectKind.Pod, ManagingCluster.Named("old-" + Node));
        EditCluster(new { spec = new { from = new { volume = "old", keepKeys = true } } });
        _facts = _facts.With(ObjectKind.Pod, Name, null).With(ObjectKind.Claim, Name, null);

        Assert.Contains("still writes", Round(), StringComparison.Ordinal);
        _facts = _facts.With(ObjectKind.Pod, "old-" + Node, null);
        Round();
        Assert.Empty(NodePods.Of(_facts));
        Edit(Name + ".copy", Succeeded);
        Round();
        Assert.Equal((true, since), (NodeClaims.IsMountedBy(Pod), NodeClaims.SinceOf(Claim)));

        EditCluster(new { status = new { nodesWithVolumes = NodeVolumes.Holders(new(_facts)) } });
        _facts = _facts.With(ObjectKind.Pod, Name, null).With(ObjectKind.Claim, Name, null);
        Round();
        Assert.Equal(KubeTime.Format(_facts.Now), NodeClaims.SinceOf(Claim));
    }

    [Fact]
    public void A_claim_ties_a_node_to_a_lost_machine_only_if_it_may_have_volumes()
    {
        Round();
        string first = Claim.Uid;
        _facts = _facts.With(ObjectKind.Pod, Name, null);
        Round();
        object refusal = new { type = "PodScheduled", status = "False", message = "didn't match PersistentVolume's node affinity." };
        Edit(Name, new { status = new { conditions = new[] { refusal } } });
        Assert.Contains("affinity; bring back the machine", Round(), StringComparison.Ordinal);
        _report = _report with { Holders = null };
        Round();
        Assert.Equal(first, Claim.Uid);

        _report = _report with { Holders = [] };
        Round();
        Assert.NotEqual(first, Claim.Uid);
        Assert.Null(PodFacts.Unschedulable(Pod));
    }

    [Fact]
    public void A_node_that_cannot_join_gets_a_new_token_and_the_new_address()
    {
        Round();
        KubeObject before = _facts.Objects[(ObjectKind.Secret, "v-join")];
        Edit(Name, Crashed);
        _facts = _facts with { Now = _facts.Now.AddHours(1) };
        Round();
        Assert.NotEqual($"{before.Root.Get("data")}", $"{_facts.Objects[(ObjectKind.Secret, "v-join")].Root.Get("data")}");
        _facts = _facts with { Settings = _facts.Settings with { Endpoint = "https://localhost:2" } };
        Round();
        Assert.Equal("https://localhost:2", NodePods.EndpointOf(Pod));
    }

    [Theory]
    [InlineData("", "Ready", "see kubectl describe pvc")]
    [InlineData("one", "PodReadyToStartContainers", "kapell restore BACKUP --hosted")]
    [InlineData("one", "Ready", "the machine one does not report")]
    public void A_stuck_pod_gets_a_remedy_and_a_new_one_does_not(string nodeName, string type, string words)
    {
        Round();
        Edit(Name, new { spec = new { nodeName }, status = new { conditions = new[] { new { type, status = "False" } } } });
        Assert.Null(PodFacts.WhyNotRunning(Pod, _facts.Now));
        Assert.Contains(words, Round(), StringComparison.Ordinal);
    }

    private static object InState(object state) => new { status = new { containerStatuses = new[] { new { state } } } };

    /// <summary>Runs a round, two minutes after the last, and returns the faults of all its decisions.</summary>
    private string Round()
    {
        Outcome report = new() { Answer = JsonSerializer.SerializeToElement(_report.ToJson()) };
        _facts = _facts with { Now = _facts.Now.AddMinutes(2), Outcomes = [], Reports = _facts.Reports.SetItem("1", report) };
        List<string> faults = [];
        while (true)
        {
            Situation now = new(_facts);
            ManagerStep? step = NodePods.Follow(now);
            faults.AddRange(now.Faults);
            if (step is null)
            {
                return string.Join('\n', faults);
            }

            Outcome outcome = Perform(step);
            _facts = _facts.After(step, outcome);
        }
    }

    private Outcome Perform(ManagerStep step)
    {
        switch (step)
        {
            case CreateObject { Kind: ObjectKind.Claim } when _refusesClaims:
                return new Outcome("quota");
            case CreateObject creation:
                Create(creation.Kind, creation.Body);
                break;
            case PatchObject patch:
                Edit(patch.Kind, patch.Target, patch.Patch);
                break;
            case DeleteObject deletion:
                _facts = _facts.With(deletion.Kind, deletion.Target.Name, null);
                break;
        }

        return new Outcome { Answer = JsonSerializer.SerializeToElement(new { token = KubeTime.Format(_facts.Now) }) };
    }

    private void Create(ObjectKind kind, JsonObject body) =>
        Edit(kind, KubeObject.From(body), new { metadata = new { uid = $"{++_made}", creationTimestamp = KubeTime.Format(_facts.Now) } });

    private void EditCluster(object patch) => Edit(ObjectKind.Cluster, _facts.Cluster.Object, patch);

    private void Edit(string pod, object patch) => Edit(ObjectKind.Pod, _facts.Objects[(ObjectKind.Pod, pod)], patch);

    private void Edit(ObjectKind kind, KubeObject target, object patch) => _facts =
        _facts.With(kind, target.Name, KubeObject.From(MergePatch.Apply(target.ToNode(), JsonSerializer.SerializeToUtf8Bytes(patch))));
}
