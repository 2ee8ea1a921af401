using System.Text;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Volumes;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class HeldClaimsTests
{
    private static CancellationToken None => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_ready_pod_is_not_stopped_while_its_StatefulSet_waits_for_an_earlier_one()
    {
        static KubeObject Replica(int ordinal) => Parse($$"""
            {metadata: {namespace: default, name: db-{{ordinal}}, ownerReferences: [{kind: StatefulSet, name: db, controller: true}]},
             spec: {nodeName: one}, status: {conditions: [{type: Ready, status: 'True'}]} }
            """);
        await using LoopbackServer server = new();
        await server.StartAsync();
        await server.Client.CreateAsync(Resources.StatefulSets, "default", Parse("""
            {metadata: {name: db}, spec: {replicas: 2, selector: {matchLabels: {app: db}},
              template: {metadata: {labels: {app: db}}, spec: {containers: [{name: a, image: a}]}}}}
            """).ToNode(), None);

        await HeldClaims.RefuseIrreplaceableAsync(server.Client, Replica(0), None);
        UpException refusal =
            await Assert.ThrowsAsync<UpException>(() => HeldClaims.RefuseIrreplaceableAsync(server.Client, Replica(1), None));

        Assert.EndsWith("only once db-0 is ready", refusal.Why, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_pod_is_not_stopped_while_any_of_its_claims_is_lost_or_being_deleted()
    {
        KubeObject pod = Parse("""
            {metadata: {namespace: default, name: db, ownerReferences: [{kind: ReplicaSet, name: db, controller: true}]},
             spec: {nodeName: one, volumes: [{name: log, persistentVolumeClaim: {claimName: log}}]}}
            """);
        ObjectKey log = new("default", "log");
        await using LoopbackServer server = new();
        await server.StartAsync();
        await server.Client.CreateAsync(Resources.PersistentVolumeClaims, "default", Parse("""
            {metadata: {name: log, finalizers: [test/in-use]}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
            """).ToNode(), None);
        Task Check() => HeldClaims.RefuseIrreplaceableAsync(server.Client, pod, None);
        await Check();

        await server.Client.PatchAsync(Resources.PersistentVolumeClaims, log, PatchKind.Merge,
            Parse("{status: {phase: Lost}}").ToNode(), RequestOptions.For("status"), None);
        Assert.EndsWith("log has lost its volume", (await Assert.ThrowsAsync<UpException>(Check)).Why, StringComparison.Ordinal);

        await server.Client.DeleteAsync(Resources.PersistentVolumeClaims, log, new DeleteOptions(), None);
        Assert.Contains("default/log is being deleted", (await Assert.ThrowsAsync<UpException>(Check)).Why, StringComparison.Ordinal);
    }

    [Fact]
    public void Only_moves_of_ready_replicas_of_one_controller_wait_for_each_other()
    {
        static VolumeMove Move(string owner, string ready) => new(new ClaimGroup([], [Parse($$"""
            {metadata: {ownerReferences: [{uid: {{owner}} }]}, status: {conditions: [{type: Ready, status: '{{ready}}'}]} }
            """)]), "two", new Dictionary<LocalClaim, SavedCopy>());

        Assert.True(Move("db", "True").StopsReplicaOf(Move("db", "True")));
        Assert.False(Move("db", "True").StopsReplicaOf(Move("web", "True")));
        Assert.False(Move("db", "False").StopsReplicaOf(Move("db", "True")));
    }

    private static KubeObject Parse(string yaml) => KubeObject.From(YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!.AsObject());
}
