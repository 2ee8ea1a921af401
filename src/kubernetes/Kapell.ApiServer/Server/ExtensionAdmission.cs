using Kapell.ApiServer.Admission;
using Kapell.ApiServer.Admission.Extensions;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage;
using Kapell.Kinds.Resources.AdmissionRegistration;

namespace Kapell.ApiServer.Server;

/// <summary>Builds the admission plugins for policies and webhooks, and connects them to the API's objects and to manifest files.</summary>
internal static class ExtensionAdmission
{
    /// <returns>The plugins, in the order in which they run.</returns>
    /// <exception cref="FormatException">A plugin's settings or manifest files are invalid.</exception>
    public static IAdmission[] Build(
        ServerParts parts, ServerContext context, Mirrors mirrors, AdmissionSettings settings, IObjectLookup objects, IAuthorizer access)
    {
        ManifestMetrics? metrics = null;
        AdmissionConfigurations Configurations(ExtensionPlugin plugin)
        {
            if (context.Options.DisableAdmissionPlugins.Contains(plugin.Name))
            {
                return new AdmissionConfigurations(null, null, null);
            }

            ManifestFolder? folder = null;
            if (settings.ManifestFolderOf(plugin.Name, plugin.SettingsKind) is { Length: > 0 } path)
            {
                metrics ??= new ManifestMetrics(context.Meter, context.Time);
                folder = new ManifestFolder(path, plugin, metrics, context.Time, context.Logs.CreateLogger("Kapell.ApiServer"));
                parts.Background.Add(($"manifests-{plugin.Resource}", folder.RunAsync));
            }

            return new AdmissionConfigurations(
                folder, mirrors.Find(AdmissionResources.Group, plugin.Resource), mirrors.Find(AdmissionResources.Group, plugin.Bindings));
        }

        WebhookClient client = new((key, cancellation) => objects.FindAsync("", "services", key, cancellation), context.Network,
            context.Time);
        RequestVersions versions = new(context.Served, new VersionConverter(client));
        PolicySource Policies(string kind, ExtensionPlugin plugin) =>
            new(kind, Configurations(plugin), objects, context.Served, context.Store, versions);
        MutatingPolicies mutating = new(Policies("policy", ExtensionPlugin.MutatingPolicy), access);
        return
        [
            mutating,
            new WebhookAdmission(Configurations(ExtensionPlugin.MutatingWebhook), Configurations(ExtensionPlugin.ValidatingWebhook),
                objects, client, versions, access, new WebhookMetrics(context.Meter, context.Time)),
            mutating.Again,
            new PolicyAdmission(Policies("ValidatingAdmissionPolicy", ExtensionPlugin.ValidatingPolicy), access),
        ];
    }
}
