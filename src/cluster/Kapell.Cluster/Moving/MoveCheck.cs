using System.Text.Json;
using Kapell.ApiServer.Registry;
using Kapell.Kubelet.LocalPath;
using Kapell.Machinery;
using Kapell.Network.Dns;
using Kapell.Network.Policies;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Ingress;

namespace Kapell.Cluster.Moving;

/// <summary>Finds what in another cluster's objects would behave differently in a new cluster of <c>kapell up</c>. Pure.</summary>
/// <param name="objects">All objects that move together.</param>
/// <param name="classes">The value of <c>--ingress-class</c>.</param>
internal sealed class MoveCheck(IReadOnlyList<KubeObject> objects, IReadOnlyList<string> classes)
{
    private readonly ILookup<string, KubeObject> _byKind = objects.ToLookup(static o => o.Kind);

    /// <summary>Files that are no manifests, from <see cref="AddOnCheck.FileOf"/>.</summary>
    public IReadOnlyList<KubeObject> OtherFiles { get; init; } = [];

    /// <summary>True for the API groups whose controllers come with k3s.</summary>
    public static bool IsOfK3s(string group) => group is TraefikMiddlewares.Group or "traefik.containo.us" or "helm.cattle.io";

    /// <param name="secret">Finds a Secret that an annotation names.</param>
    public List<(KubeObject Object, string Message)> Run(Func<ObjectKey, KubeObject?> secret)
    {
        List<(KubeObject Object, string Message)> found = IngressCheck.Run(objects, classes, secret);
        foreach (KubeObject item in objects)
        {
            IEnumerable<string?> messages =
                [OfKind(item), IngressGuards.Of(item.Kind, item), .. OfStorage(item), .. OfPolicy(item), .. OfDns(item)];
            found.AddRange(messages.OfType<string>().Distinct().Select(message => (item, message)));
        }

        found.AddRange(IngressGuards.OfClasses(_byKind["Ingress"], classes));
        found.AddRange(AddOnCheck.Run(objects.Concat(OtherFiles)));
        return [.. found.OrderBy(static f => $"{f.Object.Kind} {f.Object.Key}", StringComparer.Ordinal)];
    }

    private static List<string> OfDns(KubeObject item) =>
        item.Kind == "ConfigMap" && item.Name == CustomZones.Key.Name ? new CustomZones(item).Faults : [];

    private static IEnumerable<string> OfPolicy(KubeObject item)
    {
        IEnumerable<JsonElement> peers = item.Kind == "NetworkPolicy" ? item.Spec.Items("ingress").SelectMany(r => r.Items("from")) : [];
        return ((string[])["ingress-nginx", "traefik"])
            .Where(name => peers.Any(peer => peer.GetRawText().Contains(name, StringComparison.Ordinal)))
            .Select(static name => $"it admits {name}; the built-in ingress counts as that only after kubectl label namespace NAMESPACE "
                + $"{BuiltInPeers.IngressLabel}={name}");
    }

    private string? OfKind(KubeObject item)
    {
        (string group, string version) = item.ApiVersion.Split('/') is [var g, var v] ? (g, v) : ("", item.ApiVersion);
        bool IsIt(ResourceDefinition kind) => (kind.Group, kind.Version, kind.Kind) == (group, version, item.Kind);
        bool isDefined = _byKind["CustomResourceDefinition"]
            .Any(d => d.Spec.Text("group") == group && d.Spec.Get("names").Text("kind") == item.Kind);
        ResourceDefinition? successor =
            BuiltinResources.All.FirstOrDefault(k => k.Kind == item.Kind && (k.Group == group || group == "extensions"));
        return (group, item.Kind) switch
        {
            _ when BuiltinResources.All.Any(IsIt) => null,
            _ when BuiltinResources.Beta.Any(IsIt) => $"{item.ApiVersion} is off; start with --runtime-config {item.ApiVersion}=true",
            _ when successor is not null => $"{item.ApiVersion} is not served; use {successor.Group}/{successor.Version}",
            ("kustomize.config.k8s.io", _) => "it is not rendered here; check the output of kubectl kustomize",
            (TraefikMiddlewares.Group, "Middleware") when isDefined || new IngressClasses(classes).HasTraefik => null,
            (TraefikMiddlewares.Group, "Middleware") => "the kind is missing; --ingress-class traefik defines it",
            ("traefik.containo.us", "Middleware") => $"only Middlewares of {TraefikMiddlewares.Group} are read; change its apiVersion",
            ("helm.cattle.io", _) => "there is no Helm controller; install the chart with helm",
            _ when IsOfK3s(group) => "only Traefik serves this kind; write an Ingress or an HTTPRoute, or install Traefik",
            _ when isDefined => null,
            _ => $"the kind is missing; install the definitions and the controller of {item.ApiVersion} first",
        };
    }

    private IEnumerable<string> OfStorage(KubeObject item)
    {
        IEnumerable<JsonElement> claims =
            item.Kind == "PersistentVolumeClaim" ? [item.Spec] : item.Spec.Items("volumeClaimTemplates").Select(static t => t.Get("spec"));
        foreach (string name in claims.Select(static c => c.Text("storageClassName")).Where(static n => n is not ("" or "local-path")))
        {
            string? provisioner = _byKind["StorageClass"].FirstOrDefault(c => c.Name == name)?.Root.Text("provisioner");
            if (provisioner is null && !_byKind["PersistentVolume"].Any(volume => volume.Spec.Text("storageClassName") == name))
            {
                yield return $"there is no storage class {name}; install its driver, or use local-path";
            }
            else if (provisioner is not (null or LocalPathName.Provisioner or "kubernetes.io/no-provisioner"))
            {
                yield return $"its storage class {name} needs the driver {provisioner}; install that, or use local-path";
            }
        }
    }
}
