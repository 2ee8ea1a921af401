using Kapell.Machinery;

namespace Kapell.Client.Models;

/// <summary>Names an operator's webhook configurations. A release without the webhooks' package must find them too.</summary>
internal static class WebhookStages
{
    public const string Validate = "validate", Mutate = "mutate", Group = "admissionregistration.k8s.io";

    /// <summary>The name and path of a webhook that refuses everything. A refused dry run proves that the API server calls us.</summary>
    public const string Probe = "probe.webhooks.kapell.io";

    public static GroupVersionResource Roles { get; } = new("rbac.authorization.k8s.io", "v1", "clusterroles");

    public static string KindOf(string stage) => stage == Mutate ? "MutatingWebhookConfiguration" : "ValidatingWebhookConfiguration";

    public static GroupVersionResource ResourceOf(string stage) => new(Group, "v1", KindOf(stage).ToLowerInvariant() + "s");

    public static string ConfigurationName(string name, string ns) => $"{name}.{ns}";

    /// <summary>
    /// The end of the name of a ClusterRole that only releases with this stage have. A rollback either prunes the role, and with it the
    /// configuration that it owns, or leaves the older release the right to delete that configuration.
    /// </summary>
    public static string RoleSuffix(string stage, string ns) => $"-{stage}-{ns}";
}
