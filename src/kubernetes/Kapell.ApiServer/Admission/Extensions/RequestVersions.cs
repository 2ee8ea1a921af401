using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Machinery.Decoding;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Converts a request to the version that a webhook's or policy's rules name, for <c>matchPolicy: Equivalent</c>.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/webhook/generic VersionedObject</remarks>
internal sealed class RequestVersions(Func<ResourceSet> served, VersionConverter converter)
{
    /// <param name="known">A cache of conversions by version. Null while the object can still be mutated.</param>
    /// <returns>
    /// The same request when the rules name its version; a copy in another version when they name that; null when they name neither.
    /// </returns>
    public async ValueTask<AdmissionRequest?> SeenByAsync(
        ObjectMatch match, AdmissionRequest request, IDictionary<ResourceDefinition, AdmissionRequest>? known,
        CancellationToken cancellation)
    {
        if (ViewOf(request) is { View: { } view })
        {
            return match.IsAbout(request)
                ? request.In(request.Definition, request.Object is { } now ? view(now) : null,
                    request.OldObject is { } old ? view(old) : null) : null;
        }

        if (match.IsAbout(request, request.Definition))
        {
            return request;
        }

        // Subresources such as eviction have their own kinds, which exist in only one version and need no conversion.
        ResourceDefinition? other = !match.IsAbout(request) ? null : request.Subresource is not ("" or "status") ? request.Definition
            : served().All.FirstOrDefault(d => IsEquivalent(d, request.Definition) && match.IsAbout(request, d));
        if (other == request.Definition)
        {
            return request;
        }

        if (other is null || known?.TryGetValue(other, out AdmissionRequest? seen) != true)
        {
            seen = other is null ? null : request.In(other, await ConvertAsync(request.Object, request.Definition, other, cancellation),
                await ConvertAsync(request.OldObject, request.Definition, other, cancellation));
        }

        if (other is not null && known is not null)
        {
            known[other] = seen!;
        }

        return seen;
    }

    /// <summary>Converts an object that a webhook or policy mutated back to the version of the request.</summary>
    public async ValueTask<JsonObject> BackAsync(JsonObject after, AdmissionRequest seen, AdmissionRequest request,
        CancellationToken cancellation)
    {
        if (ViewOf(request) is { Merge: { } merge })
        {
            JsonObject parent = request.Object!.DeepClone().AsObject(); // a request for a view always has an object
            merge(parent, after);
            return parent;
        }

        // ConvertAsync returns null only for a null object.
        JsonObject back = ReferenceEquals(seen, request) ? after
            : (await ConvertAsync(after, seen.Definition, request.Definition, cancellation))!;
        if (request.Definition.Custom is { } custom)
        {
            back = custom.Read(back, out _);
        }
        else if (BuiltinSchemas.Set.Find(request.ObjectKind) is { } schema)
        {
            ObjectDecoder.Decode(back, schema, out back, out _);
        }

        request.Definition.Default?.Invoke(back);
        return back;
    }

    /// <summary>The request's subresource if it is a view of the stored object, such as Scale; otherwise null.</summary>
    private static SubresourceDefinition? ViewOf(AdmissionRequest request) =>
        request.Operation == AdmissionOperation.Connect || request.Subresource.Length == 0 ? null
        : request.Definition.Subresources.FirstOrDefault(s => s.Name == request.Subresource && s.View is not null);

    private static bool IsEquivalent(ResourceDefinition a, ResourceDefinition b) =>
        a.Plural == b.Plural && (a.Group == b.Group || b.EquivalentGroups.Contains(a.Group));

    private async ValueTask<JsonObject?> ConvertAsync(JsonObject? o, ResourceDefinition from, ResourceDefinition to,
        CancellationToken cancellation)
    {
        if (o is null)
        {
            return null;
        }

        JsonObject json = o.DeepClone().AsObject();
        json["apiVersion"] = from.GroupVersionKind.ApiVersion;
        json["kind"] = from.Kind;
        if (from.Custom?.Conversion is { } how)
        {
            json = (await converter.ConvertAsync(from, how, [json], to.GroupVersionKind.ApiVersion, cancellation))[0];
        }
        else
        {
            from.ToStorage?.Invoke(json);
        }

        to.FromStorage?.Invoke(json);
        return json;
    }
}
