using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.Kinds;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Decodes, defaults and validates the manifest files of one admission plugin as the API would (KEP-5793).</summary>
internal static class ManifestReader
{
    /// <summary>The suffix that all names in manifest files must have, and that no new object in the API may have.</summary>
    public const string Suffix = ".static.k8s.io";

    private const string NoReferences = "a manifest file cannot refer to objects in the API";

    private static readonly SettingsShape AnyShape = SettingsShape.Of("any");

    private static readonly SettingsShape ListShape =
        SettingsShape.Of("{apiVersion: string, kind: string, metadata: any, items: [{'*': any}]}");

    /// <exception cref="FormatException">A file is invalid; the message names it and the field.</exception>
    public static ConfigurationSet Read(ExtensionPlugin plugin, IEnumerable<(string Path, byte[] Content)> files)
    {
        ResourceDefinition[] kinds = [.. BuiltinResources.All.Where(d => d is { Group: AdmissionResources.Group, Version: "v1" }
            && (d.Plural == plugin.Resource || d.Plural == plugin.Bindings))];
        Dictionary<(string Resource, string Name), (string Path, KubeObject Object)> found = [];
        foreach ((string path, byte[] content) in files)
        {
            foreach ((SettingsDocument document, JsonObject raw) in SettingsDocument.ParseAll(path, content).SelectMany(Items))
            {
                ResourceDefinition kind = Array.Find(kinds, k => k.GroupVersionKind == KindOf(raw))
                    ?? throw new FormatException($"{path}: {raw.Text("apiVersion")} {raw.Text("kind")} does not belong to {plugin.Name}, "
                        + $"which reads {string.Join(" and ", kinds.Select(static k => k.Kind))} of {AdmissionResources.Group}/v1");
                KubeObject o = Checked(document, kind, raw);
                if (!found.TryAdd((kind.Plural, o.Name), (path, o)))
                {
                    throw new FormatException($"{path}: {kind.Kind} {o.Name} is also defined in {found[(kind.Plural, o.Name)].Path}");
                }
            }
        }

        ILookup<string, (string Path, KubeObject Object)> byResource = found.ToLookup(static f => f.Key.Resource, static f => f.Value);
        foreach ((string path, KubeObject binding) in byResource[plugin.Bindings])
        {
            string policy = binding.Spec.Text("policyName");
            if (!found.ContainsKey((plugin.Resource, policy)))
            {
                throw new FormatException($"{path}: {binding.Name}: spec.policyName: no manifest file in this folder defines {policy}");
            }
        }

        return ConfigurationSet.Of(
            byResource[plugin.Resource].Select(static f => f.Object), byResource[plugin.Bindings].Select(static f => f.Object));
    }

    private static GroupVersionKind KindOf(JsonObject o) => GroupVersionKind.Of(o.Text("apiVersion"), o.Text("kind"));

    /// <summary>Returns the document itself, or the items of a list. The items of a typed list may omit their kind.</summary>
    private static IEnumerable<(SettingsDocument, JsonObject)> Items(SettingsDocument document)
    {
        if (!document.Kind.EndsWith("List", StringComparison.Ordinal))
        {
            yield return (document, document.Read(AnyShape)); // The API's decoder checks the types.
            yield break;
        }

        JsonObject list = document.Read(ListShape);
        foreach ((FieldPath at, JsonObject item) in list.ItemsAt(FieldPath.Root, "items"))
        {
            item.TryAdd("apiVersion", list.Text("apiVersion"));
            item.TryAdd("kind", document.Kind[..^"List".Length]);
            yield return (document.Part(at.ToString(), item), item);
        }
    }

    private static KubeObject Checked(SettingsDocument document, ResourceDefinition kind, JsonObject raw)
    {
        string name = raw.Object("metadata").Text("name"), where = $"{document.Source}: {kind.Kind} {name}";
        JsonObject o;
        List<string> strict;
        try
        {
            ObjectDecoder.Decode(raw, BuiltinSchemas.Set.Get(kind.SchemaName), out o, out strict);
        }
        catch (StatusException e)
        {
            throw new FormatException($"{where}: {e.Message}");
        }

        if (strict.Count > 0)
        {
            throw new FormatException($"{where}: {ObjectDecoder.StrictText(strict)}");
        }

        kind.Default?.Invoke(o);
        FieldPath metadata = FieldPath.New("metadata");
        List<FieldError> errors = ObjectMetaValidation.Validate(o.ObjectOrNew("metadata"), false, NameChecks.Dns1123Subdomain, metadata);
        if (!name.EndsWith(Suffix, StringComparison.Ordinal))
        {
            errors.Add(FieldError.Invalid(metadata.Child("name"), name, $"must end with {Suffix}"));
        }

        errors.AddRange(FormerExpressions.Excuse(kind.Validate?.Invoke(o) ?? [], o, PolicyEnvironment.OfStored(o.Object("spec"))));
        errors.AddRange(kind.ValidateCreate?.Invoke(o) ?? []);
        errors.AddRange(References(o).Select(static field => FieldError.Forbidden(field, NoReferences)));
        document.Demand(errors);
        return KubeObject.From(o);
    }

    private static IEnumerable<FieldPath> References(JsonObject o) =>
        ((string[])["paramKind", "paramRef"]).Where(field => o.Object("spec").Has(field)).Select(static f => FieldPath.New("spec", f))
            .Concat(o.Items("webhooks").Index().Where(static hook => hook.Item.Object("clientConfig").Has("service"))
                .Select(static hook => FieldPath.New("webhooks").Index(hook.Index).Child("clientConfig", "service")));
}
