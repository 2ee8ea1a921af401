using System.Text.Json;
using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Finds the pods that no controller can bring back, because that could lose data. Each needs a person's decision.</summary>
internal sealed class WaitingWorkloads(IEnumerable<KubeObject> nodes, IEnumerable<KubeObject> volumes)
{
    private readonly HashSet<string> _silentNodes =
        [.. nodes.Where(static n => n.Condition("Ready").Text("status") == "Unknown").Select(static n => n.Name)];

    /// <summary>The names by which a volume can be tied to a node that exists.</summary>
    private readonly HashSet<string> _hosts = [.. nodes.Select(static n => n.Labels.GetValueOrDefault("kubernetes.io/hostname", n.Name))];

    private readonly HashSet<string> _fullNodes =
        [.. nodes.Where(static n => n.Condition("DiskPressure").Text("status") == "True").Select(static n => n.Name)];

    private readonly HashSet<string> _cordonedNodes = [.. nodes.Where(static n => n.Spec.Bool("unschedulable")).Select(static n => n.Name)];

    private readonly ILookup<string, string> _nodeByClaim = volumes.Where(static v => v.Status.Text("phase") == "Bound")
        .Select(LocalClaims.Of).OfType<LocalClaim>().ToLookup(static c => c.Name, static c => c.Node);

    private readonly ILookup<string?, KubeObject> _volumeByHeldClaim = volumes.Where(static v => VolumeHold.Of(v) is not null)
        .ToLookup(static v => LocalClaims.Of(v)?.Name);

    /// <summary>The cluster's Deployments. They matter only while a node is silent.</summary>
    public IEnumerable<KubeObject> Deployments { get; init; } = [];

    /// <returns>One finding for each reason, such as a claim that several pods wait for.</returns>
    public IEnumerable<ProblemException> Among(IEnumerable<KubeObject> pods) =>
        pods.Select(Of).OfType<ProblemException>().DistinctBy(static p => p.Message);

