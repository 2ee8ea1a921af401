using System.Text.Json;
using Kapell.Base;
using Kapell.Cluster.Moving;
using Kapell.Cluster.Restoring;
using Kapell.Core.Services;
using Kapell.Machinery;
using Kapell.Network.Policies;
using Kapell.Traffic.Annotations;

namespace Kapell.Cluster.Migration;

/// <summary>A volume whose files lie in a folder of one of the source's nodes.</summary>
internal sealed record SourceVolume(string Name, string Node, string Path);

/// <summary>Decides which of a cluster's objects and volumes move. Pure.</summary>
internal sealed class MigrationPlan
{
    private const string Replaced = "Kapell has its own";
    private readonly ILookup<string, BackupObject> _byResource;
    private readonly IReadOnlySet<string> _skipped;
    private readonly HashSet<ObjectKey> _controllerAccounts;
    private readonly HashSet<ObjectKey> _claims;
    private readonly HashSet<string> _usersRights;

    /// <param name="skipped">Namespaces, and paths of objects.</param>
    /// <param name="inPlace">The names of volumes that keep their folder.</param>
    public MigrationPlan(IReadOnlyList<BackupObject> all, IReadOnlySet<string> skipped, IReadOnlySet<string> inPlace)
    {
        (All, _skipped) = (all, skipped);
        _byResource = all.ToLookup(static item => item.Resource.BuiltIn);
        _controllerAccounts = [.. Of("clusterrolebindings").Concat(Of("rolebindings")).Where(ReplacedParts.IsDefaultRight)
            .SelectMany(static binding => binding.Root.Items("subjects")).Select(KeyOf).Where(static k => k.Namespace == "kube-system")];
        _usersRights = [.. Of("clusterrolebindings").Where(ReplacedParts.BindsUsersAccount)
            .SelectMany(static binding => new[] { binding.Name, binding.Root.Get("roleRef").Text("name") })];
        _claims = [.. _byResource["persistentvolumeclaims"].Where(claim => WhyLeftOut(claim) is null).Select(static c => c.Value.Key)];
        foreach (BackupObject item in all.Where(static item => !IsOfMigration(item.Value)))
        {
            if (WhyLeftOut(item) is { } why)
            {
                LeftOut.Add((item, why));
                continue;
            }

            Moving.Add(item);
            if (item.Resource.BuiltIn == "persistentvolumes")
            {
                PlanVolume(item.Value, inPlace.Contains(item.Value.Name));
            }
        }

        Obstacles.AddRange(all.Where(item => ReplacedParts.IsPluginPolicy(item) && !IsSkipped(item))
            .Select(static item => $"{PathOf(item)} would not be enforced; write it as a NetworkPolicy, and name it with --skip"));
        Obstacles.AddRange(Of("pods").Where(pod => PodFence.IsLive(pod) && MountsMovingClaim(pod) && !PodFence.HasController(pod))
            .Select(static pod => $"the pod {pod.Key} mounts a claim, and no controller would create it again; save and delete it"));
        Obstacles.AddRange(MovingOf("deployments").Where(static deployment => deployment.Spec.Bool("paused"))
            .Select(static deployment => $"the Deployment {deployment.Key} is paused, and would get no pods; resume it"));
        PlanDoomedClaims();
        Notes.AddRange(Moving.SelectMany(NotesOn));
        if (HasSites)
        {
            Notes.Add("for the built-in ingress, all that restricts sites outside their Ingresses: the old controller's settings and "
                + "files, and firewalls in front of it. Put such restrictions on each Ingress first");
        }

        if (DnsPassesPolicies)
        {
            Notes.AddRange(MovingOf("networkpolicies").Where(static policy => PolicyMatch.Restricts(policy, "Egress"))
                .Select(static policy => $"the way for DNS past the policy {policy.Key}: in a new cluster its pods need a rule for DNS"));
        }
    }

    public IReadOnlyList<BackupObject> All { get; }

    public List<BackupObject> Moving { get; } = [];

    public List<(BackupObject Item, string Why)> LeftOut { get; } = [];

    public List<SourceVolume> Volumes { get; } = [];

    /// <summary>The reasons for which the migration is refused before it stops a pod.</summary>
    public List<string> Obstacles { get; } = [];

    /// <summary>Host folders and node labels that moving workloads need, and that stay behind.</summary>
    public List<string> Notes { get; } = [];

    public IReadOnlySet<string> Namespaces => field ??= MovingOf("namespaces").Select(static space => space.Name).ToHashSet();

    private bool HasSites => Moving.Exists(static item => item.Resource.Id.Resource is "ingresses" or "httproutes");

    /// <summary>True for a cluster of Kapell without strict DNS.</summary>
    private bool DnsPassesPolicies => Of("endpointslices").Any(static slice => slice.Name == "kube-dns-kapell")
        && Of("namespaces").All(static space => space.Labels.GetValueOrDefault(BuiltInPeers.StrictDnsLabel) is null or "false");

