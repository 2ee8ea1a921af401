using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Tenants;
using Kapell.Component.Pki;
using Kapell.Core.Nodes;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Testing;
using Microsoft.Extensions.Time.Testing;
using Xunit;
using static Kapell.Cluster.Tests.Hosting.ManagingCluster;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary>Lists what the manager and a router may do. <see cref="ManagerTests"/> lists what a tenant's pods get.</summary>
public sealed class HostingRightsTests
{
    private const string Refusal = "hosting-manager.kapell.io";
    private const string Foreign = """
        apiVersion: kapell.io/v1alpha1
        kind: Cluster
        metadata: {name: x}
        ---
        {apiVersion: v1, kind: ServiceAccount, metadata: {name: x}}
        ---
        {apiVersion: v1, kind: Pod, metadata: {name: x}, spec: {containers: [{name: a, image: a}]}}
        ---
        {apiVersion: v1, kind: Secret, metadata: {name: x}}
        ---
        {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: x},
          spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
        ---
        {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: x}, spec: {podSelector: {}}}
        ---
        {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: x}, spec: {minAvailable: 1}}
        ---
        {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: "kapell:hosting"},
          roleRef: {kind: ClusterRole, name: "kapell:hosting"}, subjects: [{kind: User, name: "system:kapell-hosting"}]}
        """;

    private static readonly CancellationToken None = CancellationToken.None;
    private static readonly RequestOptions DryRun = new() { DryRun = true };
    private static readonly (string Right, string Reason)[] OfManager =
    [
        ("get,list,watch,patch clusters", "follows them, and notes each one's volume in an annotation"),
        ("patch clusters/status", "reports; a router also wakes a cluster this way"),
        ("update clusters/finalizers", "owner references with blockOwnerDeletion"),
        ("get,list,watch,create,patch,delete pods,persistentvolumeclaims", "replicas, nodes, copies and trials"),
        ("patch pods/resize", "requests follow the use"),
        ("get,list,watch,create,patch secrets", "keys, kubeconfigs and join tokens. RBAC cannot limit reads to a label"),
        ("get,list,watch namespaces", "the administrator's labels and annotations"),
        ("list,watch limitranges", "fits pods and claims into them"),
        ("list resourcequotas", "checks that a pod's successor has room"),
        ("create,patch events", "tells its steps"),
        ("get,list,watch,create,patch networkpolicies", "fences the tenants"),
        ("get,list,watch,create,patch,delete poddisruptionbudgets", "keeps drains from quorums and volumes"),
        ("create leases", "the election. RBAC cannot limit a creation to a name"),
        ("get,update leases kapell-hosting", "the election"),
    ];

    [Fact]
    public async Task Only_a_clusters_own_token_calls_its_control_plane_and_a_routers_pass_does_not()
    {
        PodPort port = new(IPAddress.Loopback, TestKit.Ports.Next());
        await using IAsyncDisposable pod = await TenantPort.StartAsync(port.EndPoint, "own", (_, _, _) => Task.FromResult<JsonObject?>([]));
        Task InviteAsync(string token, bool usesTls) =>
            new TenantClient(TimeProvider.System).CallAsync(port with { UsesTls = usesTls }, token, TenantState.InvitePath, [], None);
        await SucceedsAsync(() => InviteAsync("own", usesTls: true));
        await SucceedsAsync(() => InviteAsync("own", usesTls: false)); // a manager of an earlier release
        foreach (string token in (string[])["neighbour", RouterPass.Of("own").Token])
        {
            await FailsAsync("not that of", () => InviteAsync(token, usesTls: false));
            await FailsAsync("does not answer", () => InviteAsync(token, usesTls: true)); // the handshake fails before the token is sent
        }
    }

