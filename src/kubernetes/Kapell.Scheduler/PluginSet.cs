using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.DynamicResources;
using Kapell.Scheduler.Plugins.ImageLocality;
using Kapell.Scheduler.Plugins.InterPodAffinity;
using Kapell.Scheduler.Plugins.NodeAffinity;
using Kapell.Scheduler.Plugins.NodeDeclaredFeatures;
using Kapell.Scheduler.Plugins.NodeName;
using Kapell.Scheduler.Plugins.NodePorts;
using Kapell.Scheduler.Plugins.NodeResources;
using Kapell.Scheduler.Plugins.NodeUnschedulable;
using Kapell.Scheduler.Plugins.NodeVolumeLimits;
using Kapell.Scheduler.Plugins.PodTopologySpread;
using Kapell.Scheduler.Plugins.TaintToleration;
using Kapell.Scheduler.Plugins.VolumeBinding;
using Kapell.Scheduler.Plugins.VolumeRestrictions;
using Kapell.Scheduler.Plugins.VolumeZone;

namespace Kapell.Scheduler;

/// <summary>The plugins of one profile, each in the order of its extension point.</summary>
internal sealed record PluginSet(IReadOnlyList<IFilterPlugin> Filters, IReadOnlyList<IScorePlugin> Scores,
    IReadOnlyList<IReservePlugin> Reserves)
{
    private static readonly GroupVersionResource CsiNodes = new("storage.k8s.io", "v1", "csinodes");
    private static readonly GroupVersionResource Attachments = new("storage.k8s.io", "v1", "volumeattachments");

    public static PluginSet Of(ProfileSettings profile, PluginSources sources)
    {
        Dictionary<string, object> made = new(StringComparer.Ordinal);
        return new PluginSet([.. At<IFilterPlugin>("filter")], [.. At<IScorePlugin>("score")], [.. At<IReservePlugin>("reserve")]);

        IEnumerable<T> At<T>(string point) =>
            profile.Plugins.At(point)
                .Select(p => (T)(made.TryGetValue(p.Name, out object? known) ? known : made[p.Name] = Make(p.Name, profile, sources)));
    }

    private static object Make(string name, ProfileSettings profile, PluginSources from)
    {
        PluginArguments set = profile.Arguments;
        int weight = Math.Max(1, profile.Plugins.At("score").FirstOrDefault(p => p.Name == name)?.Weight ?? 0);
        switch (name)
        {
            case "NodeUnschedulable":
                return new NodeUnschedulablePlugin();
            case "NodeName":
                return new NodeNamePlugin();
            case "NodeDeclaredFeatures":
                return new NodeDeclaredFeaturesPlugin();
            case "TaintToleration":
                return new TaintTolerationPlugin { Weight = weight };
            case "NodeAffinity":
                return new NodeAffinityPlugin(set.AddedAffinity) { Weight = weight };
            case "NodePorts":
                return new NodePortsPlugin();
            case "NodeResourcesFit":
                return new NodeResourcesFitPlugin { Weight = weight,
                    Ignored = new HashSet<string>(set.IgnoredResources.Concat(from.OwnedByOthers), StringComparer.Ordinal),
                    Strategy = set.Fit,
                    IsBackedByDevices = from.HasDevices && profile.Plugins.Has("filter", "DynamicResources")
                        ? new ExtendedResources(from.Await(DeviceApi.Classes)).IsBacked : null };
            case "NodeResourcesBalancedAllocation":
                return new NodeResourcesBalancedAllocationPlugin { Weight = weight, Resources = set.BalancedResources };
            case "ImageLocality":
                return new ImageLocalityPlugin(from.Cache.Images) { Weight = weight, NodeCount = () => from.Cache.Nodes.Count };
            case "PodTopologySpread":
                return new PodTopologySpreadPlugin(from.Cache.Kinds, Spread(set, from)) { Weight = weight };
            case "InterPodAffinity":
                Informer namespaces = from.Informers.For(Resources.Namespaces);
                return new InterPodAffinityPlugin(from.Cache.Kinds, ns => namespaces.Get(new ObjectKey("", ns))?.Labels)
                {
                    Weight = weight, HardAffinityWeight = set.HardPodAffinityWeight,
                    IgnorePreferencesOfOthers = set.IgnorePreferredTermsOfExistingPods,
                };
            case "DynamicResources":
                DeviceSources? devices = from.HasDevices
                    ? new DeviceSources(from.Await(DeviceApi.Claims), from.Await(DeviceApi.Classes), from.Await(DeviceApi.Slices),
                        from.TaintRules, from.Reservations) : null;
                return new DynamicResourcesPlugin(devices, from.Client, set.DeviceFilterTimeout, set.DeviceBindingTimeout, from.Time)
                {
                    Weight = weight,
                };
            default:
                return MakeForVolumes(name, set, from);
        }
    }

    private static object MakeForVolumes(string name, PluginArguments set, PluginSources from)
    {
        Informer claims = from.Await(Resources.PersistentVolumeClaims), volumes = from.Await(Resources.PersistentVolumes);
        return name switch
        {
            "VolumeRestrictions" => new VolumeRestrictionsPlugin(claims),
            "VolumeZone" => new VolumeZonePlugin(claims, volumes),
            "VolumeBinding" => new VolumeBindingPlugin(claims, volumes, from.Await(Resources.StorageClasses),
                new StorageCapacities(from.CsiDrivers, from.Capacities),
                new VolumeBindingWait(from.Client, claims, volumes, set.VolumeBindTimeout, from.Time)),
            "NodeVolumeLimits" => new NodeVolumeLimitsPlugin(
                new VolumeSources(from.Await(CsiNodes), from.Await(Attachments), claims, volumes, from.Await(Resources.StorageClasses),
                    from.CsiDrivers)),
            _ => throw new ArgumentException("no such plugin: " + name, nameof(name)),
        };
    }

    private static SpreadDefaults Spread(PluginArguments set, PluginSources from) =>
        set.SpreadConstraints is null ? SpreadDefaults.System(new DefaultSpreadSelector(from.Informers).Of)
        : set.SpreadConstraints.Count > 0
            ? new SpreadDefaults(set.SpreadConstraints, new DefaultSpreadSelector(from.Informers).Of, isSystem: false)
        : SpreadDefaults.None;
}