    /// <summary>The name by which reports and <c>--skip</c> know an object, such as <c>shop/deployments.apps/web</c>.</summary>
    public static string PathOf(BackupObject item) =>
        $"{item.Value.Namespace}/{item.Resource.Id.GroupResource}/{item.Value.Name}".TrimStart('/');

    public IEnumerable<KubeObject> Of(string resource) => _byResource[resource].Select(static item => item.Value);

    public IEnumerable<KubeObject> MovingOf(string resource) =>
        Moving.Where(item => item.Resource.BuiltIn == resource).Select(static item => item.Value);

    /// <summary>True for a pod of the source that must end before the volumes are copied.</summary>
    public bool Stops(KubeObject pod) => MountsMovingClaim(pod)
        || (Namespaces.Contains(pod.Namespace) && PodFence.HasController(pod) && !ReplacedParts.IsComponent(pod)
            && !ReplacedParts.HoldsApiAddress(pod));

    /// <summary>The restrictions that the moving sites would lose.</summary>
    /// <param name="classes">The target's <c>--ingress-class</c>.</param>
    public IEnumerable<string> LostGuards(IReadOnlyList<string> classes)
    {
        if (!HasSites)
        {
            yield break;
        }

        // A controller that moves keeps its guards, unless the built-in ingress serves its Ingresses too.
        bool isServedHere = classes.Count > 0 || MovingOf("ingresses").Any(static ingress => IngressClasses.NameOf(ingress) is null);
        HashSet<string> homes = isServedHere ? []
            : [.. MovingOf("deployments").Concat(MovingOf("daemonsets")).Where(IngressGuards.IsOfController).Select(o => o.Namespace)];
        foreach (BackupObject item in All.Where(item => !homes.Contains(item.Value.Namespace) || IsSkipped(item)))
        {
            if (IngressGuards.Of(item.Resource.Kind, item.Value) is { } guard)
            {
                yield return $"{PathOf(item)}: {guard}";
            }
        }

        foreach ((KubeObject ingress, string message) in IngressGuards.OfClasses(MovingOf("ingresses"), classes))
        {
            yield return $"the Ingress {ingress.Key}: {message}";
        }
    }

    /// <summary>The plan as text.</summary>
    /// <param name="namesAll">False only counts the objects that move, that Kapell replaces, or that a controller creates again.</param>
    public IEnumerable<string> Describe(bool namesAll)
    {
        IEnumerable<string> Lines(IEnumerable<BackupObject> items) => namesAll ? items.Select(PathOf)
            : items.GroupBy(static o => o.Value.Namespace).Select(static space => $"{(space.Key is "" ? "cluster-wide" : space.Key)}: "
                + string.Join(", ", space.CountBy(static item => item.Resource.Kind).Select(static kind => $"{kind.Value} {kind.Key}")));
        static IEnumerable<string> Section(string title, IEnumerable<string> lines) =>
            lines.Any() ? lines.Order(StringComparer.Ordinal).Select(static line => "  " + line).Prepend(title + ":") : [];
        bool IsRoutine((BackupObject Item, string Why) left) => left.Why == Replaced || WhyRecreated(left.Item) is not null;

        return
        [
            .. Section($"To move ({CountedNoun.Of(Moving.Count, "object")})", Lines(Moving)),
            .. Section("Volumes to copy to this server", Volumes.Select(static v => $"{v.Name}: {v.Path} on {v.Node}")),
            .. Section("Left out, because Kapell or a controller makes its own", Lines(LeftOut.Where(IsRoutine).Select(l => l.Item))),
            .. Section("Also left out", LeftOut.Where(left => !IsRoutine(left)).Select(static left => $"{PathOf(left.Item)}: {left.Why}")
                .Concat(Notes).Append("events, leases, images, and the labels and taints of nodes")),
            .. Section("Obstacles", Obstacles),
        ];
    }

    private static ObjectKey KeyOf(JsonElement reference) => new(reference.Text("namespace"), reference.Text("name"));

    private static bool IsOfMigration(KubeObject item) =>
        item.Labels.ContainsKey(PodFence.Label) || item.Namespace == VolumeReaders.Namespace;

    private static IEnumerable<string> NotesOn(BackupObject item) =>
        new[] { item.Value.Spec.Get("template", "spec"), item.Value.Spec.Get("jobTemplate", "spec", "template", "spec") }
            .SelectMany(NeedsOf).Select(need => $"{PathOf(item)}: {need}");

