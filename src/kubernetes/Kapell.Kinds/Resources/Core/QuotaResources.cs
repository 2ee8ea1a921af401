using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Core;

/// <summary>core/v1 ResourceQuota and LimitRange.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation/validation.go ValidateResourceQuota, ValidateLimitRange</remarks>
internal static class QuotaResources
{
    private static readonly FieldPath Spec = FieldPath.New("spec");
    private static readonly string[] Lists = ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"];

    public static ResourceDefinition ResourceQuota { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "ResourceQuota",
        Plural = "resourcequotas",
        Singular = "resourcequota",
        ShortNames = ["quota"],
        Namespaced = true,
        SchemaName = "io.k8s.api.core.v1.ResourceQuota",
        StorageKey = "resourcequotas",
        ReturnDeletedObject = true,
        Default = static o =>
        {
            Quantities.Canonicalize(o.ObjectOrNew("spec").Object("hard"));
            Quantities.Canonicalize(o.ObjectOrNew("status").Object("hard"));
            Quantities.Canonicalize(o.Object("status").Object("used"));
        },
        PrepareForCreate = static (o, _) => o["status"] = new JsonObject(),
        PrepareForUpdate = Strategies.UpdateWithoutStatus,
        Validate = Quota,
        ValidateUpdate = static (updated, old) =>
        {
            List<FieldError> errors = [];
            if (!updated.Object("spec").Texts("scopes").ToHashSet().SetEquals(old.Object("spec").Texts("scopes")))
            {
                errors.Add(FieldError.Invalid(Spec.Child("scopes"), updated.Object("spec")?["scopes"], Validating.FieldIsImmutable));
            }

            return errors;
        },
        Subresources = [Strategies.Status("v1 ResourceQuota", validate: QuotaStatus)],
        Columns =
        [
            Columns.Name,
            Columns.Text("Request", "Requests used and allowed."),
            Columns.Text("Limit", "Limits used and allowed."),
            Columns.Age,
        ],
        Row = static (o, now) => [Columns.NameOf(o), Used(o, limits: false), Used(o, limits: true), HumanDuration.Age(o, now)],
    };

    public static ResourceDefinition LimitRange { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "LimitRange",
        Plural = "limitranges",
        Singular = "limitrange",
        ShortNames = ["limits"],
        Namespaced = true,
        SchemaName = "io.k8s.api.core.v1.LimitRange",
        StorageKey = "limitranges",
        CreateOnUpdate = true,
        Default = LimitDefault,
        // As upstream, a LimitRange without a name gets a UUID as its name.
        PrepareForCreate = static (o, facts) => o.ObjectOrNew("metadata").DefaultText("name", facts.NewUid()),
        Validate = Limits,
        Columns = [Columns.Name, Columns.Text("Created At", "When the object was created.")],
        Row = static (o, _) => [Columns.NameOf(o), o.Get("metadata").Text("creationTimestamp")],
    };

    /// <summary>For containers, the default limit falls back to max, and the default request to the default limit.</summary>
    /// <remarks>Kubernetes: pkg/apis/core/v1/defaults.go SetDefaults_LimitRangeItem</remarks>
    private static void LimitDefault(JsonObject o)
    {
        foreach (JsonObject limit in o.ObjectOrNew("spec").Items("limits"))
        {
            foreach (string list in Lists)
            {
                Quantities.Canonicalize(limit.Object(list));
            }

            if (limit.Text("type") != "Container")
            {
                continue;
            }

            Fill(limit.ObjectOrNew("default"), limit.Object("max"));
            Fill(limit.ObjectOrNew("defaultRequest"), limit.Object("default"));
            Fill(limit.ObjectOrNew("defaultRequest"), limit.Object("min"));
        }
    }

    private static void Fill(JsonObject to, JsonObject? from)
    {
        foreach ((string name, JsonNode? value) in from ?? [])
        {
            if (!to.Has(name))
            {
                to[name] = value?.DeepClone();
            }
        }
    }

    private static List<FieldError> Quota(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        Amounts(errors, spec.Object("hard"), Spec.Child("hard"));
        QuotaScopes.Validate(errors, spec, Spec);
        return errors;
    }

    private static List<FieldError> QuotaStatus(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        Amounts(errors, updated.Object("status").Object("hard"), FieldPath.New("status", "hard"));
        Amounts(errors, updated.Object("status").Object("used"), FieldPath.New("status", "used"));
        return errors;
    }

    private static void Amounts(List<FieldError> errors, JsonObject? list, FieldPath path)
    {
        foreach (string name in list?.Select(p => p.Key) ?? [])
        {
            FieldPath at = path.Key(name);
            IReadOnlyList<string> faults = Names.IsQualifiedName(name);
            Validating.Messages(errors, at, name, faults);
            if (faults.Count == 0 && !name.Contains('/') && !ResourceValidation.IsStandardForQuota(name))
            {
                errors.Add(FieldError.Invalid(at, name, "must be a standard resource for quota"));
            }

            if (Quantities.TryGet(list, name, out Quantity quantity))
            {
                ResourceValidation.Amount(errors, at, name, quantity);
            }
        }
    }

