using System.Text.RegularExpressions;
using Kapell.ApiServer.OpenApi;
using Kapell.Machinery.Schemas;
using Xunit;

namespace Kapell.Kube.Tests.Fields;

/// <summary>
/// Finds fields that the API server accepts but no component reads, which would silently do nothing. It compares the schema with the field
/// names in the components' source: each unread field needs a reason here.
/// </summary>
public sealed partial class UnreadFieldsTests
{
    private static readonly string[] Acting = ["Kapell.Core", "Kapell.Scheduler", "Kapell.Controllers", "Kapell.Kubelet"];

    /// <summary>Source paths to skip: code that only forbids fields or collects object references does not act on the fields.</summary>
    private static readonly string[] NotActing = ["/obj/", "/PodSecurity/", "/PodReferences.cs"];

    /// <summary>The unread pod fields, each with its reason. Fields nested in an unread field are not checked.</summary>
    private static readonly Dictionary<string, string> PodFields = new(StringComparer.Ordinal)
    {
        ["automountServiceAccountToken"] = "the API server's admission adds the volume",
        ["serviceAccount"] = "an old name of serviceAccountName: the API server keeps both the same",
        ["evictionResponders"] = "the API server clears it, as upstream does while its feature is off",
        ["containers.lifecycle.stopSignal"] = "the API server clears it, as upstream does while its feature is off",
        ["volumes.configMap.defaultUser"] = "the API server clears it, as upstream does while its feature is off",
        ["volumes.secret.defaultUser"] = "the API server clears it, as upstream does while its feature is off",
        ["volumes.downwardAPI.defaultUser"] = "the API server clears it, as upstream does while its feature is off",
        ["volumes.projected.defaultUser"] = "the API server clears it, as upstream does while its feature is off",
        ["containers.securityContext.windowsOptions"] = "for Windows only",
        ["securityContext.windowsOptions"] = "for Windows only",
        ["securityContext.seLinuxChangePolicy"] = "for volumes that are mounted with a label: the runtime labels files itself",
    };

    /// <summary>
    /// The supported volume types. The kubelet refuses all others by name, though their Secret references are still tracked.
    /// </summary>
    private static readonly string[] Volumes = ["name", "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "hostPath", "nfs",
        "persistentVolumeClaim", "projected", "secret"];

    /// <summary>The claim template is copied whole into a claim, so no code names its fields.</summary>
    private const string ClaimTemplate = "volumes.ephemeral.volumeClaimTemplate.";

    private static readonly string[] RefusedSources = ["volumes.projected.sources.clusterTrustBundle.",
        "volumes.projected.sources.podCertificate."];

    /// <summary>The kinds that controllers and network components act on. Fields of pod templates are checked with the pod.</summary>
    private static readonly string[] OtherKinds =
    [
        "apps.v1.Deployment", "apps.v1.ReplicaSet", "apps.v1.StatefulSet", "apps.v1.DaemonSet", "batch.v1.Job", "batch.v1.CronJob",
        "core.v1.Service",
        "core.v1.ReplicationController", "core.v1.Node", "core.v1.Namespace", "core.v1.PersistentVolumeClaim",
        "policy.v1.PodDisruptionBudget",
        "autoscaling.v2.HorizontalPodAutoscaler", "networking.v1.NetworkPolicy", "networking.v1.Ingress", "discovery.v1.EndpointSlice",
        "storage.v1.StorageClass",
    ];

    private const string Meta = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

    private static readonly Dictionary<string, string> OtherFields = new(StringComparer.Ordinal)
    {
        ["StatefulSet.spec.volumeClaimTemplates.spec.dataSource.apiGroup"] = "storage drivers read it, and ours refuses any source",
        ["StatefulSet.spec.volumeClaimTemplates.spec.dataSourceRef.apiGroup"] = "storage drivers read it, and ours refuses any source",
        ["PersistentVolumeClaim.spec.dataSource.apiGroup"] = "storage drivers read it, and ours refuses any source",
        ["PersistentVolumeClaim.spec.dataSourceRef.apiGroup"] = "storage drivers read it, and ours refuses any source",
        ["Job.spec.manualSelector"] = "the API server makes the selector",
        ["Job.spec.scheduling"] = "the API server clears it, as upstream does while its feature is off",
        ["CronJob.spec.jobTemplate.spec.manualSelector"] = "the API server refuses it",
        ["CronJob.spec.jobTemplate.spec.scheduling"] = "the API server clears it, as upstream does while its feature is off",
        ["Service.spec.ipFamilyPolicy"] = "the API server gives the addresses",
        ["Service.spec.loadBalancerIP"] = "upstream leaves it to the balancer, and ours gives the addresses of nodes",
        ["Node.spec.configSource"] = "upstream does nothing with it any more",
        ["Node.spec.externalID"] = "upstream does nothing with it any more",
        ["Node.spec.podPreemptionPolicy"] = "the API server clears it, as upstream does while its feature is off",
        ["PodDisruptionBudget.spec.unhealthyPodEvictionPolicy"] = "the API server grants evictions",
        ["Ingress.spec.defaultBackend.resource.apiGroup"] = "for controllers that serve other things than services",
        ["EndpointSlice.endpoints.deprecatedTopology"] = "from before v1: nobody may set it",
        ["StorageClass.allowVolumeExpansion"] = "the API server lets claims grow or not",
        ["StorageClass.parameters"] = "storage drivers read them",
    };

