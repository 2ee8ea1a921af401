using System.Text.Json.Nodes;
using Kapell.Machinery;
using static Kapell.Hosting.Decisions.TenantObjects;

namespace Kapell.Hosting.Decisions;

/// <summary>Runs the nodes that a hosted cluster's autoscaler wants as pods, as far as its spec and its namespace allow.</summary>
internal static class NodePods
{
    public const string AllowLabel = "kapell.io/node-pods";
    private const string TokenVariable = "KAPELL_JOIN_TOKEN", Subject = "nodes", IssuedAnnotation = "kapell.io/issued";
    private const string DataDir = "/var/lib/kapell";
    private static readonly TimeSpan ReinviteAfter = TimeSpan.FromMinutes(10);

    /// <summary>The nodes of the report that the spec allows; the control plane is not trusted with more.</summary>
    public static IEnumerable<(NodeGroupSpec Group, string Node)> Wanted(IEnumerable<NodeGroupSpec> groups, IEnumerable<string> nodes) =>
        groups.Where(static g => !g.IsSimulated).SelectMany(group => nodes.Distinct()
            .Where(node => GroupOf(node) == group.Name && Names.IsDns1123Label(node).Count == 0).Take(group.Max)
            .Select(node => (group, node)));

    public static string GroupOf(string node) => node[..Math.Max(0, node.LastIndexOf('-'))];

    public static IEnumerable<KubeObject> Of(ClusterFacts facts) => facts.All(ObjectKind.Pod)
        .Where(pod => pod.Labels.ContainsKey(NodeLabel) && facts.Cluster.Owns(pod) && !facts.Cluster.ReplicaNames.Contains(pod.Name));

    /// <summary>Deletes the nodes once the namespace forbids them. A control plane that does not answer cannot prevent that.</summary>
    public static ManagerStep? Revoke(Situation now) =>
        AreAllowed(now) ? null : Delete(now, [.. Of(now.Facts), .. CopyPod.All(now.Facts)], "the namespace forbids it");

    public static ManagerStep? Follow(Situation now)
    {
        HostedCluster cluster = now.Cluster;
        if (now.Active is not { Pod: { } active, State: { } state })
        {
            return null;
        }

        if (cluster.HasNodePods && !AreAllowed(now))
        {
            now.Faults.Add($"nodes as pods are privileged, and need the namespace's label {AllowLabel}=allowed; ask its administrator");
            return null;
        }

        (NodeGroupSpec Group, string Node)[] wanted = [.. Wanted(cluster.NodeGroups, state.Nodes)];
        KubeObject[] there = [.. Of(now.Facts)];
        KubeObject[] living = [.. there.Where(static p => !p.IsDeleting && !NodeMigration.IsStopped(p))];
        now.Faults.AddRange(living.Select(p => PodFacts.WhyNotRunning(p, now.Facts.Now)).OfType<string>().Take(1));
        now.Faults.AddRange(NodeClaims.RisksOf(living));
        now.Faults.AddRange(cluster.HasNodePods ? NetworkFences.FaultsOf(now.Facts) : []);
        (NodeGroupSpec Group, string Node)[] missing = [.. wanted.Where(w => there.All(p => p.Name != cluster.PodOfNode(w.Node)))];
        return Delete(now, there.Where(PodFacts.HasEnded), "it has ended")
            ?? Delete(now, there.Where(p => wanted.All(w => cluster.PodOfNode(w.Node) != p.Name)), "its group no longer has it")
            ?? Delete(now, living.Where(p => NodeClaims.IsMountedBy(p) && IsOutdated(now, p)), "its claim or its router is gone")
            ?? Delete(now, CopyPod.All(now.Facts).Where(p => CopyPod.IsOver(now, p)), "its copy is over")
            ?? NodeClaims.Release(now, wanted.Select(static w => w.Node))
            ?? NodeMigration.Next(now)
            ?? missing.Select(m => NodeClaims.Prepare(now, m.Group, m.Node)).FirstOrDefault(static step => step is not null)
            ?? Create(now, active, [.. missing.Where(m => NodeClaims.IsPrepared(now, m.Group, m.Node))], NeedsToken(now, living));
    }

    /// <summary>The routers' URL with which a node pod was created.</summary>
    public static string EndpointOf(KubeObject pod) =>
        pod.Spec.Items("containers").FirstOrDefault().Items("args").ElementAtOrDefault(1).ToString();

    public static ManagerStep? Delete(Situation now, IEnumerable<KubeObject> pods, string why)
    {
        foreach (KubeObject pod in pods.Where(static p => !p.IsDeleting))
        {
            DeleteObject deletion = new(ObjectKind.Pod, pod)
            {
                Event = pod.Labels.ContainsKey(NodeLabel) ? ("NodeRemoved", $"deleted the node pod {pod.Name}: {why}") : null,
            };
            if (now.Try(deletion, Subject) is { } step)
            {
                return step;
            }
        }

        return null;
    }

    private static bool AreAllowed(Situation now) => now.Facts.Namespace?.Labels.GetValueOrDefault(AllowLabel) == "allowed";

