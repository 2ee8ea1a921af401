using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Moving;

/// <summary>The refusals, the repetition and the way back of <c>kapell migrate</c>, between clusters with simulated nodes.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Last)]
public sealed class MigrationTests
{
    private const string Application = """
        {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
        ---
        {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: shop}, imagePullSecrets: [{name: login}]}
        ---
        apiVersion: v1
        kind: Service
        metadata: {name: web, namespace: shop}
        spec: {type: NodePort, ports: [{port: 80, nodePort: 30080}]}
        ---
        {apiVersion: v1, kind: ConfigMap, metadata: {name: coredns, namespace: kube-system}}
        ---
        apiVersion: v1
        kind: PersistentVolume
        metadata: {name: shared}
        spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], persistentVolumeReclaimPolicy: Delete, hostPath: {path: /tmp/nas}}
        ---
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: files, namespace: shop}
        spec: {volumeName: shared, storageClassName: "", accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
        ---
        apiVersion: v1
        kind: Pod
        metadata: {name: bare, namespace: shop}
        spec: {nodeSelector: {a: b}, containers: [{name: a, image: a}], volumes: [{name: a, persistentVolumeClaim: {claimName: files}}]}
        """;

    private const string Pods = "kubectl -n shop get pods";

    [Fact(Explicit = true)]
    public async Task The_pods_run_on_one_side_at_most_through_refusals_a_failure_and_the_way_back()
    {
        await using PortableCluster source = new("--service-cidr=10.43.0.0/16"), target = new("--service-cidr=10.44.0.0/16");
        await Task.WhenAll(source.StartAsync(Programs.Kapell), target.StartAsync(Programs.Kapell));
        Shell old = new("env", $"KUBECONFIG={source.DataFolder}/kubeconfig", $"HOME={source.Folder.Path}");
        Shell moved = new("env", $"KUBECONFIG={target.DataFolder}/kubeconfig", $"HOME={target.Folder.Path}");
        string migrate = $"'{Programs.Kapell}' migrate --yes --from {source.DataFolder}/kubeconfig --data-dir {target.DataFolder}";
        await old.UntilAsync($"kubectl apply -f {source.Folder.Write("shop.yaml", "---\n" + Application)}");
        await old.RunAsync("kubectl -n shop create deployment web --image=web");
        await ApplyPricesAsync(old, "3");
        await old.UntilAsync("Bound", "kubectl -n shop get pvc");
        await old.UntilAsync("web-.*Running", Pods);

        await old.RefusesAsync("own cluster", $"{migrate} --data-dir {source.DataFolder}");
        await old.RefusesAsync("no migration to undo", $"{migrate} --undo");
        await old.RefusesAsync("has no namespaces/shpo", $"{migrate} --skip shpo");
        await old.RefusesAsync("shop/bare mounts a claim", migrate);
        await old.RunAsync("kubectl -n shop delete pod bare");
        await old.RefusesAsync("outside this cluster's range", migrate);
        migrate += " --new-addresses --in-place shared";
        await old.SaysAsync(@"shop/deployments.apps/web[\s\S]*Left out[\s\S]*kube-system/configmaps/coredns", $"{migrate} --dry-run");
        await old.SaysAsync("No resources", "kubectl get quota -A");

        await moved.RunAsync("kubectl create service nodeport taken --tcp=80 --node-port=30080");
        await old.RefusesAsync("shop/services/web failed", migrate);
        await old.SaysAsync("No resources", Pods);
        await moved.SaysAsync("No resources", Pods);
        await moved.RunAsync("kubectl delete service taken");

        string fence = source.Folder.Write("quota.json", await old.RunAsync("kubectl get quota kapell-migrate -o json"));
        await old.RunAsync("kubectl delete quota kapell-migrate");
        await old.RefusesAsync("was resumed", migrate);
        await old.RunAsync($"kubectl create -f {fence}");

        await old.SaysAsync("moved and compared", migrate);
        await old.SaysAsync("has finished", migrate);
        await moved.UntilAsync("web-.*Running", Pods);
        await old.SaysAsync("No resources", Pods);
        await moved.SaysAsync("Retain +Bound +shop/files", "kubectl get pv shared");
        await moved.SaysAsync("login", "kubectl -n shop get serviceaccount default -o yaml");
        await moved.SaysAsync(await OwnerAsync(moved), "kubectl -n shop get configmap prices -o jsonpath={.metadata.ownerReferences}");
        await ApplyPricesAsync(moved, "4"); // conflicts unless the field managers have moved

        await old.SaysAsync("starts its pods again", $"{migrate} --undo");
        await moved.SaysAsync("No resources", Pods);
        await old.UntilAsync("web-.*Running", Pods);
        await old.RefusesAsync("exists in both clusters", migrate);
    }

    private static Task<string> OwnerAsync(Shell cluster) => cluster.RunAsync("kubectl -n shop get deploy web -o jsonpath={.metadata.uid}");

    private static async Task ApplyPricesAsync(Shell cluster, string tea) =>
        await cluster.RunAsync("echo \"$1\" | kubectl -n shop apply --server-side -f -", $$"""
            apiVersion: v1
            kind: ConfigMap
            metadata:
              name: prices
              ownerReferences: [{apiVersion: apps/v1, kind: Deployment, name: web, uid: {{await OwnerAsync(cluster)}} }]
            data: {tea: "{{tea}}"}
            """);
}