    [Theory]
    [InlineData(true, " http 192.0.2.1:1", "relayed")]
    [InlineData(false, " http 192.0.2.1:1", "")]
    [InlineData(true, "", "")] // offers the way to the bucket, as the manager does
    public async Task A_routers_pass_opens_only_the_applications_of_its_cluster(bool isOwn, string request, string answer)
    {
        await using HostedTenant tenant = new();
        using TenantEgress pod = new(tenant.Settings, new FakeTimeProvider());
        pod.Applications = static (_, _, visitor) => visitor.WriteAsync("relayed"u8.ToArray(), None).AsTask();
        using TcpClient router = new("127.0.0.1", tenant.Settings.EgressPort);
        RouterPass pass = RouterPass.Of(isOwn ? tenant.Settings.Keys.Token : "neighbour");
        await router.GetStream().WriteAsync(TunnelProtocol.Line(pass.Token + request), None);
        using StreamReader reader = new(router.GetStream());
        Assert.Equal(answer, await reader.ReadToEndAsync(None).WaitAsync(TestKit.Wait.Deadline, None));
    }

    [Theory]
    [InlineData(ClusterUsers.Hosting)]
    [InlineData("system:serviceaccount:kube-system:kapell-hosting")]
    public async Task The_manager_has_the_listed_rights_and_changes_no_object_of_another(string user)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, None);
        await cluster.ApplyAsync(HostingManifest.ForAnyCluster("localhost/k:1", "localhost:7443", 7443), None);
        await cluster.ApplyAsync(Foreign, None);
        using KubeClient manager = new(Kubeconfig.Parse(cluster.KubeconfigFor(user), "", "test").ToRestConfig(), TimeProvider.System);
        ObjectKey foreign = new("default", "x");
        Task RefusesPatchAsync(GroupVersionResource resource, string patch, string part = "") => FailsAsync(Refusal,
            () => manager.PatchAsync(resource, foreign, PatchKind.Merge, JsonNode.Parse(patch)!, DryRun with { Subresource = part }, None));
        Task RefusesCreationAsync(GroupVersionResource resource, string body) =>
            FailsAsync(Refusal, () => manager.CreateAsync(resource, new ObjectKey("default", ""), JsonNode.Parse(body)!, DryRun, None));

        foreach (ObjectKind kind in (ObjectKind[])[ObjectKind.Pod, ObjectKind.Claim, ObjectKind.Budget])
        {
            await FailsAsync(Refusal, () => manager.DeleteAsync(LiveFacts.ResourceOf(kind), foreign, new() { DryRun = true }, None));
        }

        foreach (ObjectKind kind in Enum.GetValues<ObjectKind>().Except([ObjectKind.Cluster]))
        {
            await RefusesPatchAsync(LiveFacts.ResourceOf(kind), """{"metadata": {"labels": {"kapell.io/cluster": "x"}}}""");
        }

        await RefusesPatchAsync(Resources.Pods, "{}", "resize");
        await RefusesPatchAsync(HostedCluster.Resource, """{"spec": {"deletionProtection": false}}""");
        await RefusesCreationAsync(Resources.Leases, """{"metadata": {"name": "kube-scheduler"}}""");
        await RefusesCreationAsync(Resources.Secrets, """
            {"metadata": {"name": "y", "labels": {"kapell.io/cluster": "x"}, "annotations": {"kubernetes.io/service-account.name": "x"}},
             "type": "kubernetes.io/service-account-token"}
            """);
        await RefusesCreationAsync(Resources.Pods, """
            {"metadata": {"name": "y", "labels": {"kapell.io/cluster": "x"}},
             "spec": {"serviceAccountName": "x", "containers": [{"name": "a", "image": "a"}]}}
            """);

        GroupVersionResource roles = new("rbac.authorization.k8s.io", "v1", "clusterroles");
        KubeObject role = await cluster.Client.GetAsync(roles, new ObjectKey("", HostingManifest.Role), None);
        string[] fields = ["verbs", "resources", "resourceNames"];
        Assert.Equal(OfManager.Select(static r => r.Right),
            role.Root.Items("rules").Select(rule => string.Join(' ', fields.Select(f => string.Join(',', rule.Items(f)))).Trim()));
    }
}
