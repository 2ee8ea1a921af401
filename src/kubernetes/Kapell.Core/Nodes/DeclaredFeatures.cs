using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Core.Nodes;

/// <summary>Infers which entries of a node's <c>status.declaredFeatures</c> a pod needs (KEP-5328).</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/component-helpers/nodedeclaredfeatures</remarks>
public static class DeclaredFeatures
{
    /// <summary>Restart rules with the action RestartAllContainers.</summary>
    public const string RestartAllContainers = "RestartAllContainersOnContainerExits";

    /// <summary>In-place resize of pod-level resources.</summary>
    public const string PodLevelResize = "InPlacePodLevelResourcesVerticalScaling";

    /// <summary>In-place resize of init containers that are not sidecars.</summary>
    public const string InitContainerResize = "InPlacePodVerticalScalingInitContainers";

    /// <summary>Returns the features that a node must declare to run a pod with this spec, sorted by name.</summary>
    public static IEnumerable<string> ToRun(JsonElement spec)
    {
        if (ContainerRestarts.MayRestartAll(spec))
        {
            yield return RestartAllContainers;
        }

        if (spec.Bool("hostNetwork") && !spec.Bool("hostUsers", absent: true))
        {
            yield return "UserNamespacesHostNetworkSupport";
        }

        if (spec.Items("containers").Concat(spec.Items("initContainers"))
            .Any(static c => c.Items("volumeMounts").Any(static m => m.Items("bindMountOptions").Any())))
        {
            yield return "VolumeBindMountOptions";
        }
    }
}
