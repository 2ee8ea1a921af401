using System.Text.Json;
using Kapell.Machinery;
using Kapell.Story.Texts;

namespace Kapell.Story.Diagnosis;

/// <summary>Finds why a pod does not run, from the pod, its events and its node. Pure.</summary>
internal sealed class PodDiagnosis(IDiagnosisTexts texts)
{
    private static readonly string[] ImageReasons =
        ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "ImageInspectError", "RegistryUnavailable"];

    private static readonly string[] CommandReasons = ["RunContainerError", "CreateContainerError", "ContainerCannotRun", "StartError"];

    /// <param name="events">The events about this pod.</param>
    /// <param name="node">The pod's node; null if the pod is unscheduled or the node was deleted.</param>
    public Finding Of(KubeObject pod, IReadOnlyList<KubeObject> events, KubeObject? node)
    {
        string at = $"-n {pod.Namespace}";
        if (pod.IsDeleting)
        {
            return new Finding(Health.Waiting,
                texts.IsDeleted(string.Join(", ", pod.Metadata.Items("finalizers").Select(static f => f.ToString()))));
        }

        if (pod.Status.Text("phase") == "Succeeded")
        {
            return new Finding(Health.Well, texts.Done);
        }

        string on = pod.Spec.Text("nodeName");
        return on.Length == 0 ? Unplaced(pod, at)
            : node is null || NodeDiagnosis.IsSilent(node)
            ? new Finding(Health.Ill, texts.NodeGone(on), NodeDiagnosis.Message(node), $"kapell why node/{on}")
            : Containers(pod, events, at)
                ?? (pod.Status.Text("phase") == "Failed"
                    ? new Finding(Health.Ill, texts.PodFailed(pod.Status.Text("reason")), pod.Status.Text("message"))
                    : Mounts(events, at) ?? new Finding(Health.Waiting, texts.Starting));
    }

    private Finding Unplaced(KubeObject pod, string at)
    {
        string[] gates = [.. pod.Spec.Items("schedulingGates").Select(static g => g.Text("name"))];
        string message = pod.Status.Items("conditions").FirstOrDefault(static c => c.Text("type") == "PodScheduled").Text("message");
        bool Says(string words) => message.Contains(words, StringComparison.OrdinalIgnoreCase);
        return gates.Length > 0 ? new Finding(Health.Waiting, texts.Gated(string.Join(", ", gates)))
            : message.Length == 0 ? new Finding(Health.Waiting, texts.Starting)
            : Says("persistentvolumeclaim") || Says("volume")
            ? new Finding(Health.Ill, texts.ClaimMissing, message, $"kubectl describe pvc {at}")
            : Says("Insufficient") || Says("Too many pods") ? new Finding(Health.Ill, texts.NoRoom, message, "kubectl describe nodes")
            : Says("taint") ? new Finding(Health.Ill, texts.Tainted, message, "kubectl taint node NODE KEY-")
            : new Finding(Health.Ill, texts.NoNodeFits, message, $"kapell why pod/{pod.Name} {at}");
    }

    private Finding? Containers(KubeObject pod, IReadOnlyList<KubeObject> events, string at)
    {
        JsonElement[] all = [.. pod.Status.Items("initContainerStatuses"), .. pod.Status.Items("containerStatuses")];
        foreach (JsonElement container in all)
        {
            if (Container(pod, container, events, at) is { } found)
            {
                return found;
            }
        }

        return all.Length > 0 && pod.Status.Items("conditions").Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True")
            ? new Finding(Health.Well, texts.Runs) : null;
    }

    private Finding? Container(KubeObject pod, JsonElement container, IReadOnlyList<KubeObject> events, string at)
    {
        string name = container.Text("name");
        JsonElement waiting = container.Get("state", "waiting");
        JsonElement ended = container.Get("state", "terminated") is { ValueKind: JsonValueKind.Object } now ? now
            : container.Get("lastState", "terminated");
        string reason = waiting.Text("reason"), message = waiting.Text("message");
        string logs = $"kubectl logs {pod.Name} -c {name} {at} --previous";
        if (ImageReasons.Contains(reason))
        {
            return new Finding(Health.Ill, texts.ImageMissing(container.Text("image")), Longest(events, "Failed", message),
                "kapell images import FILE");
        }

        if (reason == "CreateContainerConfigError")
        {
            return new Finding(Health.Ill, texts.ConfigMissing, message, $"kubectl get configmaps,secrets {at}");
        }

        if (CommandReasons.Contains(reason) || CommandReasons.Contains(ended.Text("reason"))
            || (ended.Long("exitCode") is 126 or 127 or 128 && !IsReady(container)))
        {
            return new Finding(Health.Ill, texts.CommandFails(name),
                message.Length > 0 && reason != "CrashLoopBackOff" ? message : ended.Text("message"), logs);
        }

        if (ended.Text("reason") == "OOMKilled" && !IsReady(container))
        {
            return new Finding(Health.Ill, texts.OutOfMemory(name), "", $"kubectl top pod {pod.Name} {at}");
        }

        string probe = Longest(events, "Unhealthy", "");
        if (!IsReady(container) && probe.Length > 0
            && (container.Has("state") && container.Get("state").Has("running") || container.Long("restartCount") > 0))
        {
            return new Finding(Health.Ill, texts.ProbeFails(name), probe, $"kubectl describe pod {pod.Name} {at}");
        }

        return reason == "CrashLoopBackOff" || (ended.Long("exitCode") != 0 && !IsReady(container))
            ? new Finding(Health.Ill, texts.Crashes(name, ended.Long("exitCode")), ended.Text("message"), logs)
            : container.Get("state").Has("running") && !IsReady(container) && !IsInit(pod, name)
            ? new Finding(Health.Waiting, texts.NotReady(name)) : null;
    }

    private static bool IsReady(JsonElement container) => container.Bool("ready");

    private static bool IsInit(KubeObject pod, string name) => pod.Spec.Items("initContainers").Any(c => c.Text("name") == name);

    private Finding? Mounts(IReadOnlyList<KubeObject> events, string at) =>
        Longest(events, "FailedMount", Longest(events, "FailedAttachVolume", "")) is { Length: > 0 } message
            ? new Finding(Health.Ill, texts.VolumeMissing, message, $"kubectl get pvc {at}") : null;

    /// <summary>Returns the longest message among the events with a reason, which is usually the most detailed.</summary>
    private static string Longest(IReadOnlyList<KubeObject> events, string reason, string absent) =>
        events.Where(e => e.Root.Text("reason") == reason).Select(static e => e.Root.Text("message")).MaxBy(static m => m.Length) ?? absent;
}
