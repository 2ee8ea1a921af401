using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Structural;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Models;

/// <summary>Installs a CustomResourceDefinition, unless the API server would then prune what users have stored.</summary>
internal sealed class DefinitionInstaller(KubeClient client, KubeOperatorOptions options, ILogger log)
{
    public static readonly GroupVersionResource Resource = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");

    /// <exception cref="StatusException">The definition is not installed, and the installed one cannot stand in for it.</exception>
    public async Task InstallAsync(JsonObject wanted, CancellationToken cancellation)
    {
        ObjectKey key = new("", wanted["metadata"].Text("name"));
        if (!options.AllowDestructiveDefinitions && await ReadAsync(key, cancellation).ConfigureAwait(false) is { } installed)
        {
            string dropped = string.Join(", ", DefinitionChange.Dropped(installed, wanted));
            string missing = string.Join(", ", DefinitionChange.Dropped(wanted, installed));
            if (dropped.Length > 0 && missing.Length > 0)
            {
                string message = $"the definition {key.Name} would gain {missing}, but lose {dropped}; keep those in the classes, or set "
                    + $"{nameof(options.AllowDestructiveDefinitions)} to delete their values";
                throw new StatusException(new Status { Code = 409, Reason = "Conflict", Message = message });
            }

            if (dropped.Length > 0)
            {
                OperatorLog.DefinitionKept(log, key.Name, dropped);
                await ServeKnownVersionsAsync(key, installed, wanted, cancellation).ConfigureAwait(false);
                return;
            }

            wanted.ObjectOrNew("metadata")["resourceVersion"] = installed["metadata"].Text("resourceVersion");
        }

        await ApplyAsync(key, wanted, cancellation).ConfigureAwait(false);
    }

    // The apply is not forced: a differing definition of another field manager is a conflict.
    private Task<KubeObject> ApplyAsync(ObjectKey key, JsonObject definition, CancellationToken cancellation) => client.PatchAsync(
        Resource, key, PatchKind.Apply, definition, new() { FieldManager = options.Name, FieldValidation = "Strict" }, cancellation);

    /// <summary>
    /// Serves exactly the versions that this release converts, and keeps all schemas. kubectl, the garbage collector and the namespace
    /// controller use the highest served version, so one without a conversion breaks them all.
    /// </summary>
    private async Task ServeKnownVersionsAsync(ObjectKey key, JsonObject installed, JsonObject wanted, CancellationToken cancellation)
    {
        string[] known = [.. wanted["spec"].Items("versions").Select(static v => v.Text("name"))];
        JsonObject[] wrong = [.. installed["spec"].Items("versions").Where(v => v.Bool("served") != known.Contains(v.Text("name")))];
        if (wrong.Length == 0 || !IsConvertedHere(installed))
        {
            return;
        }

        // The storage version is the only way left to read the objects that are stored in it.
        if (wrong.FirstOrDefault(static v => v.Bool("storage") && v.Bool("served")) is { } stored)
        {
            string message = $"the definition {key.Name} stores its objects as {stored.Text("name")}, which this release cannot convert; "
                + "run a release that has that version";
            throw new StatusException(new Status { Code = 409, Reason = "Conflict", Message = message });
        }

        foreach (JsonObject version in wrong)
        {
            version["served"] = !version.Bool("served");
        }

        // An apply keeps this operator the only owner of the versions, so the next release meets no conflict. The CA has another owner.
        JsonObject spec = wanted.ObjectOrNew("spec");
        installed.Object("spec", "conversion", "webhook", "clientConfig")?.Remove("caBundle");
        spec["versions"] = installed.Object("spec")?["versions"]?.DeepClone();
        spec["conversion"] ??= installed.Object("spec", "conversion")?.DeepClone();
        wanted.ObjectOrNew("metadata")["resourceVersion"] = installed["metadata"].Text("resourceVersion");
        await ApplyAsync(key, wanted, cancellation).ConfigureAwait(false);
        OperatorLog.ServedVersionsChanged(log, key.Name, string.Join(", ", known));
    }

    /// <summary>True if a release of this operator has applied the definition, and its webhook does the conversions.</summary>
    private bool IsConvertedHere(JsonObject definition)
    {
        bool isOwn = definition["metadata"].Items("managedFields").Any(entry => entry.Text("manager") == options.Name
            && entry.Text("operation") == "Apply" && entry.Object("fieldsV1", "f:spec").Has("f:versions"));
        JsonObject? service = definition.Object("spec", "conversion", "webhook", "clientConfig", "service");
        return isOwn && definition.Object("spec", "conversion").Text("strategy") == "Webhook"
            && (service is null || (service.Text("namespace"), service.Text("name")) == (client.Config.Namespace, options.Name));
    }

    // An empty patch reads the definition with the verb that the operator's role has anyway.
    private async Task<JsonObject?> ReadAsync(ObjectKey key, CancellationToken cancellation)
    {
        try
        {
            RequestOptions dry = new() { DryRun = true };
            return (await client.PatchAsync(Resource, key, PatchKind.Merge, new JsonObject(), dry, cancellation).ConfigureAwait(false))
                .ToNode();
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }
}
