using System.Text.Json.Nodes;
using Kapell.Machinery;
using static Kapell.Hosting.Decisions.TenantObjects;

namespace Kapell.Hosting.Decisions;

/// <summary>A pod that copies volumes into a node's claim, and ends. It is privileged, to keep owners and devices.</summary>
/// <param name="source">Another node's claim, or a node pod with the volumes in its emptyDir.</param>
/// <param name="suffix">The end of the pod's name.</param>
internal sealed class CopyPod(Situation now, string node, KubeObject source, string suffix)
{
    /// <summary>The verb of <c>kapell cluster</c>. With a pod's UID after it, <see cref="SourceFolder"/> is the machine's root.</summary>
    public const string Verb = "copy-volumes";

    private const string TargetLabel = "kapell.io/fills-node", SourceAnnotation = "kapell.io/copies";
    private static readonly PodSize Limits = new(1000, 256 << 20);

    public bool HasSucceeded => Pod?.Status.Text("phase") == "Succeeded";

    private string Name => $"{now.Cluster.PodOfNode(node)}.{suffix}";

    private KubeObject? Pod => All(now.Facts).FirstOrDefault(pod => pod.Name == Name && !pod.IsDeleting && Reads(pod, source));

    public static IEnumerable<KubeObject> All(ClusterFacts facts) =>
        facts.All(ObjectKind.Pod).Where(pod => pod.Labels.ContainsKey(TargetLabel) && facts.Cluster.Owns(pod));

    public static string NodeOf(KubeObject copy) => copy.Labels[TargetLabel];

    /// <summary>True if the copy was evicted, its result is recorded, or its source or target is gone.</summary>
    public static bool IsOver(Situation now, KubeObject copy)
    {
        if (copy.Status.Text("phase") == "Failed" || NodeClaims.Find(now, NodeOf(copy)) is not { IsDeleting: false } target)
        {
            return true;
        }

        bool fillsFork = NodeClaims.SinceOf(target) is null && Reads(copy, NodeClaims.Find(now.Facts, now.Cluster.Source, NodeOf(copy)));
        return !fillsFork && !NodePods.Of(now.Facts).Any(pod => !pod.IsDeleting && Reads(copy, pod));
    }

    /// <summary>Creates the pod, or reports its state.</summary>
    public ManagerStep? Run()
    {
        string subject = $"copying the volumes of the node {node} into its claim";
        if (Pod is not { } pod)
        {
            return now.Try(new CreateObject(ObjectKind.Pod, Build()) { Event = ("CopyStarted", subject) }, subject);
        }

        now.Faults.Add($"{subject}: {PodFacts.WhyNotRunning(pod, now.Facts.Now) ?? $"kubectl logs {Name} shows the progress"}");
        return null;
    }

    private static bool Reads(KubeObject copy, KubeObject? source) =>
        source is not null && copy.Annotations.GetValueOrDefault(SourceAnnotation) == source.Uid;

    private static JsonObject AffinityTo(string machine)
    {
        JsonObject rule = new() { ["key"] = "metadata.name", ["operator"] = "In", ["values"] = Texts(machine) };
        JsonObject terms = new() { ["nodeSelectorTerms"] = new JsonArray(new JsonObject { ["matchFields"] = new JsonArray(rule) }) };
        return new JsonObject { ["nodeAffinity"] = new JsonObject { ["requiredDuringSchedulingIgnoredDuringExecution"] = terms } };
    }

    private JsonObject Build()
    {
        bool readsPod = source.Spec.Has("containers");
        List<string> command = ["kapell", "cluster", Verb];
        List<JsonObject> volumes = [Volume("data", "persistentVolumeClaim", new() { ["claimName"] = now.Cluster.PodOfNode(node) })];
        List<JsonObject> mounts = [Mount("data", DataFolder), Mount("source", SourceFolder, isReadOnly: true)];
        if (readsPod)
        {
            // No API tells a kubelet's folder. The mount point of a tmpfs volume does.
            command.Add(source.Uid);
            volumes.Add(Volume("source", "hostPath", new() { ["path"] = "/" }));
            volumes.Add(Volume("tmp", "emptyDir", new() { ["medium"] = "Memory" }));
            mounts.Add(Mount("tmp", "/tmp"));
        }
        else
        {
            volumes.Add(Volume("source", "persistentVolumeClaim", new() { ["claimName"] = source.Name, ["readOnly"] = true }));
        }

        // The cluster's own version may lack the verb.
        JsonObject container = Container("copy", $"{now.Facts.Settings.Repository}:{now.Facts.Settings.Version}", secret: null);
        container["command"] = Texts(command);
        container["resources"] = new NamespaceLimits(now.Facts.LimitRanges).Resources(Sizing.Least, Limits);
        container["securityContext"] = new JsonObject { ["privileged"] = true };
        container["volumeMounts"] = new JsonArray([.. mounts]);

        JsonObject pod = new TenantObjects(now.Cluster).Pod(Name, container, volumes);
        pod.ObjectOrNew("metadata").ObjectOrNew("labels")[TargetLabel] = node;
        pod.ObjectOrNew("metadata").ObjectOrNew("annotations")[SourceAnnotation] = source.Uid;
        JsonObject spec = pod.ObjectOrNew("spec");
        (spec["hostname"], spec["restartPolicy"]) = ("copy", "OnFailure");
        if (readsPod)
        {
            spec["affinity"] = AffinityTo(source.Spec.Text("nodeName"));
        }

        return pod;
    }
}