    private static List<FieldError> Limits(JsonObject o)
    {
        List<FieldError> errors = [];
        HashSet<string> types = new(StringComparer.Ordinal);
        int i = 0;
        foreach (JsonObject limit in o.Object("spec").Items("limits"))
        {
            FieldPath path = Spec.Child("limits").Index(i++);
            string type = limit.Text("type");
            IReadOnlyList<string> faults = Names.IsQualifiedName(type);
            Validating.Messages(errors, path.Child("type"), type, faults);
            if (faults.Count == 0 && !type.Contains('/') && type is not ("Pod" or "Container" or "PersistentVolumeClaim"))
            {
                errors.Add(FieldError.Invalid(path.Child("type"), type, "must be a standard limit type or fully qualified"));
            }

            if (!types.Add(type))
            {
                errors.Add(FieldError.Duplicate(path.Child("type"), type));
            }

            if (type == "Pod")
            {
                foreach (string field in new[] { "default", "defaultRequest" })
                {
                    if (limit.Object(field) is { Count: > 0 })
                    {
                        errors.Add(FieldError.Forbidden(path.Child(field), "may not be specified when `type` is 'Pod'"));
                    }
                }
            }

            if (type == "PersistentVolumeClaim" && !limit.Object("min").Has("storage") && !limit.Object("max").Has("storage"))
            {
                errors.Add(FieldError.Required(path.Child("limits"),
                    "either minimum or maximum storage value is required, but neither was provided"));
            }

            foreach (string list in Lists)
            {
                foreach (string name in limit.Object(list)?.Select(static p => p.Key) ?? [])
                {
                    ResourceValidation.Name(errors, path.Child(list).Key(name), name, forContainers: type is "Pod" or "Container");
                }
            }

            Order(errors, limit, path);
        }

        return errors;
    }

    private static void Order(List<FieldError> errors, JsonObject limit, FieldPath path)
    {
        foreach (string name in limit.Object("maxLimitRequestRatio")?.Select(static p => p.Key) ?? [])
        {
            if (Quantities.TryGet(limit.Object("maxLimitRequestRatio"), name, out Quantity ratio) && ratio.MilliValue < 1000)
            {
                errors.Add(FieldError.Invalid(path.Child("maxLimitRequestRatio").Key(name), ratio.ToString(),
                    $"ratio {ratio} is less than 1"));
            }

            if (Quantities.TryGet(limit.Object("max"), name, out Quantity most)
                && Quantities.TryGet(limit.Object("min"), name, out Quantity least) && least.Sign != 0
                && ratio.ToDouble() > most.ToDouble() / least.ToDouble())
            {
                string widest = (most.ToDouble() / least.ToDouble()).ToString("F6", System.Globalization.CultureInfo.InvariantCulture);
                errors.Add(FieldError.Invalid(path.Child("maxLimitRequestRatio").Key(name), ratio.ToString(),
                    $"ratio {ratio} is greater than max/min = {widest}"));
            }
        }

        SortedSet<string> names = new(Lists.SelectMany(l => limit.Object(l)?.Select(p => p.Key) ?? []), StringComparer.Ordinal);
        foreach (string name in names)
        {
            Compare(errors, limit, path, name, "min", "max", "min", "min value {0} is greater than max value {1}");
            Compare(errors, limit, path, name, "min", "defaultRequest", "defaultRequest",
                "min value {0} is greater than default request value {1}");
            Compare(errors, limit, path, name, "defaultRequest", "max", "defaultRequest",
                "default request value {0} is greater than max value {1}");
            Compare(errors, limit, path, name, "defaultRequest", "default", "defaultRequest",
                "default request value {0} is greater than default limit value {1}");
            Compare(errors, limit, path, name, "min", "default", "default", "min value {0} is greater than default value {1}");
            Compare(errors, limit, path, name, "default", "max", "default", "default value {0} is greater than max value {1}");
            if (!ResourceValidation.MayBeOvercommitted(name))
            {
                Compare(errors, limit, path, name, "default", "defaultRequest", "defaultRequest",
                    "default value {0} must equal to defaultRequest value {1} in " + name);
            }
        }
    }

    private static void Compare(
        List<FieldError> errors, JsonObject limit, FieldPath path, string name, string smaller, string larger, string blamed, string words)
    {
        if (Quantities.TryGet(limit.Object(smaller), name, out Quantity low)
            && Quantities.TryGet(limit.Object(larger), name, out Quantity high)
            && low.CompareTo(high) > 0)
        {
            string shown = blamed == smaller ? low.ToString() : (larger == "default" ? low : high).ToString();
            string text = words.Replace("{0}", low.ToString(), StringComparison.Ordinal).Replace("{1}", high.ToString(),
                StringComparison.Ordinal);
            errors.Add(FieldError.Invalid(path.Child(blamed).Key(name), shown, text));
        }
    }

    private static string Used(JsonElement o, bool limits)
    {
        JsonElement status = o.Get("status");
        return string.Join(", ", status.TextMap("hard").Where(h => h.Key.StartsWith("limits.", StringComparison.Ordinal) == limits)
            .OrderBy(h => h.Key, StringComparer.Ordinal)
            .Select(h => $"{h.Key}: {status.TextMap("used").GetValueOrDefault(h.Key, "0")}/{h.Value}"));
    }
}
