using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.Cel;
using Kapell.Cel.Values;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Patches;
using Kapell.Machinery.Schemas;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Applies the result of a MutatingAdmissionPolicy's expression to the object.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/policy/mutating/patch</remarks>
internal static class PolicyMutation
{
    /// <summary>Applies patchType ApplyConfiguration: merges as server-side apply does, but records no field manager.</summary>
    /// <exception cref="StatusException">The fields cannot be applied.</exception>
    /// <exception cref="CelException">The result is not an object, or changes atomic fields.</exception>
    public static JsonObject Merge(AdmissionRequest request, object? value)
    {
        JsonObject given = JsonValues.ToJson(value) as JsonObject ?? throw new CelException("an ApplyConfiguration must be an Object");
        TypeSchema schema = SchemaOf(request);
        GroupVersionKind kind = request.ObjectKind;
        (given["apiVersion"], given["kind"]) = (kind.ApiVersion, kind.Kind);
        JsonObject config = Read(request, given);
        string[] whole = [.. Wholes(config, schema.OpenValue, null, "")];
        if (whole.Length > 0)
        {
            throw new CelException("error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: "
                + string.Join(", ", whole));
        }

        return Filled(request, Merged(request.Object!, config, schema.OpenValue, null)!.AsObject());
    }

    /// <summary>Applies patchType JSONPatch. If a <c>test</c> operation fails, the object stays unchanged.</summary>
    /// <exception cref="StatusException">The operations do not fit the object.</exception>
    /// <exception cref="CelException">The result is not a list of operations.</exception>
    public static JsonObject Patch(AdmissionRequest request, object? value)
    {
        JsonArray operations = JsonValues.ToJson(value) as JsonArray ?? throw new CelException("a JSONPatch must be a list of operations");
        try
        {
            return Filled(request, Read(request, JsonPatch.ApplyTested(request.Object!.DeepClone().AsObject(), JsonBytes.Of(operations))));
        }
        catch (JsonPatch.TestFailedException)
        {
            return request.Object!;
        }
    }

    private static TypeSchema SchemaOf(AdmissionRequest request) =>
        (IsWhole(request) ? request.Definition.Custom?.Typed : null) ?? BuiltinSchemas.Set.Find(request.ObjectKind)
        ?? throw new CelException($"the kind {request.ObjectKind.Kind} has no schema, so that policies cannot change it");

    /// <summary>False for subresources whose objects have a kind of their own.</summary>
    private static bool IsWhole(AdmissionRequest request) => request.ObjectKind == request.Definition.GroupVersionKind;

    private static JsonObject Read(AdmissionRequest request, JsonObject raw)
    {
        List<string> faults;
        if (IsWhole(request) && request.Definition.Custom is { } custom)
        {
            raw = custom.Read(raw, out faults);
        }
        else
        {
            ObjectDecoder.Decode(JsonBytes.Of(raw), SchemaOf(request), keepsZeros: true, out raw, out faults);
        }

        return faults.Count == 0 ? raw : throw new CelException(ObjectDecoder.StrictText(faults));
    }

    private static JsonObject Filled(AdmissionRequest request, JsonObject after)
    {
        ZeroFields.Drop(after, SchemaOf(request).OpenValue);
        if (IsWhole(request))
        {
            request.Definition.Default?.Invoke(after);
        }

        return after;
    }

    /// <summary>Returns the live value with the configuration merged in. New list items are appended.</summary>
    private static JsonNode? Merged(JsonNode? live, JsonNode? config, ValueSchema value, FieldSchema? field)
    {
        if (live is JsonArray old && config is JsonArray over)
        {
            // Only set and map lists get here; atomic lists were refused before.
            List<JsonNode?> items = [.. old.Select(static i => i?.DeepClone())];
            foreach (JsonNode? item in over)
            {
                int twin = items.FindIndex(i => IsSame(i, item, value, field!));
                if (twin < 0)
                {
                    items.Add(item?.DeepClone());
                }
                else
                {
                    items[twin] = Merged(items[twin], item, value.Items!, null);
                }
            }

            return new JsonArray([.. items]);
        }

        if (live is not JsonObject before || config is not JsonObject given)
        {
            return (config ?? live)?.DeepClone();
        }

        JsonObject after = before.DeepClone().AsObject();
        foreach ((string name, JsonNode? item) in given)
        {
            FieldSchema? child = value.Type?.Field(name);
            after[name] = (value.Kind == ValueKind.Map ? value.Items : child?.Value) is { } type ? Merged(before[name], item, type, child)
                : item?.DeepClone();
        }

        return after;
    }

    private static bool IsSame(JsonNode? a, JsonNode? b, ValueSchema list, FieldSchema field)
    {
        if (field.ListType == ListType.Set)
        {
            return JsonNode.DeepEquals(a, b);
        }

        return field.ListMapKeys.All(key =>
        {
            string absent = list.Items?.Type?.Field(key)?.DefaultJson ?? "";
            string TextOf(JsonNode? item) => (item as JsonObject)?[key]?.ToJsonString() ?? absent;
            return TextOf(a).Length > 0 && TextOf(a) == TextOf(b);
        });
    }

    /// <summary>The paths of atomic lists, maps and structs in the configuration. Setting one field there would drop all others.</summary>
    private static IEnumerable<string> Wholes(JsonNode? node, ValueSchema value, FieldSchema? field, string path)
    {
        FieldSchema? holder = field?.Value == value ? field : null;
        if (node is JsonArray list && value.Kind == ValueKind.List)
        {
            return (holder is null or { ListType: ListType.Atomic } ? [path] : Enumerable.Empty<string>())
                .Concat(list.SelectMany((item, i) => Wholes(item, value.Items!, null, $"{path}[{i}]")));
        }

        if (node is not JsonObject map || value.Kind is not (ValueKind.Object or ValueKind.Map))
        {
            return [];
        }

        return (holder is { Atomic: true } || value.Type is { Atomic: true } ? [path] : Enumerable.Empty<string>()).Concat(
            map.SelectMany(p =>
        {
            FieldSchema? child = value.Type?.Field(p.Key);
            return (value.Kind == ValueKind.Map ? value.Items : child?.Value) is { } type ? Wholes(p.Value, type, child, $"{path}.{p.Key}")
                : [];
        }));
    }
}
