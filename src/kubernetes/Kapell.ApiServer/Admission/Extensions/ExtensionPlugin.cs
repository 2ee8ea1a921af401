namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>The name, settings kind and resources of one of the four admission plugins for webhooks and policies.</summary>
/// <param name="SettingsKind">The kind of the plugin's entry in --admission-control-config-file.</param>
/// <param name="Resource">The plural of its policies or webhook configurations.</param>
/// <param name="Bindings">The plural of its bindings; empty for webhooks.</param>
internal sealed record ExtensionPlugin(string Name, string SettingsKind, string Resource, string Bindings = "")
{
    public static ExtensionPlugin MutatingPolicy { get; } = new(
        "MutatingAdmissionPolicy", "MutatingAdmissionPolicyConfiguration", "mutatingadmissionpolicies", "mutatingadmissionpolicybindings");

    public static ExtensionPlugin ValidatingPolicy { get; } = new("ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyConfiguration",
        "validatingadmissionpolicies", "validatingadmissionpolicybindings");

    public static ExtensionPlugin MutatingWebhook { get; } =
        new("MutatingAdmissionWebhook", "WebhookAdmissionConfiguration", "mutatingwebhookconfigurations");

    public static ExtensionPlugin ValidatingWebhook { get; } =
        new("ValidatingAdmissionWebhook", "WebhookAdmissionConfiguration", "validatingwebhookconfigurations");
}
