using System.Text.Json;
using Kapell.Machinery;
using Kapell.Story.Texts;

namespace Kapell.Story.Diagnosis;

/// <summary>Diagnoses whether a node is ready and schedulable. Pure.</summary>
internal sealed class NodeDiagnosis(IDiagnosisTexts texts)
{
    public static bool IsSilent(KubeObject node) => ReadyOf(node).Text("status") != "True";

    /// <param name="node">The node, or null if it was deleted.</param>
    public static string Message(KubeObject? node) => node is null ? "" : ReadyOf(node).Text("message");

    public Finding Of(KubeObject node)
    {
        string pressure = node.Status.Items("conditions").Where(static c => c.Text("type") != "Ready" && c.Text("status") == "True")
            .Select(static c => c.Text("type")).FirstOrDefault("");
        return IsSilent(node) ? new Finding(Health.Ill, texts.NodeSilent, Message(node), "kapell status")
            : pressure.Length > 0 ? new Finding(Health.Ill, texts.NodePressed(pressure), "", $"kubectl describe node {node.Name}")
            : node.Spec.Bool("unschedulable") ? new Finding(Health.Waiting, texts.NodeClosed, "", $"kubectl uncordon {node.Name}")
            : new Finding(Health.Well, texts.NodeReady);
    }

    private static JsonElement ReadyOf(KubeObject node) =>
        node.Status.Items("conditions").FirstOrDefault(static c => c.Text("type") == "Ready");
}
