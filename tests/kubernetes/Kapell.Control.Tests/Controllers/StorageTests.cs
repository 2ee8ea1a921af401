using Kapell.Control.Tests.Bench;
using Kapell.Controllers.ResourceClaims;
using Kapell.Controllers.Running;
using Kapell.Controllers.StorageMigrations;
using Kapell.Controllers.Volumes;
using Kapell.Kubelet.LocalPath;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the volume and device controllers.</summary>
public sealed class StorageTests
{
    private const string Claim = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}";

    [Theory]
    [Troubles]
    public void Volumes_and_claims(Trouble trouble) => Story.Tell(trouble, "persistentvolumes persistentvolumeclaims",
        [VolumeBinder.Create, VolumeProtection.CreateForClaims, VolumeProtection.CreateForVolumes], static story => story
        .Then("two volumes, claims of a class, of none and of one that makes volumes", static c =>
        {
            c.Create("{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast}, provisioner: example.com/fast}");
            c.Create("{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: late}, provisioner: example.com/late, "
                + "volumeBindingMode: WaitForFirstConsumer}");
            c.Create(Volume("small", "1Gi"));
            c.Create(Volume("large", "5Gi"));
            c.Create($"{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: plain}}, spec: {{storageClassName: '', "
                + $"{Claim}}}}}");
            c.Create($"{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: made}}, spec: {{storageClassName: fast, "
                + $"{Claim}}}}}");
            c.Create($"{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: waits}}, spec: {{storageClassName: late, "
                + $"{Claim}}}}}");
            c.Create($"{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: wrong}}, spec: {{storageClassName: none, "
                + $"{Claim}}}}}");
        })
        .Then("the provisioner made a volume; a pod's node is chosen", static c =>
        {
            c.AddNode("n1");
            c.Create(Volume("pv-made", "1Gi",
                $"storageClassName: fast, claimRef: {{namespace: default, name: made, uid: {c.Get("persistentvolumeclaims/made").Uid}}}, "
                    + $""));
            c.Change("persistentvolumeclaims/waits", "{metadata: {annotations: {volume.kubernetes.io/selected-node: n1}}}");
        })
        .Then("a pod uses the claim, which is deleted", static c =>
        {
            c.Create("{apiVersion: v1, kind: Pod, metadata: {name: user}, spec: {nodeName: n1, containers: [{name: a, image: a}], volumes: "
                + "[{name: v, persistentVolumeClaim: {claimName: plain}}]}}");
            c.Delete("persistentvolumeclaims/plain");
        })
        .Then("the pod has ended", static c => c.SetStatus("pods/user", "{phase: Succeeded}"))
        .Then("the pod is deleted", static c => c.Delete("pods/user"))
        .Then("the released volume is deleted; another is lost", static c =>
        {
            c.Delete("persistentvolumes/small");
            c.Delete("persistentvolumes/pv-made");
            c.Change("persistentvolumes/pv-made", "{metadata: {finalizers: null}}");
        }));

    [Theory]
    [Troubles]
    public void Classes_of_attributes(Trouble trouble) => Story.Tell(trouble, "volumeattributesclasses persistentvolumeclaims",
        [AttributesClassProtection.Create], static story => story
        .Then("a claim uses a class", static c =>
        {
            c.Create("{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: fast}, driverName: a.example, "
                + "parameters: {a: b}}");
            c.Create("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {volumeAttributesClassName: fast, "
                + Claim + "}}");
        })
        .Then("the class is deleted", static c => c.Delete("volumeattributesclasses/fast"))
        .Then("the claim goes", static c =>
        {
            c.Change("persistentvolumeclaims/data", "{metadata: {finalizers: null}}");
            c.Delete("persistentvolumeclaims/data");
        }));

    [Theory]
    [Troubles]
    public void Volumes_of_folders(Trouble trouble)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-volumes-");
        try
        {
            Story.Tell(trouble, "persistentvolumeclaims",
                [VolumeBinder.Create, VolumeProtection.CreateForClaims, VolumeProtection.CreateForVolumes, c => new Folders(c, folder)],
                story =>
            {
                int kept = new DeletedVolumes(folder.FullName).List().Count; // by the same story without the trouble
                story.Then("a claim wants a folder", static c =>
                {
                    c.Create("{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: local}, provisioner: "
                        + LocalPathProvisioner.Provisioner + "}");
                    c.Create("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {storageClassName: local, "
                        + Claim + "}}");
                });
                Assert.Single(folder.GetDirectories("pvc-*"));
                story.Then("it is deleted", static c => c.Delete("persistentvolumeclaims/data"));
                Assert.Empty(folder.GetDirectories("pvc-*"));
                Assert.Equal(kept + 1, new DeletedVolumes(folder.FullName).List().Count);
                Assert.Empty(story.Cluster.List("persistentvolumes"));
            }, chance: "ExternalProvisioning");
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    [Theory]
    [InlineData("n1")]
    [InlineData("n2")] // The volume has moved to n1 after the restored time.
    public void A_volume_that_a_restore_has_brought_back_gets_its_folder_without_a_pod(string node)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-volumes-");
        try
        {
            string own = folder.CreateSubdirectory("pvc-a").FullName;
            File.WriteAllText(Path.Combine(own, "invoices"), "all");
            new DeletedVolumes(folder.FullName).TryKeep("pvc-a", "00000000-0000-0000-0000-000000000001", DateTimeOffset.MaxValue);
            using FakeCluster cluster = new(c => new Folders(c, folder));

            cluster.Create($$"""
                apiVersion: v1
                kind: PersistentVolume
                metadata: {name: pvc-a, annotations: {pv.kubernetes.io/provisioned-by: {{LocalPathProvisioner.Provisioner}} } }
                spec:
                  capacity: {storage: 1Gi}
                  accessModes: [ReadWriteOnce]
                  local: {path: {{own}} }
                  claimRef: {namespace: default, name: archive, uid: '00000000-0000-0000-0000-000000000001'}
                  nodeAffinity: {{VolumeHold.Affinity(node, hold: null).ToJsonString()}}
                """);
            cluster.SetStatus("persistentvolumes/pvc-a", "{phase: Bound}");
            cluster.Settle();

            Assert.True(File.Exists(Path.Combine(own, "invoices")));
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    [Theory]
    [Troubles]
    public void Migrations(Trouble trouble) => Story.Tell(trouble, "storageversionmigrations secrets", [StorageMigrationController.Create],
        static story => story.Then("secrets are to be written again", static c =>
        {
            c.Create("{apiVersion: v1, kind: Secret, metadata: {name: a}}");
            c.Create("{apiVersion: storagemigration.k8s.io/v1, kind: StorageVersionMigration, metadata: {name: secrets}, "
                + "spec: {resource: {group: '', resource: secrets}}}");
        }));

    [Theory]
    [Troubles]
    public void Attached_and_ephemeral_volumes(Trouble trouble) =>
    Story.Tell(trouble, "volumeattachments persistentvolumeclaims", [VolumeAttacher.Create, EphemeralVolumeController.Create],
        static story => story
        .Then("a pod with a volume of a driver, and one of its own", static c =>
        {
            c.AddNode("n1");
            c.Create("{apiVersion: v1, kind: PersistentVolume, metadata: {name: disk}, spec: {capacity: {storage: 1Gi}, accessModes: "
                + "[ReadWriteOnce], csi: {driver: example.com, volumeHandle: h1}}}");
            c.Create($"{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data}}, spec: {{volumeName: disk, {Claim}}}}}");
            c.Create($"{{apiVersion: v1, kind: Pod, metadata: {{name: user}}, spec: {{nodeName: n1, containers: [{{name: a, image: a}}], "
                + $"volumes: [{{name: v, persistentVolumeClaim: {{claimName: data}}}}, {{name: own, ephemeral: {{volumeClaimTemplate: "
                + $"{{metadata: {{labels: {{a: b}}}}, spec: {{{Claim}}}}}}}}}]}}}}");
        })
        .Then("the pod goes while the node still has the volume", static c =>
        {
            c.SetStatus("nodes/n1", "{volumesInUse: ['kubernetes.io/csi/example.com^h1']}");
            c.Delete("pods/user", "{gracePeriodSeconds: 0}");
        })
        .Then("the node has let go", static c => c.SetStatus("nodes/n1", "{volumesInUse: null}")));

    [Theory]
    [Troubles]
    public void Device_claims(Trouble trouble) =>
    Story.Tell(trouble, "resourceclaims pods", [ResourceClaimController.Create], static story => story
        .Then("a pod describes a claim, whose template comes late", static c =>
        {
            c.Create("{apiVersion: v1, kind: Pod, metadata: {name: train}, spec: {resourceClaims: [{name: gpu, resourceClaimTemplateName: "
                + "gpu}], containers: [{name: a, image: a}]}}");
            c.Settle();
            c.Create("{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: gpu}, spec: {spec: {devices: "
                + "{requests: [{name: r, exactly: {deviceClassName: gpu}}]}}}}");
        })
        .Then("the scheduler gave it a device", static c =>
        {
            string claim = c.List("resourceclaims")[0].Name;
            c.Change("resourceclaims/" + claim, "{metadata: {finalizers: [resource.kubernetes.io/delete-protection]}}");
            c.SetStatus("resourceclaims/" + claim,
                $"{{allocation: {{devices: {{results: [{{request: r, driver: a.example.com, pool: p, device: d}}]}}}}, reservedFor: "
                    + $"[{{resource: pods, name: train, uid: {c.Get("pods/train").Uid}}}]}}");
        })
        .Then("the pod has ended", static c => c.SetStatus("pods/train", "{phase: Succeeded}")));

    private static string Volume(string name, string size, string more = "") =>
        $"{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{{more}capacity: {{storage: {size}}}, accessModes: "
            + $"[ReadWriteOnce], persistentVolumeReclaimPolicy: Retain, hostPath: {{path: /a}}}}}}";

    private sealed class Folders(ControllerContext context, DirectoryInfo folder) : IController
    {
        private readonly LocalPathProvisioner _provisioner = new(context.ClientFor("local-path"), context.Informers,
            context.RecorderFor("local-path", context.ClientFor("local-path")), "n1", folder.FullName, context.Time,
            context.LogFor("local-path"));

        public Task RunAsync(CancellationToken cancellation) => _provisioner.RunAsync(cancellation);
    }
}
