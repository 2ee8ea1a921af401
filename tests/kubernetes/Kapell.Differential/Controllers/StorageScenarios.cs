using Kapell.Differential.Harness;
using static Kapell.Differential.Controllers.Phrases;

namespace Kapell.Differential.Controllers;

/// <summary>Scenarios for volumes and devices, and the claims to them.</summary>
internal static class StorageScenarios
{
    public static string[] Claims(Random random)
    {
        string Supply(int size) => $"create PersistentVolume/NS-v{size} " + Spec(
            Volume(size, random.Pick("ReadWriteOnce", "ReadWriteOnce", "ReadWriteOnce, ReadWriteMany")),
            "persistentVolumeReclaimPolicy: " + random.Pick("Retain", "Delete"), random.Maybe("volumeMode: Block", 6),
            random.Maybe($"claimRef: {{namespace: NS, name: c{size}}}", 4));

        string[][] Choices()
        {
            string name = $"c{random.Next(1, 4)}";
            string claim = "PersistentVolumeClaim/" + name;
            string volume = $"NS-v{random.Next(1, 5)}";
            string ephemeral = $"volumes: [{{name: v, ephemeral: {{volumeClaimTemplate: {Spec(Claim(2))}}}}}]";
            string demand = $"create {claim} " + Spec(
                Claim(random.Next(1, 5), random.Pick("ReadWriteOnce", "ReadWriteMany")), random.Maybe("volumeName: " + volume, 4));
            return
            [
                [demand], [demand, $"create Pod/{name} " + Pod([Mount(name)], Scheduled), "provision"],
                ["create Pod/e " + Pod([ephemeral], Scheduled), "provision"],
                ["delete " + random.AnyPod(), "reap"], [$"patch {claim} " + Metadata("finalizers: null"), "delete " + claim],
                ["delete PersistentVolume/" + volume, $"patch PersistentVolume/{volume} " + Metadata(random.Maybe("finalizers: null"))],
            ];
        }

        string storage = Map(
            "provisioner: " + random.Pick("disk.test", "kubernetes.io/no-provisioner"),
            "volumeBindingMode: " + random.Pick("Immediate", "WaitForFirstConsumer"));
        string volumes = string.Join("; ", Enumerable.Range(1, 4).Select(Supply));
        return [Node(0), "create StorageClass/NS " + storage, volumes, .. random.Walk(9, Choices), "provision"];
    }

    public static string[] Attachments(Random random)
    {
        const string Attributes = "volumeAttributesClassName: NS";
        string mode = random.Pick("ReadWriteOnce", "ReadWriteMany");
        string managed = Metadata("annotations: {volumes.kubernetes.io/controller-managed-attach-detach: 'true'}");
        string User(int number) => $"create Pod/p{number} " + Pod([Mount("c")], $"nodeName: NS-{random.Next(2)}");

        // Kapell waits a minute before it detaches a volume that its node has never reported in use.
        static string InUse(string name) => $"status Node/NS-0 {{volumesInUse: [{name}]}}; status Node/NS-1 {{volumesInUse: [{name}]}}";
        string[] Leave() => [InUse("kubernetes.io/csi/disk.test^NS-1"), "delete " + random.AnyPod(), "reap", InUse(""), "attach"];

        return
        [
            Nodes(2), $"patch Node/NS-0 {managed}; patch Node/NS-1 {managed}",
            "create VolumeAttributesClass/NS {driverName: disk.test, parameters: {speed: high}}",
            "create PersistentVolume/NS " + Spec(Volume(1, mode), Attributes),
            "create PersistentVolumeClaim/c " + Spec(Claim(1, mode), Attributes),
            "patch VolumeAttributesClass/NS " + Metadata("finalizers: null"), "delete VolumeAttributesClass/NS",
            User(0), "attach; start",
            .. random.Walk(4, () => [[User(random.Next(3)), "attach; start"], Leave()]),
        ];
    }

    public static string[] Devices(Random random)
    {
        string template = "create ResourceClaimTemplate/t "
            + Spec("spec: {devices: {requests: [{name: r, exactly: {deviceClassName: NS}}]}}");
        string user = Pod(["resourceClaims: [{name: r, resourceClaimTemplateName: t}]"], random.Pick("nodeName: NS-0", Scheduled));
        return
        [
            Node(0), template, "create Pod/p0 " + user,
            .. random.Walk(7, () => [[$"create Pod/p{random.Next(3)} {user}"], [random.Mishap()], [random.Mishap(), "reap"]]),
        ];
    }

    private static string Volume(int size, string modes) =>
        $"storageClassName: NS, capacity: {{storage: {size}Gi}}, accessModes: [{modes}], "
        + $"csi: {{driver: disk.test, volumeHandle: NS-{size}}}";

    private static string Mount(string claim) => $"volumes: [{{name: v, persistentVolumeClaim: {{claimName: {claim}}}}}]";
}
