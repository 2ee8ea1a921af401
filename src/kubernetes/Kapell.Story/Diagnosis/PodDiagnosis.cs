using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Story.Diagnosis;

/// <summary>Finds why a pod does not run: from its place, over its volumes, to its containers.</summary>
internal sealed class PodDiagnosis(Surroundings around, Wording say)
{
    private const int PodsMax = 10;
    private const long CoresMax = 100; // a request of this many cores was probably meant in millicores

    public async Task<Finding> OfAsync(KubeObject pod)
    {
        if (pod.Status.Text("phase") == "Succeeded" && !pod.IsDeleting)
        {
            return new(Health.Well, say["is done", "끝났습니다"]);
        }

        string on = pod.Spec.Text("nodeName");
        (KubeObject? node, bool isGone) = on.Length == 0 ? (null, false) : await around.GetAsync(Resources.Nodes, "", on);
        around.Unread.Remove(Resources.Nodes.Resource); // a lost node also shows in its pods' readiness
        if ((isGone || node?.Is("Ready") == false) && pod.Status.Text("phase") != "Failed")
        {
            return new(Health.Ill, isGone ? say[$"is on node {on}, which does not exist", $"노드 {on}에 있지만 그런 노드가 없습니다"]
                    : say[$"is on node {on}, which does not answer", $"노드 {on}에 있지만 그 노드가 응답하지 않습니다"],
                node?.Condition("Ready").Text("message") ?? "", isGone ? "kubectl get nodes" : $"kapell why node/{on}");
        }

        return pod.IsDeleting ? await new ObjectDiagnosis(around, say).DeletionAsync(pod)
            : on.Length == 0 ? await UnplacedAsync(pod) : await PlacedAsync(pod);
    }

    /// <summary>Diagnoses the most suspicious of many pods, and names the worst. Null if they are well, or on their way out.</summary>
    public async Task<Finding?> WorstAsync(IEnumerable<KubeObject> pods)
    {
        Finding? worst = null;
        foreach (KubeObject pod in pods.Where(static p => !p.IsDeleting)
            .OrderBy(static p => p.Is("Ready") || p.Status.Text("phase") == "Succeeded")
            .ThenByDescending(static p => p.Status.Items("containerStatuses").Sum(static c => c.Long("restartCount")))
            .ThenByDescending(static p => p.Metadata.Time("creationTimestamp")).Take(PodsMax))
        {
            worst = Finding.Worst([worst, say.Through(say["pod", "파드"], pod.Name, await OfAsync(pod))]);
            if (worst!.Health == Health.Ill)
            {
                break;
            }
        }

        return worst?.Health == Health.Well ? null : worst;
    }

    /// <summary>The command that changes a pod's spec: most fields can be changed only in its workload.</summary>
    public static string Edit(KubeObject pod)
    {
        (string kind, string name) = (pod.Controller().Text("kind"), pod.Controller().Text("name"));
        return kind == "ReplicaSet" && pod.Labels.TryGetValue("pod-template-hash", out string? hash)
            && name.EndsWith("-" + hash, StringComparison.Ordinal)
            ? $"kubectl edit deployment/{name[..^(hash.Length + 1)]}{pod.In()}"
            : kind is "ReplicaSet" or "StatefulSet" or "DaemonSet" ? $"kubectl edit {kind.ToLowerInvariant()}/{name}{pod.In()}"
            : $"kubectl get {pod.Named()} -o yaml";
    }

    private async Task<Finding> UnplacedAsync(KubeObject pod)
    {
        string gates = string.Join(", ", pod.Spec.Items("schedulingGates").Select(static g => g.Text("name")));
        if (gates.Length > 0)
        {
            return new(Health.Waiting, say[$"waits for its scheduling gates: {gates}", $"스케줄링 게이트를 기다립니다: {gates}"], "", pod.Edit());
        }

        if (await ClaimsAsync(pod) is { Health: Health.Ill } claim)
        {
            return claim;
        }

        string message = pod.Condition("PodScheduled").Text("message"), scheduler = pod.Spec.Text("schedulerName");
        bool Says(string words) => message.Contains(words, StringComparison.OrdinalIgnoreCase);
        Finding None(string text, string next, string hint = "") =>
            new(Health.Ill, say["has no node: ", "배정되지 않았습니다: "] + text, Wording.Join(hint, message), next);
        return message.Length == 0
            ? new(Health.Waiting, say[$"waits for the scheduler {scheduler}", $"스케줄러를 기다립니다: {scheduler}"], "",
                scheduler == "default-scheduler" ? "kapell status" : Edit(pod))
            : Says("persistentvolumeclaim") && await ClaimsAsync(pod) is { } unbound ? unbound
            : Says("Insufficient") || Says("Too many pods")
            ? None(say["none has enough room for its requests", "요청한 자원을 줄 수 있는 노드가 없습니다"], "kubectl describe nodes", UnitHint(pod))
            : Says("free ports") ? None(say["its host port is taken", "호스트 포트가 이미 쓰이고 있습니다"], Edit(pod))
            : Says("taint") && !Says("anti-affinity") && !(Says("affinity/selector") && !await HasMatchingNodeAsync(pod))
            ? None(say["the nodes have taints that it does not tolerate", "노드의 테인트를 허용(toleration)하지 않습니다"],
                "kubectl get nodes -o custom-columns=NAME:.metadata.name,TAINTS:.spec.taints")
            : Says("affinity/selector") && !Says("anti-affinity") && !Says("unschedulable")
            ? None(say["none has the labels that it asks for", "요구한 레이블을 가진 노드가 없습니다"], "kubectl get nodes --show-labels")
            : None(say["none fits", "맞는 노드가 없습니다"], "kubectl get nodes");
    }