    private ProblemException? Of(KubeObject pod)
    {
        if (pod.Status.Text("phase") is "Succeeded" or "Failed")
        {
            bool keepsVolume = pod.Status.Text("reason") == "Evicted" && _fullNodes.Contains(pod.Spec.Text("nodeName"))
                && pod.Spec.Items("volumes").Any(static volume => volume.Has("ephemeral"));
            return !keepsVolume ? null : new ProblemException(
                VisibleText.Line($"the evicted pod {pod.Key} keeps its ephemeral volume on the full disk of {pod.Spec.Text("nodeName")}"),
                $"kubectl delete pod {pod.Name} --namespace {pod.Namespace}");
        }

        JsonElement owner = pod.Metadata.Items("ownerReferences").FirstOrDefault(static o => o.Bool("controller"));
        (string kind, string name) = owner.Has("name") ? (owner.Text("kind"), owner.Text("name")) : ("Pod", pod.Name);
        string workload = VisibleText.Line($"{kind} {pod.Namespace}/{name}");
        foreach (string claim in PodReferences.ClaimsOf(pod).Select(claim => $"{pod.Namespace}/{claim}"))
        {
            if (_nodeByClaim[claim].FirstOrDefault(_silentNodes.Contains) is { } home)
            {
                return new ProblemException($"{workload} waits for {home}, whose disk has its claim {VisibleText.Line(claim)}",
                    $"start {home} again; if its disk is lost, kapell remove {home} --move-volumes takes the newest copy, "
                        + $"and kapell remove {home} --abandon-volumes gives up its files");
            }

            if (pod.Spec.Text("nodeName") == "" && _hosts.Count > 0 && _nodeByClaim[claim].Except(_hosts).FirstOrDefault() is { } gone)
            {
                return new ProblemException(VisibleText.Line($"{workload} waits, because {gone} has left with its claim {claim}"),
                    VisibleText.Line($"join {gone} again; or kapell volumes move {claim} NODE takes the newest copy; or delete the claim"));
            }

            if (_volumeByHeldClaim[claim].FirstOrDefault() is { } volume)
            {
                string next = VolumeHold.RestoreOf(volume) is { } restore ? $"{restore}; only if that command has ended"
                    : $"kapell volumes move {claim} {LocalClaims.Of(volume)!.Node}; "
                        + "only if that command has ended, since this calls it off";
                return new ProblemException(
                    $"{workload} waits, because its claim {VisibleText.Line(claim)} is being moved or restored", VisibleText.Line(next));
            }

            if (pod.Spec.Text("nodeName") == "" && _nodeByClaim[claim].FirstOrDefault(_fullNodes.Contains) is { } full)
            {
                return new ProblemException($"{workload} waits for room on {full}, whose disk has its claim {VisibleText.Line(claim)}",
                    $"make room on the disk of {full}; it takes pods five minutes later");
            }

            if (pod.Spec.Text("nodeName") == "" && _nodeByClaim[claim].FirstOrDefault(_cordonedNodes.Contains) is { } cordoned)
            {
                return new ProblemException(VisibleText.Line($"{workload} waits, because its claim {claim} is on the cordoned {cordoned}"),
                    VisibleText.Line($"kubectl uncordon {cordoned}; or kapell volumes move {claim} NODE"));
            }
        }

        string node = pod.Spec.Text("nodeName");
        if (node == "" && ClaimsOnTwoNodes(pod) is var (stray, target))
        {
            return new ProblemException($"{workload} waits, because its claims are on different nodes",
                VisibleText.Line($"kapell volumes move {stray} {target}"));
        }

        if (pod.IsDeleting && _silentNodes.Contains(node) && (kind is "StatefulSet" or "Job" || IsAwaitedByRollout(pod, name)))
        {
            return new ProblemException($"{workload} waits, because its pod {pod.Name} may still run on {node}",
                $"kubectl delete pod {pod.Name} --namespace {pod.Namespace} --force; only if {node} is off, since it would run twice");
        }

        JsonElement held = pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses"))
            .Select(static c => c.Get("state", "waiting"))
            .FirstOrDefault(static w => w.Text("reason") is LocalPathName.OverrunReason or LocalPathName.MissingReason);
        if (held.Text("reason") == LocalPathName.MissingReason)
        {
            return new ProblemException($"{workload} waits on {VisibleText.Line(node)}: {VisibleText.Line(held.Text("message"))}",
                "put the folder back; or kapell volumes restore NAMESPACE/CLAIM takes the newest copy. If another node has the folder, "
                    + "as after a restore to before a move: kapell volumes move NAMESPACE/CLAIM NODE. "
                    + "To start empty: mkdir -m 777 with that path");
        }

        if (held.Has("reason"))
        {
            return new ProblemException($"{workload} is stopped: {VisibleText.Line(held.Text("message").Trim())}",
                $"make room on the disk of {VisibleText.Line(node)}; a claim that is exceeded may be raised instead, "
                    + $"with kubectl edit pvc --namespace {pod.Namespace}");
        }

        return null;
    }

    /// <returns>One of the pod's claims, and the node of another; null if all are on one node.</returns>
    private (string Claim, string Node)? ClaimsOnTwoNodes(KubeObject pod)
    {
        (string Claim, string Node)[] homes = [.. PodReferences.ClaimsOf(pod).Select(claim => $"{pod.Namespace}/{claim}")
            .SelectMany(claim => _nodeByClaim[claim].Select(node => (Claim: claim, Node: node))).DistinctBy(static home => home.Node)];
        return homes is [var first, var second, ..] ? (second.Claim, first.Node) : null;
    }

    /// <summary>A Deployment with the strategy Recreate starts its new pods only after all old ones have ended.</summary>
    private bool IsAwaitedByRollout(KubeObject pod, string replicaSet) => Deployments.Any(deployment =>
        deployment.Namespace == pod.Namespace && replicaSet == $"{deployment.Name}-{pod.Labels.GetValueOrDefault("pod-template-hash")}"
        && deployment.Spec.Get("strategy").Text("type") == "Recreate"
        && deployment.Spec.Long("replicas") > 0 && deployment.Status.Long("updatedReplicas") == 0);
}
