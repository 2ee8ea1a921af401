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
    /// <inheritdoc cref="ObjectMatch.VersionFor"/>
    public ResourceDefinition? For(ObjectMatch match, AdmissionRequest request) => match.VersionFor(request, served());

    /// <param name="known">A cache of conversions by version. Null while the object can still be mutated.</param>
    /// <returns>The same request if it has that version and is not for a view; otherwise a copy.</returns>
    public async ValueTask<AdmissionRequest> InAsync(
        ResourceDefinition version, AdmissionRequest request, IDictionary<ResourceDefinition, AdmissionRequest>? known,
        CancellationToken cancellation)
    {
        if (ViewOf(request) is { View: { } view })
        {
            return request.In(version, request.Object is { } now ? view(now) : null, request.OldObject is { } old ? view(old) : null);
        }

        if (ReferenceEquals(version, request.Definition))
        {
            return request;
        }

        if (known is null || !known.TryGetValue(version, out AdmissionRequest? seen))
        {
            seen = request.In(version, await ConvertAsync(request.Object, request.Definition, version, cancellation),
                await ConvertAsync(request.OldObject, request.Definition, version, cancellation));
            known?.Add(version, seen);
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
