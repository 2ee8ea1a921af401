using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery.Settings;

namespace Kapell.Scheduler.Configuration;

/// <summary>The settings in effect as a KubeSchedulerConfiguration, for <c>/configz</c> and <c>--write-config-to</c>.</summary>
internal static class SchedulerDocument
{
    /// <param name="file">The configuration file, or empty. Its profiles and extenders are copied unchanged.</param>
    public static JsonObject Of(SchedulerSettings settings, string file)
    {
        JsonObject document = file.Length > 0 ? SettingsDocument.Load(file, File.OpenRead).Read(SettingsShape.Of("any")) : [];
        document["apiVersion"] = SchedulerFile.ApiVersion;
        document["kind"] = "KubeSchedulerConfiguration";
        document["clientConnection"] = new JsonObject
        {
            ["kubeconfig"] = settings.Kubeconfig, ["qps"] = settings.Qps, ["burst"] = settings.Burst,
        };
        document["leaderElection"] = new JsonObject
        {
            ["leaderElect"] = settings.Elects, ["resourceLock"] = "leases", ["resourceName"] = settings.Election.Name,
            ["resourceNamespace"] = settings.Election.Namespace, ["leaseDuration"] = GoDuration.Format(settings.Election.LeaseDuration),
            ["renewDeadline"] = GoDuration.Format(settings.Election.RenewDeadline),
            ["retryPeriod"] = GoDuration.Format(settings.Election.RetryPeriod),
        };
        document["podInitialBackoffSeconds"] = (long)settings.BackoffInitial.TotalSeconds;
        document["podMaxBackoffSeconds"] = (long)settings.BackoffMax.TotalSeconds;
        document["profiles"] ??= new JsonArray((JsonNode)new JsonObject { ["schedulerName"] = settings.Profiles[0].SchedulerName });
        return document;
    }

    /// <summary>Removes the extenders' TLS private keys from the document, in place.</summary>
    public static JsonObject WithoutKeys(JsonObject document)
    {
        foreach (JsonNode? extender in document["extenders"] as JsonArray ?? [])
        {
            (extender?["tlsConfig"] as JsonObject)?.Remove("keyData");
        }

        return document;
    }
}
