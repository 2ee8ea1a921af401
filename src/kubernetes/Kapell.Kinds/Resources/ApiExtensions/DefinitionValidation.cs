using System.Text;
using System.Text.Json.Nodes;
using Kapell.Kinds.Resources.Shared;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Kinds.Resources.ApiExtensions;

/// <summary>Validates CustomResourceDefinitions; <see cref="SchemaValidation"/> validates their schemas.</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation</remarks>
internal static class DefinitionValidation
{
    private const int SelectableMax = 8;
    private const string Approval = "api-approved.kubernetes.io";
    private static readonly string[] ColumnTypes = ["boolean", "date", "integer", "number", "string"];
    private static readonly string[] ColumnFormats = ["byte", "date", "date-time", "double", "float", "int32", "int64", "password"];

    /// <param name="old">The stored CRD, in an update.</param>
    public static List<FieldError> Validate(JsonObject crd, JsonObject? old = null)
    {
        List<FieldError> errors = [];
        JsonObject spec = crd.Object("spec") ?? [];
        JsonObject names = spec.Object("names") ?? [];
        string wanted = names.Text("plural") + "." + spec.Text("group");
        if (crd.Object("metadata").Text("name") is { } name && name != wanted)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("metadata", "name"), name, "must be spec.names.plural+\".\"+spec.group"));
        }

        FieldPath path = FieldPath.New("spec");
        Group(errors, path.Child("group"), spec.Text("group"));
        if (spec.Text("scope").Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("scope"), ""));
        }
        else
        {
            Validating.OneOf(errors, path.Child("scope"), spec.Text("scope"), "Cluster", "Namespaced");
        }

        Names(errors, path.Child("names"), names);
        Versions(errors, path.Child("versions"), spec, old);
        if (spec.Bool("preserveUnknownFields"))
        {
            errors.Add(FieldError.Invalid(path.Child("preserveUnknownFields"), true,
                "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead"));
        }

        Conversion(errors, path.Child("conversion"), spec.Object("conversion"));
        Approved(errors, crd, spec.Text("group"));
        return errors;
    }

    public static List<FieldError> ValidateUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject spec = updated.Object("spec") ?? [];
        JsonObject before = old.Object("spec") ?? [];
        FieldPath path = FieldPath.New("spec");
        Validating.Immutable(errors, path.Child("group"), spec["group"], before["group"]);
        Validating.Immutable(errors, path.Child("names", "plural"), spec.Object("names")?["plural"], before.Object("names")?["plural"]);
        if (old.Object("status").Items("conditions").Any(c => c.Text("type") == "Established" && c.Text("status") == "True"))
        {
            Validating.Immutable(errors, path.Child("scope"), spec["scope"], before["scope"]);
            Validating.Immutable(errors, path.Child("names", "kind"), spec.Object("names")?["kind"], before.Object("names")?["kind"]);
        }

        HashSet<string> versions = [.. spec.Items("versions").Select(v => v.Text("name"))];
        int i = 0;
        foreach (string stored in updated.Object("status").Texts("storedVersions"))
        {
            if (!versions.Contains(stored))
            {
                errors.Add(FieldError.Invalid(
                    FieldPath.New("status", "storedVersions").Index(i), stored,
                    $"missing from spec.versions; {stored} was previously a storage version, and must remain in spec.versions until a "
                        + $"storage migration " +
                    $"ensures no data remains persisted in {stored} and removes {stored} from status.storedVersions"));
            }

            i++;
        }

        errors.AddRange(FaultsInChangedSchemas(spec, old));
        return errors;
    }

    /// <summary>
    /// Refuses a change of a schema that keeps a stored fault. Ratcheting would excuse the fault, which keeps the schema's new rules and
    /// defaults from being checked.
    /// </summary>
    private static IEnumerable<FieldError> FaultsInChangedSchemas(JsonObject spec, JsonObject before)
    {
        static JsonObject? SchemaOf(JsonObject version) => version.Object("schema", "openAPIV3Schema");
        List<FieldError> FaultsOf(JsonObject version, int index) => SchemaOf(version) is not { } schema ? [] :
            SchemaValidation.Validate(schema, FieldPath.New("spec", "versions").Index(index).Child("schema", "openAPIV3Schema"),
                hasStatus: version.Object("subresources").Has("status"), before);

        JsonObject[] stored = [.. before.Object("spec").Items("versions")];
        bool IsChanged(JsonObject version) => !stored.Any(old => SchemaOf(old).SameAs(SchemaOf(version)));
        if (!spec.Items("versions").Any(IsChanged) || !stored.SelectMany(FaultsOf).Any())
        {
            return [];
        }

        return spec.Items("versions").Index().Where(version => IsChanged(version.Item) && FaultsOf(version.Item, version.Index).Count > 0)
            .Select(version => FieldError.Forbidden(FieldPath.New("spec", "versions").Index(version.Index).Child("schema"),
                $"a schema that changes must be valid as a whole: {FaultsOf(version.Item, version.Index)[0]}"));
    }

    /// <summary>Names the printer columns that tables leave out. Upstream accepts any path that begins with a dot.</summary>
    public static List<string> Warnings(JsonObject crd) =>
    [
        .. crd.Object("spec").Items("versions").SelectMany(static version => version.Items("additionalPrinterColumns"))
            .Where(static column => !SimpleJsonPath.IsValid(column.Text("jsonPath")))
            .Select(static column => $"the column \"{column.Text("name")}\" is not shown, because its jsonPath cannot be parsed"),
    ];

    private static void Group(List<FieldError> errors, FieldPath path, string group)
    {
        if (group.Length == 0)
        {
            errors.Add(FieldError.Required(path, ""));
        }
        else if (Machinery.Names.IsDns1123Subdomain(group) is { Count: > 0 } faults)
        {
            errors.Add(FieldError.Invalid(path, group, string.Join(',', faults)));
        }
        else if (!group.Contains('.', StringComparison.Ordinal))
        {
            errors.Add(FieldError.Invalid(path, group, "should be a domain with at least one dot"));
        }
    }

    private static void Names(List<FieldError> errors, FieldPath path, JsonObject names)
    {
        foreach (string field in (string[])["plural", "singular", "kind", "listKind"])
        {
            string value = names.Text(field);
            bool mixed = field is "kind" or "listKind";
            if (value.Length == 0)
            {
                errors.Add(FieldError.Required(path.Child(field), ""));
            }
            else if (Machinery.Names.IsDns1035Label(mixed ? value.ToLowerInvariant() : value) is { Count: > 0 } faults)
            {
                errors.Add(FieldError.Invalid(path.Child(field), value,
                    (mixed ? "may have mixed case, but should otherwise match: " : "") + string.Join(',', faults)));
            }
        }

        foreach (string field in (string[])["shortNames", "categories"])
        {
            int i = 0;
            foreach (string value in names.Texts(field))
            {
                if (Machinery.Names.IsDns1035Label(value) is { Count: > 0 } faults)
                {
                    errors.Add(FieldError.Invalid(path.Child(field).Index(i), value, string.Join(',', faults)));
                }

                i++;
            }
        }

        if (names.Text("kind").Length > 0 && names.Text("kind") == names.Text("listKind"))
        {
            errors.Add(FieldError.Invalid(path.Child("listKind"), names.Text("listKind"), "kind and listKind may not be the same"));
        }
    }

    private static void Versions(List<FieldError> errors, FieldPath path, JsonObject spec, JsonObject? old)
    {
        JsonObject[] versions = [.. spec.Items("versions")];

        // A field that is equal in all versions is validated once, under its path in upstream's internal version.
        FieldPath? Place(int i, string field, string common) =>
            !versions.All(v => v[field].SameAs(versions[0][field])) ? path.Index(i).Child(field)
            : i == 0 ? FieldPath.New("spec", common) : null;

        for (int i = 0; i < versions.Length; i++)
        {
            FieldPath at = path.Index(i);
            if (Machinery.Names.IsDns1035Label(versions[i].Text("name")) is { Count: > 0 } faults)
            {
                errors.Add(FieldError.Invalid(at.Child("name"), versions[i].Text("name"), string.Join(',', faults)));
            }

            if (versions[i]["deprecationWarning"].AsText() is { } warning && FaultOfWarning(warning, versions[i]) is { } fault)
            {
                errors.Add(FieldError.Invalid(at.Child("deprecationWarning"), warning, fault));
            }

            if (versions[i].Object("schema", "openAPIV3Schema") is { } schema)
            {
                errors.AddRange(Place(i, "schema", "validation") is { } place
                    ? SchemaValidation.Validate(schema, place.Child("openAPIV3Schema"),
                        hasStatus: versions[i].Object("subresources").Has("status"), old) : []);
            }
            else
            {
                errors.Add(FieldError.Required(at.Child("schema", "openAPIV3Schema"), "schemas are required"));
            }

            if (Place(i, "selectableFields", "selectableFields") is { } fields)
            {
                SelectableFields(errors, fields, versions[i]);
            }

            if (Place(i, "subresources", "subresources") is { } subresources)
            {
                Scale(errors, subresources.Child("scale"), versions[i].Object("subresources").Object("scale"));
            }

            int column = 0;
            foreach (JsonObject c in Place(i, "additionalPrinterColumns", "additionalPrinterColumns") is null ? []
                : versions[i].Items("additionalPrinterColumns"))
            {
                Column(errors, Place(i, "additionalPrinterColumns", "additionalPrinterColumns")!.Index(column++), c);
            }
        }

        if (versions.Select(v => v.Text("name")).Distinct().Count() != versions.Length)
        {
            errors.Add(FieldError.Invalid(path, spec["versions"], "must contain unique version names"));
        }

        if (versions.Count(v => v.Bool("storage")) != 1)
        {
            errors.Add(FieldError.Invalid(path, spec["versions"], "must have exactly one version marked as storage version"));
        }
    }

    private static string? FaultOfWarning(string warning, JsonObject version) => warning switch
    {
        _ when !version.Bool("deprecated") => "can only be set for deprecated versions",
        "" => "must not be an empty string",
        _ when Encoding.UTF8.GetByteCount(warning) > 256 => "must be <= 256 characters long",
        _ when warning.Any(char.IsControl) => "must only contain printable UTF-8 characters",
        _ => null,
    };

    private static void SelectableFields(List<FieldError> errors, FieldPath path, JsonObject version)
    {
        HashSet<string> seen = new(StringComparer.Ordinal);
        int i = 0;
        foreach (string field in version.Items("selectableFields").Select(static f => f.Text("jsonPath")))
        {
            FieldPath at = path.Index(i++).Child("jsonPath");
            Selectable(errors, at, field, version.Object("schema", "openAPIV3Schema") ?? []);
            if (field.Length > 0 && !seen.Add(field))
            {
                errors.Add(FieldError.Duplicate(at, field));
            }
        }

        if (seen.Count > SelectableMax)
        {
            errors.Add(FieldError.TooMany(path, seen.Count, SelectableMax));
        }
    }

    private static void Selectable(List<FieldError> errors, FieldPath path, string value, JsonObject schema)
    {
        if (value.Length == 0)
        {
            errors.Add(FieldError.Required(path, ""));
        }
        else if (value.Contains('[', StringComparison.Ordinal))
        {
            errors.Add(FieldError.Invalid(path, value, "is an invalid path: array notation is not allowed"));
        }
        else if (SchemaPaths.Find(schema, value) is not { } field)
        {
            errors.Add(FieldError.Invalid(path, value, "is an invalid path: " +
                (value[0] is '.' or '[' ? "does not refer to a valid field" : "expected [ or . but got: " + value.Split('.')[0])));
        }
        else if (value.StartsWith(".metadata.", StringComparison.Ordinal))
        {
            errors.Add(FieldError.Invalid(path, value, "must not point to fields in metadata"));
        }
        else if (field.Text("type") is not ("string" or "integer" or "boolean"))
        {
            errors.Add(FieldError.Invalid(path, value,
                "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed."));
        }
    }

    private static void Scale(List<FieldError> errors, FieldPath path, JsonObject? scale)
    {
        foreach ((string field, string prefix, bool required) in ((string, string, bool)[])
            [("specReplicasPath", ".spec.", true), ("statusReplicasPath", ".status.", true), ("labelSelectorPath", "", false)])
        {
            string value = scale.Text(field);
            if (scale is null || (value.Length == 0 && !required))
            {
                continue;
            }

            bool good = prefix.Length == 0
                ? value.StartsWith(".spec.", StringComparison.Ordinal) || value.StartsWith(".status.", StringComparison.Ordinal)
                : value.StartsWith(prefix, StringComparison.Ordinal);
            if (value.Length == 0)
            {
                errors.Add(FieldError.Required(path.Child(field), ""));
            }
            else if (!good)
            {
                errors.Add(FieldError.Invalid(path.Child(field), value,
                    $"should be a json path under {(prefix.Length > 0 ? prefix[..^1] : "either .status or .spec")}"));
            }
        }
    }

    private static void Column(List<FieldError> errors, FieldPath path, JsonObject column)
    {
        if (column.Text("name").Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("name"), ""));
        }

        string types = "must be one of " + string.Join(',', ColumnTypes);
        if (column.Text("type").Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("type"), types));
        }
        else if (!ColumnTypes.Contains(column.Text("type")))
        {
            errors.Add(FieldError.Invalid(path.Child("type"), column.Text("type"), types));
        }

        if (column.Text("format") is { Length: > 0 } format && !ColumnFormats.Contains(format))
        {
            errors.Add(FieldError.Invalid(path.Child("format"), format, "must be one of " + string.Join(',', ColumnFormats)));
        }

        string jsonPath = column.Text("jsonPath");
        if (jsonPath.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("JSONPath"), ""));
        }
        else if (jsonPath[0] != '.')
        {
            errors.Add(FieldError.Invalid(path.Child("JSONPath"), jsonPath, "must be a simple json path starting with ."));
        }
    }

    private static void Conversion(List<FieldError> errors, FieldPath path, JsonObject? conversion)
    {
        Validating.OneOf(errors, path.Child("strategy"), conversion.Text("strategy"), "None", "Webhook");
        if (conversion.Text("strategy") != "Webhook")
        {
            if (conversion.Object("webhook") is { } webhook
                && (webhook.Has("clientConfig") || webhook.HasItems("conversionReviewVersions")))
            {
                errors.Add(FieldError.Forbidden(path.Child("webhook"), "should not be set when strategy is not set to Webhook"));
            }

            return;
        }

        JsonObject? client = conversion.Object("webhook", "clientConfig");
        // The error paths here use the field names of upstream's internal version.
        if (client is null)
        {
            errors.Add(FieldError.Required(path.Child("webhookClientConfig"), "required when strategy is set to Webhook"));
        }
        else
        {
            WebhookClients.Validate(errors, client, path.Child("webhookClientConfig"));
        }

        string[] reviews = [.. conversion.Object("webhook").Texts("conversionReviewVersions")];
        foreach ((int i, string review) in reviews.Index())
        {
            IReadOnlyList<string> faults = reviews.IndexOf(review) < i ? ["duplicate version"] : Machinery.Names.IsDns1035Label(review);
            errors.AddRange(faults.Select(fault => FieldError.Invalid(path.Child("conversionReviewVersions").Index(i), review, fault)));
        }

        if (reviews.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("webhook", "conversionReviewVersions"), ""));
        }
        else if (!reviews.Contains("v1") && !reviews.Contains("v1beta1"))
        {
            errors.Add(FieldError.Invalid(path.Child("webhook", "conversionReviewVersions"),
                conversion.Object("webhook")?["conversionReviewVersions"], "must include at least one of v1, v1beta1"));
        }
    }

    // Groups under k8s.io and kubernetes.io need the approval annotation, so that they are not used by mistake.
    private static void Approved(List<FieldError> errors, JsonObject crd, string group)
    {
        bool community = group is "k8s.io" or "kubernetes.io" || group.EndsWith(".k8s.io", StringComparison.Ordinal)
            || group.EndsWith(".kubernetes.io", StringComparison.Ordinal);
        string approval = crd.Object("metadata").Object("annotations").Text(Approval);
        FieldPath path = FieldPath.New("metadata", "annotations").Key(Approval);
        if (!community || approval.StartsWith("unapproved", StringComparison.Ordinal))
        {
            return;
        }

        if (approval.Length == 0)
        {
            errors.Add(FieldError.Required(path,
                $"protected groups must have approval annotation \"{Approval}\", see "
                    + $"https://github.com/kubernetes/enhancements/pull/1111"));
        }
        else if (!Uri.TryCreate(approval, UriKind.Absolute, out Uri? url) || url.Host.Length == 0)
        {
            errors.Add(FieldError.Invalid(
                path, approval,
                $"protected groups must have approval annotation \"{Approval}\" with either a URL or a reason starting with "
                    + $"\"unapproved\", " +
                "see https://github.com/kubernetes/enhancements/pull/1111"));
        }
    }
}