    [Fact]
    public void Every_field_of_workload_and_network_kinds_is_read_or_has_a_reason()
    {
        HashSet<string> names = NamesInSource([.. Acting, "Kapell.Network", "Kapell.Traffic"]);
        List<string> unread = [];
        foreach (string kind in OtherKinds)
        {
            HashSet<string> seen = [Meta, "io.k8s.api.core.v1.PodTemplateSpec", "io.k8s.api.core.v1.PersistentVolumeClaimStatus",
                $"io.k8s.api.{kind}Status"];
            Walk(BuiltinSchemas.Set.Get("io.k8s.api." + kind), kind.Split('.')[^1] + ".", names, seen, unread);
        }

        Compare(unread, OtherFields);
    }

    [Fact]
    public void Every_field_of_a_pod_is_read_or_has_a_reason()
    {
        HashSet<string> names = NamesInSource(Acting);
        List<string> unread = [];
        Walk(BuiltinSchemas.Set.Get("io.k8s.api.core.v1.PodSpec"), "", names, [], unread);
        Compare(unread.Where(f => !IsRefusedVolume(f)), PodFields);
    }

    private static void Compare(IEnumerable<string> unread, Dictionary<string, string> reasons)
    {
        string[] fresh = [.. unread.Except(reasons.Keys)], old = [.. reasons.Keys.Except(unread)];
        Assert.True(fresh.Length == 0, "read these fields, refuse them, or say above why nobody has to:\n" + string.Join('\n', fresh));
        Assert.True(old.Length == 0, "these are read by now: take them out of the list above:\n" + string.Join('\n', old));
    }

    private static bool IsRefusedVolume(string field) =>
        (field.StartsWith("volumes.", StringComparison.Ordinal) && !Volumes.Contains(field.Split('.')[1]))
        || field.StartsWith(ClaimTemplate, StringComparison.Ordinal)
        || RefusedSources.Any(s => field.StartsWith(s, StringComparison.Ordinal));

    private static void Walk(TypeSchema type, string path, HashSet<string> names, HashSet<string> seen, List<string> unread)
    {
        if (!seen.Add(type.Name))
        {
            return; // This type was already checked for an earlier field.
        }

        foreach (FieldSchema field in type.Fields)
        {
            string here = path + field.Name;
            if (!names.Contains(field.Name))
            {
                unread.Add(here);
            }
            else if ((field.Value.Type ?? field.Value.Items?.Type) is { } inner)
            {
                Walk(inner, here + ".", names, seen, unread);
            }
        }
    }

    private static HashSet<string> NamesInSource(string[] projects)
    {
        DirectoryInfo root = new(AppContext.BaseDirectory);
        while (!File.Exists(Path.Combine(root.FullName, "Kapell.slnx")))
        {
            root = root.Parent ?? throw new InvalidOperationException("this test runs inside the repository");
        }

        string[] files =
        [
            .. projects.SelectMany(p => Directory.EnumerateFiles(Path.Combine(root.FullName, "src", "kubernetes", p), "*.cs",
                SearchOption.AllDirectories))
                .Where(f => !Array.Exists(NotActing, p => f.Contains(p, StringComparison.Ordinal))),
        ];
        Assert.NotEmpty(files);
        return [.. files.SelectMany(f => Names().Matches(File.ReadAllText(f)).Select(m => m.Groups[1].Value))];
    }

    [GeneratedRegex("\"([A-Za-z0-9]+)\"")]
    private static partial Regex Names();
}
