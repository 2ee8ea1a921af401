using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.VolumeBinding;

/// <summary>The free storage that CSI drivers report in CSIStorageCapacity objects.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/volumebinding/binder.go hasEnoughCapacity</remarks>
internal sealed class StorageCapacities(OptionalInformer drivers, OptionalInformer capacities)
{
    /// <summary>True if a volume for the claim fits on the node, or if its driver reports nothing.</summary>
    public bool HasRoom(KubeObject claim, KubeObject storageClass, KubeObject node) => !capacities.IsServed
        || drivers.Get(new ObjectKey("", storageClass.Root.Text("provisioner")))?.Spec.Bool("storageCapacity") != true
        || !Quantity.TryParse(claim.Spec.Get("resources", "requests").Text("storage"), out Quantity wanted)
        || capacities.List().Select(static c => c.Root).Any(c => c.Text("storageClassName") == storageClass.Name && c.Has("nodeTopology")
            && Quantity.TryParse(c.Text(c.Has("maximumVolumeSize") ? "maximumVolumeSize" : "capacity"), out Quantity free)
            && free.Value >= wanted.Value
            && LabelSelector.TryFromJson(c.Get("nodeTopology"), out LabelSelector nodes, out _) && nodes.Matches(node.Labels));
}
