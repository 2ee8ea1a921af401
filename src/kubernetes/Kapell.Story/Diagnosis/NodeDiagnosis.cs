using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Story.Diagnosis;

/// <summary>Diagnoses whether a node is ready and takes pods.</summary>
internal static class NodeDiagnosis
{
    public static Finding Of(KubeObject node, Wording say)
    {
        JsonElement ready = node.Condition("Ready");
        JsonElement pressure = node.Status.Items("conditions").FirstOrDefault(static c => c.Text("status") == "True"
            && c.Text("type") is "MemoryPressure" or "DiskPressure" or "PIDPressure" or "NetworkUnavailable");
        string type = pressure.Text("type");
        return ready.Text("status") == "False"
            ? new(Health.Ill, say["is not ready", "준비되지 않았습니다"], ready.Text("message"), node.Describe())
            : !node.Is("Ready")
            ? new(Health.Ill, say["does not answer: its kubelet has stopped, or cannot reach the API server",
                "응답하지 않습니다: kubelet이 멈췄거나 API 서버에 닿지 못합니다"], ready.Text("message"), "kapell status")
            : type.Length > 0
            ? new(Health.Ill, say[$"is ready, but takes no new pods: {type}", $"준비되었지만 새 파드를 받지 않습니다: {type}"],
                pressure.Text("message"), node.Describe())
            : node.Spec.Bool("unschedulable")
            ? new(Health.Waiting, say["is ready, but takes no new pods: it is cordoned", "준비되었지만 새 파드를 받지 않습니다(cordon)"], "",
                $"kubectl uncordon {node.Name}")
            : new(Health.Well, say["is ready", "준비되었습니다"]);
    }
}
