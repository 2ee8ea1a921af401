using System.Text;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Migration;
using Kapell.Cluster.Restoring;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class MigrationPlanTests
{
    [Theory]
    [InlineData("kube-system/deployments/coredns", "", false)]
    [InlineData("kube-system/configmaps/coredns-custom", "", true)]
    [InlineData("shop/deployments/coredns", "", true)]
    [InlineData("kube-system/deployments/sealed-secrets", "", true)]
    [InlineData("kube-system/secrets/sh.helm.release.v1.traefik.v1", "", false)]
    [InlineData("kube-system/secrets/one.node-password.k3s", "", false)]
    [InlineData("kube-system/secrets/traefik-dashboard-login", "", true)]
    [InlineData("kube-system/daemonsets/kube-vip-ds", "", false)]
    [InlineData("/clusterrolebindings/traefik", "subjects: [{namespace: kube-system}]", false)]
    [InlineData("/clusterrolebindings/traefik", "subjects: [{namespace: shop}]", true)]
    [InlineData("/clusterroles/system:metrics-server", "", false)]
    [InlineData("/clusterroles/system:vpa-actor", "", true)]
    [InlineData("skipped/secrets/a", "", false)]
    [InlineData("/validatingwebhookconfigurations/a", "webhooks: [{clientConfig: {service: {namespace: skipped}}}]", false)]
    [InlineData("/validatingwebhookconfigurations/a", "webhooks: [{clientConfig: {service: {namespace: shop}}}]", true)]
    [InlineData("/persistentvolumes/a", "spec: {claimRef: {namespace: shop, name: gone}}", false)]
    public void Only_the_users_objects_move(string path, string fields, bool moves) =>
        Assert.Equal(moves, Plan(Item(path, fields)).Moving.Count == 1);

    [Fact]
    public void A_workload_that_is_tied_to_an_old_node_is_named() => Assert.Contains("hostname=old", Assert.Single(Plan(
        Item("shop/deployments/a", "spec: {template: {spec: {nodeSelector: {kubernetes.io/hostname: old, kubernetes.io/os: linux}}}}"))
        .Notes), StringComparison.Ordinal);

    [Fact]
    public void Endpoints_move_although_a_Service_of_their_name_selects_pods_in_another_namespace()
    {
        BackupObject external = Item("shop/endpoints/db"), selected = Item("test/endpoints/db");
        MigrationPlan plan = Plan(external, selected, Item("shop/services/db"), Item("test/services/db", "spec: {selector: {a: b}}"));
        Assert.Contains(external, plan.Moving);
        Assert.DoesNotContain(selected, plan.Moving);
    }

    [Fact]
    public void A_volume_on_an_unknown_node_a_plugins_policy_and_a_paused_Deployment_are_obstacles()
    {
        BackupResource policies = new(new("cilium.io", "v2", "ciliumnetworkpolicies"), "CiliumNetworkPolicy", true, []);
        MigrationPlan plan = Plan(Item("/nodes/one"), Item("/nodes/two"), Item("shop/persistentvolumeclaims/a"),
            Item("/persistentvolumes/a", "spec: {hostPath: {path: /a}, claimRef: {namespace: shop, name: a}}"),
            Item("shop/policies/a") with { Resource = policies }, Item("shop/deployments/a", "spec: {paused: true}"));
        Assert.Matches("not tied to one.*not be enforced.*is paused", string.Join(' ', plan.Obstacles));
    }

    [Theory]
    [InlineData("10.43.0.1, 10.43.7.9, None", "10.43.0.0/16")]
    [InlineData("10.107.3.4, 10.96.0.1, 'fd00:1::5'", "10.96.0.0/12,fd00:1::/112")]
    public void Without_a_ServiceCIDR_the_range_follows_from_the_addresses(string addresses, string range) =>
        Assert.Equal(range, TargetCheck.ServiceRangeOf(Plan(Item("shop/services/a", $"spec: {{clusterIPs: [{addresses}]}}"))));

    [Theory]
    [InlineData("spec: {a: [1, 2], added: 1}", null)]
    [InlineData("spec: {a: [1, 3]}", "$.spec.a[1]")]
    [InlineData("spec: {}", "$.spec.a")]
    public void The_comparison_allows_only_additions(string live, string? difference) => Assert.Equal(difference,
        new MovedObject("one", new Dictionary<string, string>(), keepsAddresses: true)
            .Difference(Item("shop/things/a", "spec: {a: [1, 2]}"), Item("shop/things/a", live).Value));

    [Theory]
    [InlineData("", "Delete", false, false)]
    [InlineData("deletionTimestamp: '2027-01-01T00:00:00Z'", "Delete", false, true)]
    [InlineData("deletionTimestamp: '2027-01-01T00:00:00Z'", "Delete", true, true)]
    [InlineData("deletionTimestamp: '2027-01-01T00:00:00Z'", "Retain", false, true)]
    [InlineData("deletionTimestamp: '2027-01-01T00:00:00Z'", "Retain", true, false)]
    [InlineData("ownerReferences: [{uid: of-pod}]", "Delete", false, true)]
    public void A_claim_that_would_end_with_its_pod_is_an_obstacle(string metadata, string policy, bool isSkipped, bool isRefused)
    {
        const string Claim = "shop/persistentvolumeclaims/data", Pod = "spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}";
        BackupObject[] all =
        [
            Item("/namespaces/shop"), Item(Claim, "spec: {volumeName: v}", metadata),
            Item("/persistentvolumes/v", $"spec: {{persistentVolumeReclaimPolicy: {policy}}}"),
            Item("shop/pods/db", Pod, "uid: of-pod, ownerReferences: [{controller: true}]"),
        ];
        MigrationPlan plan = new(all, new HashSet<string>(isSkipped ? [Claim] : []), new HashSet<string>());
        Assert.Equal(isRefused, plan.Obstacles.Exists(static why => why.Contains("would end with that pod", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("ConfigMap", "data: {global-auth-url: 'http://login'}", true)]
    [InlineData("ConfigMap", "data: {whitelist-source-range: 192.0.2.0/24}", true)]
    [InlineData("ConfigMap", "data: {use-gzip: 'true'}", false)]
    [InlineData("Deployment", "spec: {args: ['--entryPoints.websecure.http.middlewares=login@file']}", true)]
    [InlineData("Deployment", "spec: {args: ['--entryPoints.web.address=:8000']}", false)]
    [InlineData("HelmChartConfig", "spec: {valuesContent: \"ports:\\n  web:\\n    middlewares:\\n    - login\"}", true)]
    [InlineData("HelmChartConfig", "spec: {valuesContent: 'middlewares: []'}", false)]
    [InlineData("HelmChartConfig", "spec: {valuesContent: \"middlewares: # for all\\n- login\"}", true)]
    [InlineData("ConfigMap", "data: {server-snippet: 'deny  all;'}", true)]
    [InlineData("ConfigMap", "data: {a: \"middlewares:\\r\\n- login\"}", true)]
    [InlineData("ConfigMap", "data: {a: 'middlewares   = [\"login\"]'}", true)]
    [InlineData("TLSOption", "spec: {clientAuth: {clientAuthType: RequireAndVerifyClientCert}}", true)]
    [InlineData("ConfigMap", "data: {a: 'middlewares: &guards'}", true)]
    [InlineData("ConfigMap", "data: {allow-snippet-annotations: 'true'}", false)]
    [InlineData("Service", "spec: {loadBalancerClass: tailscale}", true)]
    [InlineData("Service", "spec: {loadBalancerSourceRanges: [192.0.2.0/24]}", true)]
    public void A_guard_for_all_sites_is_not_dropped_silently(string kind, string fields, bool isLost)
    {
        BackupObject item = Item(kind == "TLSOption" ? "shop/things/mtls" : "kube-system/things/traefik", fields);
        item = item with { Resource = item.Resource with { Kind = kind } };
        Assert.Equal(isLost, Plan(item, Item("shop/ingresses/web")).LostGuards([]).Any());
        Assert.Empty(Plan(item).LostGuards([]));
    }

    [Fact]
    public void An_internal_class_that_gets_the_public_addresses_is_named()
    {
        MigrationPlan plan = Plan(Item("shop/ingresses/web"),
            Item("shop/ingresses/admin", "spec: {ingressClassName: lan}", "annotations: {a/denylist-source-range: 192.0.2.1}"));
        Assert.Empty(plan.LostGuards(["nginx"]));
        Assert.Contains("shop/admin", Assert.Single(plan.LostGuards(["nginx", "lan=nginx"])), StringComparison.Ordinal);
    }

    [Fact]
    public void Saved_objects_are_encrypted_and_those_of_an_earlier_release_still_load()
    {
        using TestFolder folder = new();
        MigrationRecord record = new(new ClusterLayout(folder.Path));
        folder.Write("migration/objects.jsonl", """
            {"group":"","version":"v1","resource":"secrets","kind":"Secret","builtIn":true,"object":{"data":{"password":"c2VzYW1l"}}}
            """);
        SourceObjects.Save(record, SourceObjects.Load(record));
        Assert.DoesNotContain("c2VzYW1l", File.ReadAllText(record.ObjectsFile), StringComparison.Ordinal);
        Assert.Equal("c2VzYW1l", Assert.Single(SourceObjects.Load(record)).Value.Root.Get("data").Text("password"));
        record.Delete();
        Assert.Empty(Directory.GetFiles(folder.Path, "*", SearchOption.AllDirectories));
    }

    private static MigrationPlan Plan(params BackupObject[] all) => new(all, new HashSet<string> { "skipped" }, new HashSet<string>());

    private static BackupObject Item(string path, string fields = "", string metadata = "")
    {
        string[] words = path.Split('/');
        string yaml = $"apiVersion: v1\nkind: Any\nmetadata: {{namespace: '{words[0]}', name: '{words[2]}', {metadata}}}\n{fields}";
        KubeObject value = KubeObject.From(ManifestFiles.Parse(Encoding.UTF8.GetBytes(yaml), path)[0]);
        return new BackupObject(new BackupResource(new("", "v1", words[1]), "Any", words[0].Length > 0, []), value, IsNamed: false);
    }
}
