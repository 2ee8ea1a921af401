using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Story.Diagnosis;

/// <summary>Finds why a PersistentVolumeClaim has no volume.</summary>
internal sealed class ClaimDiagnosis(Surroundings around, Wording say)
{
    private const string Classes = "kubectl get storageclasses";

    public async Task<Finding> OfAsync(KubeObject claim)
    {
        string volume = claim.Spec.Text("volumeName"), name = claim.Spec.Text("storageClassName");
        switch (claim.Status.Text("phase"))
        {
            case "Bound":
                return new(Health.Well, say[$"has the volume {volume}", $"볼륨이 있습니다: {volume}"]);
            case "Lost":
                return new(Health.Ill, say[$"has lost its volume {volume}", $"볼륨을 잃었습니다: {volume}"], "", "kubectl get pv");
        }

        IReadOnlyList<KubeObject> events = await around.EventsAsync(claim);
        if (volume.Length > 0 || (name.Length == 0 && claim.Spec.Has("storageClassName")))
        {
            return new(Health.Ill, say["waits for a volume that is made by hand, and none fits", "직접 만든 볼륨을 기다리지만 맞는 것이 없습니다"],
                events.Message("FailedBinding", "VolumeMismatch"), "kubectl get pv");
        }

        if (name.Length == 0)
        {
            return new(Health.Ill, say["names no storage class, and no class is the default", "스토리지 클래스를 정하지 않았고 기본 클래스도 없습니다"],
                "", Classes);
        }

        IReadOnlyList<KubeObject>? classes = await around.ListAsync(Resources.StorageClasses, "");
        KubeObject? storage = classes?.FirstOrDefault(c => c.Name == name);
        if (classes is not null && storage is null)
        {
            string all = string.Join(", ", classes.Select(static c => c.Name));
            return new(Health.Ill, say[$"names the storage class {name}, which is not there", $"스토리지 클래스가 없습니다: {name}"],
                all.Length == 0 ? "" : say[$"this cluster has: {all}", $"이 클러스터에 있는 것: {all}"], Classes);
        }

        string provisioner = storage?.Root.Text("provisioner") ?? "";
        return events.Message() is { Length: > 0 } warning
            ? new(Health.Ill, say["gets no volume", "볼륨을 받지 못합니다"], warning, claim.Describe())
            : storage?.Root.Text("volumeBindingMode") == "WaitForFirstConsumer"
                && !claim.Annotations.ContainsKey("volume.kubernetes.io/selected-node")
            ? new(Health.Waiting, say["waits for the first pod that uses it", "이 클레임을 쓰는 첫 파드를 기다립니다"])
            : new(Health.Waiting, say[$"waits for its provisioner {provisioner}".TrimEnd(), $"프로비저너를 기다립니다 {provisioner}".TrimEnd()],
                events.Message("ExternalProvisioning"), claim.Describe());
    }
}