    private static IEnumerable<string> NeedsOf(JsonElement pod)
    {
        IEnumerable<string> required = pod.Get("affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
            .Items("nodeSelectorTerms").SelectMany(static term => term.Items("matchExpressions"))
            .Where(static match => match.Text("operator") is "In" or "Exists")
            .Select(static match => $"{match.Text("key")}={string.Join('|', match.Items("values"))}");
        return
        [
            .. pod.Items("volumes").Where(static volume => volume.Has("hostPath"))
                .Select(static volume => $"the files of its hostPath {volume.Get("hostPath").Text("path")}"),
            .. pod.TextMap("nodeSelector").Select(static label => $"{label.Key}={label.Value}").Concat(required)
                .Where(static label => label.Split('=')[0] is not ("kubernetes.io/os" or "kubernetes.io/arch"))
                .Select(static label => $"the node label {label}, without which its pods stay Pending"),
        ];
    }

    private bool MountsMovingClaim(KubeObject pod) => PodFence.ClaimsOf(pod).Any(_claims.Contains);

    private bool IsSkipped(BackupObject item)
    {
        string space = item.Resource.BuiltIn == "namespaces" ? item.Value.Name : item.Value.Namespace;
        return _skipped.Contains(PathOf(item)) || IsSkipped(space);
    }

    private bool IsSkipped(string space) => _skipped.Contains(space) || _skipped.Contains($"namespaces/{space}");

    private string? WhyRecreated(BackupObject item) => ObjectRestore.WhyRecreated(item, _byResource["services"]);

    private string? WhyLeftOut(BackupObject item)
    {
        KubeObject value = item.Value;
        return item.Resource.BuiltIn switch
        {
            _ when IsSkipped(item) => "--skip",
            _ when item.Resource.Id.Group == "helm.cattle.io" => "there is no Helm controller; upgrade its release with helm",
            "persistentvolumeclaims" when ReplacedParts.Contains(item) => "it belongs to a component that Kapell replaces",
            "clusterroles" or "clusterrolebindings" when _usersRights.Contains(value.Name) && !ReplacedParts.IsDefaultRight(value) => null,
            "daemonsets" or "deployments" when ReplacedParts.HoldsApiAddress(value) =>
                "it keeps its addresses in the old cluster; once that is off, install it here or use --virtual-ip",
            _ when ReplacedParts.Contains(item) => Replaced,
            "serviceaccounts" when _controllerAccounts.Contains(value.Key) => Replaced,
            _ when WhyRecreated(item) is { } why => why,
            "pods" => PodFence.IsLive(value) ? "it has no controller, and keeps running in the old cluster" : "it had finished",
            "persistentvolumes" when value.Spec.Has("claimRef") => IsClaimed(value) ? null : "its claim is deleted or left out",
            _ when CallsSkippedNamespace(value) => "its server is in a skipped namespace",
            _ when value.IsDeleting => "it is being deleted",
            _ when Of("namespaces").Any(space => space.Name == value.Namespace && space.IsDeleting) => "its namespace is being deleted",
            _ => null,
        };
    }

    // Without its server, such a webhook would refuse requests for ever, and such an APIService would break discovery.
    private bool CallsSkippedNamespace(KubeObject item) => item.Namespace.Length == 0
        && item.Root.Items("webhooks").Select(static hook => hook.Get("clientConfig", "service")).DefaultIfEmpty(item.Spec.Get("service"))
            .All(service => IsSkipped(service.Text("namespace")));

    private bool IsClaimed(KubeObject volume) =>
        volume.Status.Text("phase") is not ("Released" or "Failed") && _claims.Contains(KeyOf(volume.Spec.Get("claimRef")));

    private void PlanDoomedClaims()
    {
        foreach (KubeObject claim in DoomedClaims.Of([.. Of("pods").Where(PodFence.IsLive).Where(Stops)], Of("persistentvolumeclaims")))
        {
            string path = $"{claim.Namespace}/persistentvolumeclaims/{claim.Name}";
            if (!_skipped.Contains(path) || !DoomedClaims.KeepsFiles(claim, Of("persistentvolumes")))
            {
                Obstacles.Add($"{DoomedClaims.Describe(claim)}; {DoomedClaims.Advice(claim)}, and then bind it to a new claim, "
                    + $"or leave it behind with --skip {path}");
            }
        }
    }

    private void PlanVolume(KubeObject volume, bool isInPlace)
    {
        string path = volume.Spec.Get(volume.Spec.Has("local") ? "local" : "hostPath").Text("path");
        if (isInPlace || path.Length == 0 || !volume.Spec.Has("claimRef") || volume.Spec.Text("volumeMode") == "Block")
        {
            Notes.Add($"persistentvolumes/{volume.Name}: its data. The volume keeps its storage, and gets the reclaim policy Retain");
            return;
        }

        string[] names = [.. volume.Spec.Get("nodeAffinity", "required").Items("nodeSelectorTerms")
            .SelectMany(static term => term.Items("matchExpressions").Concat(term.Items("matchFields")))
            .Where(static match => match.Text("key") is "kubernetes.io/hostname" or "metadata.name" && match.Text("operator") == "In")
            .SelectMany(static match => match.Items("values")).Select(static name => name.ToString())];
        KubeObject[] nodes = [.. Of("nodes").Where(node => names.Length == 0 || names.Contains(node.Name)
            || names.Contains(node.Labels.GetValueOrDefault("kubernetes.io/hostname", "")))];
        if (nodes is [var only])
        {
            Volumes.Add(new SourceVolume(volume.Name, only.Name, path));
        }
        else
        {
            Obstacles.Add($"the volume {volume.Name} is not tied to one existing node; give it a nodeAffinity, or name it with --in-place");
        }
    }
}
