using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Converts the object of one update to the versions in which its other field managers wrote.</summary>
internal sealed class ManagerVersions(VerbRequest request, ResourceSet served, VersionConverter converter) : IOtherVersions
{
    // An apply needs at most four conversions for each version.
    private const int CallsMax = 64;
    private Dictionary<string, JsonObject>? _answers; // of the conversion webhook, by wanted version and object
    private bool _webhookFailed;

    public TypeSchema? SchemaOf(string apiVersion)
    {
        // Without a webhook, all versions of a custom resource have the same paths.
        if (_webhookFailed || request.Definition.Custom is { Conversion: null } || Other(apiVersion) is not { } other)
        {
            return null;
        }

        return other.Custom?.Typed ?? BuiltinSchemas.Set.Get(other.SchemaName);
    }

    public JsonObject Convert(JsonObject value, string from, string to)
    {
        ResourceDefinition source = Other(from) ?? request.Definition;
        JsonObject copy = ManagedFields.WithoutManagedFields(value);
        copy["apiVersion"] = from;
        copy["kind"] = source.Kind;
        if (source.Custom is not null)
        {
            copy.ObjectOrNew("metadata")["name"] = request.Name; // pruning may have removed the metadata
            return _answers?.GetValueOrDefault(to + copy.ToJsonString())?.DeepClone().AsObject() ?? throw new PendingException(copy, to);
        }

        ObjectDecoder.Decode(copy, BuiltinSchemas.Set.Get(source.SchemaName), out copy, out _);
        source.ToStorage?.Invoke(copy);
        (Other(to) ?? request.Definition).FromStorage?.Invoke(copy);
        return copy;
    }

    /// <summary>Runs a computation that cannot wait, and again after each conversion for which it needs the webhook.</summary>
    public async ValueTask<IndexedObject> RunAsync(Func<IndexedObject> compute)
    {
        for (int calls = 0; calls <= CallsMax; calls++)
        {
            try
            {
                return compute();
            }
            catch (PendingException pending)
            {
                await AskAsync(pending.Value, pending.ApiVersion);
            }
        }

        throw new StatusException(Status.BadRequest(
            $"the field managers of {request.Name} use too many API versions; remove outdated entries from metadata.managedFields"));
    }

    private async Task AskAsync(JsonObject value, string apiVersion)
    {
        ResourceDefinition definition = request.Definition;
        string key = apiVersion + value.ToJsonString();
        try
        {
            _answers ??= [];
            _answers[key] =
                (await converter.ConvertAsync(definition, definition.Custom!.Conversion!, [value], apiVersion, request.Cancel))[0];
        }
        catch (StatusException e) when (!request.FieldsAreTracked)
        {
            // Only an apply depends on the owners. As upstream, other writes go on, so that a finalizer can still be removed.
            request.Warn($"metadata.managedFields may be outdated for the managers that use {apiVersion}: {e.Message}");
            _webhookFailed = true;
        }
    }

    // As upstream, an event is not converted between its two groups for this.
    private ResourceDefinition? Other(string apiVersion) => served.OtherVersionsOf(request.Definition)
        .FirstOrDefault(other => other.Group == request.Definition.Group && other.GroupVersionKind.ApiVersion == apiVersion);

    private sealed class PendingException(JsonObject value, string apiVersion) : Exception
    {
        public JsonObject Value => value;

        public string ApiVersion => apiVersion;
    }
}
