using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;

namespace Kapell.ApiServer.Server;

/// <summary>The objects that authorizers and admission plugins read, each kind kept up to date by a background task.</summary>
internal sealed class Mirrors
{
    private static readonly (string Group, string Resource)[] Wanted =
    [
        ("rbac.authorization.k8s.io", "roles"), ("rbac.authorization.k8s.io", "rolebindings"),
        ("rbac.authorization.k8s.io", "clusterroles"),
        ("rbac.authorization.k8s.io", "clusterrolebindings"), ("", "namespaces"), ("", "serviceaccounts"), ("", "pods"), ("", "nodes"),
        ("", "services"), ("", "persistentvolumes"), ("storage.k8s.io", "volumeattachments"), ("resource.k8s.io", "resourceslices"),
        ("scheduling.k8s.io", "priorityclasses"), ("node.k8s.io", "runtimeclasses"),
        ("storage.k8s.io", "storageclasses"), ("networking.k8s.io", "ingressclasses"), ("networking.k8s.io", "servicecidrs"),
        ("networking.k8s.io", "ipaddresses"),
        ("flowcontrol.apiserver.k8s.io", "flowschemas"), ("flowcontrol.apiserver.k8s.io", "prioritylevelconfigurations"),
        ("", "resourcequotas"), ("", "limitranges"), (AdmissionResources.Group, "mutatingwebhookconfigurations"),
        (AdmissionResources.Group, "validatingwebhookconfigurations"), (AdmissionResources.Group, "validatingadmissionpolicies"),
        (AdmissionResources.Group, "validatingadmissionpolicybindings"), (AdmissionResources.Group, "mutatingadmissionpolicies"),
        (AdmissionResources.Group, "mutatingadmissionpolicybindings"), ("certificates.k8s.io", "podcertificaterequests"),
    ];

    public Mirrors(ServerContext context, ServerParts parts)
    {
        foreach ((string group, string resource) in Wanted)
        {
            if (context.Resources.Find(group, resource) is { } definition)
            {
                ObjectMirror mirror = new(definition, context.Store, context.Time);
                All.Add(mirror);
                parts.Background.Add(($"mirror-{resource}", mirror.RunAsync));
            }
        }
    }

    public List<ObjectMirror> All { get; } = [];

    public ObjectMirror? Find(string group, string resource) =>
        All.FirstOrDefault(m => m.Resource.Group == group && m.Resource.Plural == resource);

    public void Feed(string group, string[] resources, Action<string, KubeObject> set, Action<string, ObjectKey> remove)
    {
        foreach (string resource in resources)
        {
            Find(group, resource)?.Listen(o => set(resource, o), k => remove(resource, k));
        }
    }
}
