using System.Text.Json.Nodes;
using k8s.Models;
using Kapell.Client;
using Kapell.Client.Models;
using Kapell.Client.Operators;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Kapell.Testing;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class OperatorTests
{
    private static readonly TestClusterOptions ApiOnly = new() { ApiServerOnly = true };
    private static readonly ObjectKey Key = new("default", "a");

    [Fact]
    public async Task A_controller_repairs_owned_objects_and_retries_its_finalizer()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(ApiOnly);
        KubeClient client = cluster.CreateClient();
        using CancellationTokenSource stop = new();
        int cleanUps = 0;
        Task running = new KubeController(client, cluster.Clock, NullLoggerFactory.Instance)
        {
            Name = "test", Resource = Resources.ServiceAccounts, Owns = [Resources.ConfigMaps], Namespace = "default",
            Finalizer = new("example.com/test", (_, _) => ++cleanUps < 3 ? throw new IOException("not yet") : Task.CompletedTask),
            Reconcile = async (account, token) =>
            {
                await client.ApplyAsync(new V1ConfigMap { Metadata = new() { Name = account.Name } }, "test", account, token);
                return ReconcileResult.Done;
            },
        }.RunAsync(stop.Token);
        await cluster.ApplyAsync("{apiVersion: v1, kind: ServiceAccount, metadata: {name: a, finalizers: [example.com/other]}}");
        V1ConfigMap child = await cluster.UntilAsync(() => client.GetAsync<V1ConfigMap>("default", "a"), static _ => true);
        V1OwnerReference owner = child.OwnerReferences().Single();
        Assert.Equal(("v1", "ServiceAccount", true), (owner.ApiVersion, owner.Kind, owner.Controller));

        Assert.True(await client.DeleteIfExistsAsync(Resources.ConfigMaps, Key));
        await cluster.UntilAsync(() => client.GetAsync<V1ConfigMap>("default", "a"), again => again.Uid() != child.Uid());
        await client.DeleteIfExistsAsync(Resources.ServiceAccounts, Key);
        await cluster.UntilAsync(() => client.GetAsync<V1ServiceAccount>("default", "a"),
            static a => a.Finalizers() is ["example.com/other"]);
        Assert.True(cleanUps >= 3);
        await stop.CancelAsync();
        await running;
    }

    [Fact]
    public async Task Writes_from_a_stale_read_are_refused()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(ApiOnly);
        KubeClient client = cluster.CreateClient();
        JsonObject service = new V1Service
        {
            Metadata = new() { NamespaceProperty = "default", Name = "a" },
            Spec = new() { Type = "LoadBalancer", Ports = [new() { Port = 80 }] },
        }.ToNode();
        JsonObject status = JsonNode.Parse("""{"loadBalancer": {"ingress": [{"hostname": "a.example.com"}]}}""")!.AsObject();
        KubeObject stale = await client.ApplyAsync(Resources.Services, service, "test");
        KubeObject written = await client.ApplyStatusAsync(Resources.Services, stale, status, "test");
        Assert.Equal("a.example.com", written.As<V1Service>().Status.LoadBalancer.Ingress.Single().Hostname);
        Assert.True((await Assert.ThrowsAsync<StatusException>(() => client.AddFinalizerAsync(Resources.Services, stale, "a.b/c")))
            .IsConflict);

        await client.DeleteIfExistsAsync(Resources.Services, Key);
        Assert.False(await client.DeleteIfExistsAsync(Resources.Services, Key));
        await client.ApplyAsync(Resources.Services, service, "test");
        await Assert.ThrowsAsync<StatusException>(() => client.ApplyStatusAsync(Resources.Services, stale, status, "test"));
    }

    [Fact]
    public void An_object_has_one_controller_in_its_own_namespace()
    {
        static KubeObject Owner(string ns, string uid) =>
            KubeObject.From(new V1Secret { Metadata = new() { NamespaceProperty = ns, Name = "o", Uid = uid } }.ToNode());
        JsonObject child = new JsonObject().OwnedBy(Owner("a", "1")).OwnedBy(Owner("a", "1"));
        Assert.Single(child["metadata"]!["ownerReferences"]!.AsArray());
        Assert.Contains("only one controller", Assert.Throws<ArgumentException>(() => child.OwnedBy(Owner("a", "2"))).Message);
        Assert.Contains("finalizer", Assert.Throws<ArgumentException>(() => child.OwnedBy(Owner("b", "1"))).Message);
    }

    [Fact]
    public async Task The_config_is_taken_from_KUBECONFIG_then_the_pod_then_the_home_folder()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(ApiOnly);
        string folder = Path.GetDirectoryName(cluster.KubeconfigPath)!;
        Dictionary<string, string> variables = [];
        RestConfig Find() => ClusterConfig.Find(variables.GetValueOrDefault, folder, folder);
        Assert.Contains("set KUBECONFIG", Assert.Throws<KubeconfigException>(Find).Message);
        File.Copy(cluster.KubeconfigPath, Path.Combine(Directory.CreateDirectory(Path.Combine(folder, ".kube")).FullName, "config"));
        RestConfig usual = Find();
        Assert.Equal(cluster.Server, usual.Server);

        (variables["KUBERNETES_SERVICE_HOST"], variables["KUBERNETES_SERVICE_PORT"]) = ("::1", "443");
        Assert.Contains("automountServiceAccountToken", Assert.Throws<KubeconfigException>(Find).Message);
        await File.WriteAllTextAsync(Path.Combine(folder, "token"), "t");
        await File.WriteAllTextAsync(Path.Combine(folder, "namespace"), "mine\n");
        await File.WriteAllTextAsync(Path.Combine(folder, "ca.crt"), usual.Authorities!.ExportCertificatePems());
        Assert.Equal((new Uri("https://[::1]:443"), "mine"), (Find().Server, Find().Namespace));

        variables["KUBECONFIG"] = cluster.KubeconfigPath;
        Assert.Equal(cluster.Server, Find().Server);
    }
}
