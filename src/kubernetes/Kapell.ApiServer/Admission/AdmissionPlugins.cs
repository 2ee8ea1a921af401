using Kapell.Base;

namespace Kapell.ApiServer.Admission;

/// <summary>The plugin names that --enable-admission-plugins and --disable-admission-plugins accept.</summary>
/// <remarks>Kubernetes: pkg/kubeapiserver/options/plugins.go</remarks>
internal static class AdmissionPlugins
{
    private static readonly string[] OnByDefault =
    [
        "CertificateApproval", "CertificateSigning", "CertificateSubjectRestriction", "ClusterTrustBundleAttest", "DefaultIngressClass",
        "DefaultStorageClass", "DefaultTolerationSeconds", "LimitRanger", "MutatingAdmissionPolicy", "MutatingAdmissionWebhook",
        "NamespaceLifecycle", "NodeDeclaredFeatureValidator", "PersistentVolumeClaimResize", "PodGroupProtection", "PodResizeValidator",
        "PodSecurity", "PodTopologyLabels", "Priority", "ResourceQuota", "RuntimeClass", "ServiceAccount", "StorageObjectInUseProtection",
        "TaintNodesByCondition", "ValidatingAdmissionPolicy", "ValidatingAdmissionWebhook",
    ];

    /// <summary>Upstream plugins, of any supported version, that this server lacks. Disabling one is accepted, enabling is not.</summary>
    private static readonly string[] Missing =
    [
        "AlwaysDeny", "ExtendedResourceToleration", "ImagePolicyWebhook", "JobValidation", "LimitPodHardAntiAffinityTopology",
        "NamespaceAutoProvision", "NamespaceExists", "OwnerReferencesPermissionEnforcement", "PodGroupWorkloadExists",
    ];

    /// <summary>The plugins that run only if they are enabled.</summary>
    public static IReadOnlyList<string> Optional { get; } =
    [
        "AlwaysPullImages", "DenyServiceExternalIPs", "EventRateLimit", LossWarnings.Name, "NodeRestriction", NodeVolumeRestriction.Name,
        "PodNodeSelector", "PodTolerationRestriction",
    ];

    /// <exception cref="FlagException">A plugin is unknown, both enabled and disabled, or enabled but not implemented.</exception>
    public static void Check(IReadOnlyList<string> enabled, IReadOnlyList<string> disabled)
    {
        if (enabled.FirstOrDefault(Missing.Contains) is { } missing)
        {
            throw new FlagException($"enable-admission-plugins plugin \"{missing}\" does not exist in this server");
        }

        // AlwaysAdmit is accepted but has no effect, as upstream.
        string[] known = [.. OnByDefault, .. Optional, "AlwaysAdmit", .. Missing];
        if (enabled.FirstOrDefault(n => !known.Contains(n)) is { } wrong)
        {
            throw new FlagException($"enable-admission-plugins plugin \"{wrong}\" is unknown");
        }

        if (disabled.FirstOrDefault(n => !known.Contains(n)) is { } alsoWrong)
        {
            throw new FlagException($"disable-admission-plugins plugin \"{alsoWrong}\" is unknown");
        }

        string[] both = [.. enabled.Intersect(disabled).Order(StringComparer.Ordinal)];
        if (both.Length > 0)
        {
            throw new FlagException($"[{string.Join(' ', both)}] in enable-admission-plugins and disable-admission-plugins overlapped");
        }
    }
}