    /// <summary>True if a pod waits for a deleted claim, or fails to join at the routers' former address.</summary>
    private static bool IsOutdated(Situation now, KubeObject pod)
    {
        bool lacksClaim = PodFacts.Unschedulable(pod) is not null && !HostedCluster.IsLasting(NodeClaims.Find(now, pod.Labels[NodeLabel]));
        return lacksClaim || (PodFacts.FaultOf(pod) is not null && EndpointOf(pod) != now.Facts.Settings.Endpoint);
    }

    /// <summary>A pod that starts late, or without its emptyDir after a restore, needs a token that has not expired.</summary>
    private static bool NeedsToken(Situation now, KubeObject[] pods)
    {
        string? issued = now.Facts.Find(ObjectKind.Secret, now.Cluster.JoinSecret)?.Annotations.GetValueOrDefault(IssuedAnnotation);
        bool isRecent = KubeTime.TryParse(issued, out DateTimeOffset at) && now.Facts.Now - at < ReinviteAfter;
        return !isRecent && pods.Any(static pod => PodFacts.FaultOf(pod) is not null);
    }

    private static ManagerStep? Create(Situation now, KubeObject active, (NodeGroupSpec Group, string Node)[] missing, bool needsToken)
    {
        if (now.Cluster.Object.Spec.Bool("holdPods"))
        {
            now.Faults.Add("no node pod starts until you set spec.holdPods to false");
            return null;
        }

        if ((missing.Length == 0 && !needsToken) || now.Obstacle is not null)
        {
            return null;
        }

        CallReplica invite = new(active, now.Keys.Token, TenantState.InvitePath);
        if (now.OutcomeOf(invite) is not { Refusal: null, Answer: var invitation })
        {
            return now.Try(invite, Subject);
        }

        JsonObject token = SecretData((TokenVariable, invitation.Text("token")));
        JsonObject secret = new TenantObjects(now.Cluster).Secret(now.Cluster.JoinSecret, token);
        secret.ObjectOrNew("metadata").ObjectOrNew("annotations")[IssuedAnnotation] = KubeTime.Format(now.Facts.Now);
        ManagerStep? step = OwnedObjects.Keep(now, ObjectKind.Secret, secret);
        if (now.Obstacle is not null)
        {
            return null;
        }

        foreach ((NodeGroupSpec group, string node) in missing)
        {
            step ??= now.Try(new CreateObject(ObjectKind.Pod, Build(now, group, node, invitation.Text("hash")))
            {
                Event = ("NodeAdded", $"started the node {node}"),
            }, Subject);
        }

        return step;
    }

    private static JsonObject Build(Situation now, NodeGroupSpec group, string node, string authorityHash)
    {
        HostingSettings settings = now.Facts.Settings;
        List<string> words = ["join", settings.Endpoint, "--server-name=" + now.Cluster.ServerName, "--ca-hash=" + authorityHash,
            "--node-name=" + node, $"--node-label={GroupLabel}={group.Name},{NodeLabel}={node}"];
        List<JsonObject> volumes = [Volume("data", "emptyDir", [])];
        List<JsonObject> mounts = [Mount("data", DataDir)];
        if (NodeClaims.Find(now, node) is { } claim)
        {
            // Images, logs and the node's keys stay out of the claim, and so out of backups and forks.
            volumes.Add(Volume("volumes", "persistentVolumeClaim", new() { ["claimName"] = claim.Name }));
            mounts.Add(Mount("volumes", DataDir + "/volumes"));
        }

        if (settings.Offline)
        {
            words.Add("--offline");
        }

        if (settings.NodeImages.Length > 0)
        {
            words.Add("--images=/images");
            volumes.Add(Volume("images", "hostPath", new() { ["path"] = settings.NodeImages }));
            mounts.Add(Mount("images", "/images", isReadOnly: true));
        }

        PodSize limits = new(Quantity.Parse(group.Cpu).MilliValue, Quantity.Parse(group.Memory).Value);
        string version = now.Cluster.Version.Length > 0 ? now.Cluster.Version : now.Version;
        JsonObject container = Container("node", $"{settings.Repository}:{version}", now.Cluster.JoinSecret);
        container["args"] = Texts(words);
        container["resources"] = new NamespaceLimits(now.Facts.LimitRanges).Resources(limits with { MilliCpu = 1 }, limits);
        container["securityContext"] = new JsonObject { ["privileged"] = true };
        container["volumeMounts"] = new JsonArray([.. mounts]);

        // The managing cluster's autoscaler must not evict a node, whose pods it cannot see.
        JsonObject pod = new TenantObjects(now.Cluster).Pod(now.Cluster.PodOfNode(node), container, volumes);
        pod.ObjectOrNew("metadata").ObjectOrNew("labels")[NodeLabel] = node;
        pod.ObjectOrNew("metadata").ObjectOrNew("annotations")["cluster-autoscaler.kubernetes.io/safe-to-evict"] = "false";
        return pod;
    }
}