    private async Task<bool> HasMatchingNodeAsync(KubeObject pod) => (await around.ListAsync(Resources.Nodes, ""))?
        .Any(n => LabelSelector.FromMap(pod.Spec.TextMap("nodeSelector")).Matches(n.Labels)) != false;

    private string UnitHint(KubeObject pod) => pod.Spec.Items("containers").Select(static c => c.Get("resources", "requests").Text("cpu"))
        .FirstOrDefault(static cpu => Quantity.TryParse(cpu, out Quantity cores) && cores.Value >= CoresMax) is { } many
        ? say[$"cpu: {many} is {many} cores; ", $"cpu: {many}은(는) 코어 {many}개입니다. "] + say.Meant(Quantity.Parse(many).Value + "m") : "";

    private async Task<Finding?> ClaimsAsync(KubeObject pod)
    {
        List<Finding> found = [];
        foreach (string name in pod.Spec.Items("volumes").Select(static v => v.Get("persistentVolumeClaim").Text("claimName"))
            .Where(static n => n.Length > 0))
        {
            (KubeObject? claim, bool isMissing) = await around.GetAsync(Resources.PersistentVolumeClaims, pod.Namespace, name);
            found.AddRange(isMissing
                ? [new(Health.Ill, say[$"needs the volume claim {name}, which is not there", $"볼륨 클레임이 없습니다: {name}"], "",
                    "kubectl get pvc" + pod.In())]
                : claim is null ? []
                : [Wording.After(say["has no volume", "볼륨이 없습니다"],
                    say.Through(say["its claim", "클레임"], name, await new ClaimDiagnosis(around, say).OfAsync(claim)))]);
        }

        return Finding.Worst(found.Where(static f => f.Health != Health.Well));
    }

    private async Task<Finding> PlacedAsync(KubeObject pod)
    {
        string reason = pod.Status.Text("reason");
        if (pod.Status.Text("phase") == "Failed" && reason.Length > 0)
        {
            return new(Health.Ill, say[$"has failed ({reason})", $"실패했습니다 ({reason})"], pod.Status.Text("message"), pod.Describe());
        }

        IReadOnlyList<KubeObject> events = await around.EventsAsync(pod);
        List<Finding?> found = [];
        foreach (JsonElement container in pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses")))
        {
            found.Add(await new ContainerDiagnosis(around, say, pod, container, events).FindAsync());
        }

        string gate = pod.Spec.Items("readinessGates").Select(static g => g.Text("conditionType")).FirstOrDefault(g => !pod.Is(g), "");
        return Finding.Worst(found) ?? (pod.Is("Ready") ? new(Health.Well, say["runs, and is ready", "실행 중이며 준비되었습니다"])
            : pod.Is("ContainersReady") && gate.Length > 0
            ? new(Health.Waiting, say[$"runs, but waits for its readiness gate {gate}", $"실행 중이지만 readiness 게이트를 기다립니다: {gate}"],
                "", pod.Describe())
            : pod.Status.Text("phase") == "Failed"
            ? new(Health.Ill, say["has failed", "실패했습니다"], pod.Status.Text("message"), pod.Describe())
            : events.Message("FailedMount", "FailedAttachVolume") is { Length: > 0 } mount
            ? new(Health.Ill, say["cannot start: a volume cannot be mounted", "시작할 수 없습니다: 볼륨을 마운트할 수 없습니다"], mount,
                "kubectl get configmaps,secrets,pvc" + pod.In())
            : events.Where(static e => e.Root.Text("reason") != "FailedScheduling").Message() is { Length: > 0 } warning
            ? new(Health.Ill, say["cannot start", "시작할 수 없습니다"], warning, pod.Describe())
            : new(Health.Waiting, say["is starting", "시작하는 중입니다"], events.Message("Pulling"), $"kubectl get {pod.Named()} --watch"));
    }
}
