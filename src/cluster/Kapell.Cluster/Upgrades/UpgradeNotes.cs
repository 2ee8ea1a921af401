using System.Net;
using System.Text.Json;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Pods;
using Kapell.Core.Services;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using HostedCluster = Kapell.Hosting.Decisions.HostedCluster;

namespace Kapell.Cluster.Upgrades;

/// <summary>Names the stored objects that this program treats differently from the running release, and what their owner can do.</summary>
/// <param name="server">The running server's facts.</param>
internal sealed class UpgradeNotes(KubeClient running, ReadyState server)
{
    /// <summary>This program's <see cref="ReadyState.Release"/>. A release that adds a <see cref="Change"/> raises it.</summary>
    public const int Release = 1;

    private const int NamesMax = 5;

    /// <summary>These releases write no number, so a note names the one up to which it applies.</summary>
    private const string UpToD44a588d = "from d44a588d or earlier", UpTo6f6b207e = "from 6f6b207e or earlier";

    private const string Networking = "networking.k8s.io", Admission = "admissionregistration.k8s.io";
    private static readonly GroupVersionResource Policies = new(Admission, "v1", "validatingadmissionpolicies");

    private static readonly GroupVersionResource[] WithExpressions =
    [
        Policies, Resources.MutatingAdmissionPolicies,
        new(Admission, "v1", "validatingwebhookconfigurations"), new(Admission, "v1", "mutatingwebhookconfigurations"),
    ];

    private Change[] Changes =>
    [
        new(UpToD44a588d, [Resources.Pods], TakesControlPort,
            "a hostPort that is the port of the node's API server, store or kubelet no longer starts. Choose another port"),
        new(UpToD44a588d, [new(Networking, "v1", "networkpolicies")], static policy => PolicyMatch.Restricts(policy, "Egress"),
            "egress policies still allow all DNS queries. To restrict those too, give the policies a rule for DNS after the upgrade, "
                + "and then run: kubectl label namespace kube-system kapell.io/strict-dns=true"),
        new(UpToD44a588d, [HostedCluster.Resource], static _ => true,
            "after the upgrade, set spec.nodeClaims to Required, and apply kapell cluster manifest again if you use it. A running "
                + "cluster is Degraded until its next start, which switches its connection to the manager to TLS. After kapell cluster "
                + "rotate, copy the new credentialsGeneration into your manifest, because that field cannot be lowered"),
        new(UpTo6f6b207e, [Resources.Pods], MountsContainerd,
            "new pods get the socket of their node's containerd at /run/containerd/containerd.sock, and no longer the machine's own"),
        new(UpTo6f6b207e, [Resources.Pods], static pod => PodAdmission.RefuseForSize(new Pod(pod)) is not null,
            "a pod with so many containers or volumes no longer starts. Split it"),
        new(UpTo6f6b207e, [Resources.DaemonSets], AvoidsControlPlane,
            "servers that you add get the label node-role.kubernetes.io/control-plane, so these pods do not run there"),
        new(UpTo6f6b207e, [Resources.Services], IsAliasWithinCluster,
            "an Ingress cannot lead through an ExternalName to a cluster IP, or to another namespace's restricted Service. Name the "
                + "target by its DNS name, and have its owner list your namespace in its annotation kapell.io/shared-with"),
        new(UpTo6f6b207e, [new(Networking, "v1", "ingresses")], static ingress => IngressClasses.NameOf(ingress) == "traefik",
            "if a proxy terminates TLS for the class traefik, list that proxy in ingress-trusted-proxies, as Traefik requires too"),
        new(UpTo6f6b207e, [HostedCluster.Resource], static _ => true,
            "build the new node image first, because each node pod with volumes restarts once to move them into a claim. With a "
                + "bucket, the volumes are now copied there too, and the cluster is Degraded until storageMax has room for them. "
                + "While spec.version pins an earlier release, the claims of nodes that the autoscaler has removed stay"),
        new(UpTo6f6b207e, WithExpressions, Mentions("request.name"),
            "request.name and request.namespace are absent if they are empty, as upstream. Write request.?name.orValue('')"),
        new(UpTo6f6b207e, WithExpressions, Mentions("namespaceObject"),
            "a match condition gets no namespaceObject, so the failurePolicy decides. Use a namespaceSelector or a validation instead"),
        new(UpTo6f6b207e, WithExpressions, Mentions("authorizer."),
            "an expression exceeds its cost limit at the authorizer's third check, verbs must be in lower case, "
                + "and an audit annotation gets no authorizer"),
        new(UpTo6f6b207e, [Policies], Mentions("\"resourceNames\""),
            "a policy with resourceNames is not run for a deletecollection, which has no name. Test oldObject.metadata.name instead"),
    ];

    /// <returns>A line for each change and resource that has such objects.</returns>
    public async Task<List<string>> ListAsync(CancellationToken stopping)
    {
        if (server.Release >= Release)
        {
            return [];
        }

        List<string> notes = [];
        Change[] all = Changes;
        foreach (GroupVersionResource resource in all.SelectMany(static change => change.Resources).Distinct())
        {
            (Change Change, List<ObjectKey> Keys)[] findings =
                [.. all.Where(change => change.Resources.Contains(resource)).Select(static change => (change, new List<ObjectKey>()))];
            await foreach (KubeObject stored in StoredObjects.ListAsync(running, resource, stopping))
            {
                foreach ((_, List<ObjectKey> keys) in findings.Where(finding => finding.Change.Concerns(stored)))
                {
                    keys.Add(stored.Key);
                }
            }

            foreach ((Change change, List<ObjectKey> keys) in findings.Where(static finding => finding.Keys.Count > 0))
            {
                string others = keys.Count > NamesMax ? $" and {keys.Count - NamesMax} more" : "";
                notes.Add($"note, {change.From}: {resource.Resource} {string.Join(", ", keys.Take(NamesMax))}{others}: {change.Advice}");
            }
        }

        return notes;
    }

    private bool TakesControlPort(KubeObject pod) => !pod.Spec.Bool("hostNetwork") && HostPort.Of(pod.Spec)
        .Any(taken => taken.Protocol == "TCP" && ((int[])[server.SecurePort, server.EtcdPort, server.KubeletPort]).Contains(taken.Port));

    private static bool MountsContainerd(KubeObject pod) => pod.Spec.Items("volumes")
        .Any(static volume => volume.Get("hostPath").Text("path").EndsWith("/run/containerd/containerd.sock", StringComparison.Ordinal));

    private static bool AvoidsControlPlane(KubeObject set) => set.Spec
        .Get("template", "spec", "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
        .Items("nodeSelectorTerms").SelectMany(static term => term.Items("matchExpressions"))
        .Where(static rule => rule.Text("key") == "node-role.kubernetes.io/control-plane")
        .Any(static rule => rule.Text("operator") is "DoesNotExist" or "NotIn");

    private static bool IsAliasWithinCluster(KubeObject service)
    {
        string target = service.Spec.Text("externalName");
        return IPAddress.TryParse(target, out _) || (target.Split('.') is [_, var space, "svc", ..] && space != service.Namespace);
    }

    private static Func<KubeObject, bool> Mentions(string text) => stored => ((JsonElement[])[stored.Spec, stored.Root.Get("webhooks")])
        .Any(part => part.ValueKind != JsonValueKind.Undefined && part.GetRawText().Contains(text, StringComparison.Ordinal));

    private sealed record Change(string From, GroupVersionResource[] Resources, Func<KubeObject, bool> Concerns, string Advice);
}
