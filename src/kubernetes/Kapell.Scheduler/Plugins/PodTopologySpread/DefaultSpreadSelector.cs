using System.Text.Json;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.PodTopologySpread;

/// <summary>Builds the selector for default spread constraints from a pod's Services and its controller.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/helper/spread.go</remarks>
internal sealed class DefaultSpreadSelector
{
    private const string ByNamespace = "namespace";
    private readonly Informer _services;
    private readonly Dictionary<string, Informer> _owners;

    public DefaultSpreadSelector(InformerFactory informers)
    {
        _services = informers.For(Resources.Services);
        _services.AddIndex(ByNamespace, static s => [s.Namespace]);
        _owners = new Dictionary<string, Informer>(StringComparer.Ordinal)
        {
            ["v1/ReplicationController"] = informers.For(Resources.ReplicationControllers),
            ["apps/v1/ReplicaSet"] = informers.For(Resources.ReplicaSets),
            ["apps/v1/StatefulSet"] = informers.For(Resources.StatefulSets),
        };
    }

    public LabelSelector Of(KubeObject pod)
    {
        Dictionary<string, string> labels = new(StringComparer.Ordinal);
        foreach (KubeObject service in _services.Store.ByIndex(ByNamespace, pod.Namespace))
        {
            IReadOnlyDictionary<string, string> selector = service.Spec.TextMap("selector");
            if (selector.Count > 0 && selector.All(s => pod.Labels.TryGetValue(s.Key, out string? value) && value == s.Value))
            {
                Add(labels, selector);
            }
        }

        JsonElement owner = pod.Metadata.Items("ownerReferences").FirstOrDefault(static r => r.Bool("controller"));
        JsonElement own = _owners.TryGetValue($"{owner.Text("apiVersion")}/{owner.Text("kind")}", out Informer? owners)
            ? owners.Get(new ObjectKey(pod.Namespace, owner.Text("name")))?.Spec.Get("selector") ?? default : default;
        if (owner.Text("kind") == "ReplicationController")
        {
            Add(labels, own.ValueKind == JsonValueKind.Object
                ? own.EnumerateObject().ToDictionary(static p => p.Name, static p => p.Value.GetString() ?? "") : []);
            own = default;
        }

        IReadOnlyList<LabelRequirement> more = own.ValueKind == JsonValueKind.Object ? PodSelectors.Read(own).Requirements : [];
        return LabelSelector.Of([.. LabelSelector.FromMap(labels).Requirements, .. more]);
    }

    private static void Add(Dictionary<string, string> to, IReadOnlyDictionary<string, string> more)
    {
        foreach ((string key, string value) in more)
        {
            to[key] = value;
        }
    }
}
