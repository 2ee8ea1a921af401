using System.Text.Json.Nodes;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Models;

/// <summary>Installs a CustomResourceDefinition, unless the API server would then prune what users have stored.</summary>
internal sealed class DefinitionInstaller(KubeClient client, KubeOperatorOptions options, ILogger log)
{
    public static readonly GroupVersionResource Resource = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");

    /// <summary>Returns the versions and fields of <paramref name="before"/> that <paramref name="after"/> cannot hold.</summary>
    public static List<string> Dropped(JsonObject before, JsonObject after)
    {
        List<string> dropped = [];
        foreach (JsonObject version in before["spec"].Items("versions"))
        {
            string name = version.Text("name");
            if (after["spec"].Items("versions").FirstOrDefault(v => v.Text("name") == name) is { } successor)
            {
                Compare(version.Object("schema", "openAPIV3Schema"), successor.Object("schema", "openAPIV3Schema"), $"{name} ", dropped);
            }
            else
            {
                dropped.Add($"the version {name}");
            }
        }

        return dropped;
    }

    /// <exception cref="StatusException">The definition is not installed, and the installed one cannot stand in for it.</exception>
    public async Task InstallAsync(JsonObject wanted, CancellationToken cancellation)
    {
        ObjectKey key = new("", wanted["metadata"].Text("name"));
        if (!options.AllowDestructiveDefinitions && await ReadAsync(key, cancellation).ConfigureAwait(false) is { } installed)
        {
            string dropped = string.Join(", ", Dropped(installed, wanted));
            string missing = string.Join(", ", Dropped(wanted, installed));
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

    private static void Compare(JsonObject? before, JsonObject? after, string path, List<string> dropped)
    {
        bool keepsUnknown = after.Bool(Definitions.KeepsUnknown);
        if (before is null || (keepsUnknown && !after.Has("type")))
        {
            return;
        }

        (string was, string now) = (before.Text("type"), after.Text("type"));
        bool changesType = was.Length > 0 && now.Length > 0 && was != now && (was, now) != ("integer", "number");
        bool prunes = now is "object" or "array" && !keepsUnknown && !after.Object("items").Bool(Definitions.KeepsUnknown);
        if (after is null || changesType || (before.Bool(Definitions.KeepsUnknown) && prunes))
        {
            dropped.Add(path);
            return;
        }

        foreach ((string name, JsonNode? field) in before.Object("properties") ?? [])
        {
            CompareMember(field as JsonObject, after.Object("properties", name) ?? after.Object("additionalProperties"), $"{path}.{name}");
        }

        // A new property prunes the inside of a value that was kept whole while it was unknown.
        foreach ((string name, JsonNode? field) in after.Object("properties") ?? [])
        {
            if (before.Bool(Definitions.KeepsUnknown) && !before.Object("properties").Has(name) && PrunesInside(field as JsonObject))
            {
                dropped.Add($"{path}.{name}.* (its class needs [JsonExtensionData] too)");
            }
        }

        CompareMember(before.Object("additionalProperties"), after.Object("additionalProperties"), path + ".*");
        CompareMember(before.Object("items"), after.Object("items"), path + "[*]");

        void CompareMember(JsonObject? member, JsonObject? successor, string at)
        {
            if (successor is not null || !keepsUnknown)
            {
                Compare(member, successor, at, dropped);
            }
        }
    }

    private static bool PrunesInside(JsonObject? schema)
    {
        if (schema is null)
        {
            return false;
        }

        bool isClosed = schema.Text("type") == "object" && !schema.Bool(Definitions.KeepsUnknown) && !schema.Has("additionalProperties");
        return isClosed || PrunesInside(schema.Object("items") ?? schema.Object("additionalProperties"))
            || (schema.Object("properties") ?? []).Any(static field => PrunesInside(field.Value as JsonObject));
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
