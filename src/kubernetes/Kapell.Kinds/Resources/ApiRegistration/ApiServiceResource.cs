using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.ApiRegistration;

/// <summary>apiregistration.k8s.io/v1 APIService: registers the server of an API group version.</summary>
internal static class ApiServiceResource
{
    private const int GroupPriorityMax = 20000;
    private const int VersionPriorityMax = 1000;
    private const string Kind = "apiregistration.k8s.io/v1 APIService";
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "apiregistration.k8s.io", Version = "v1", Kind = "APIService", Plural = "apiservices", Singular = "apiservice",
        Categories = ["api-extensions"], Namespaced = false,
        SchemaName = "io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.APIService", StorageKey = "apiregistration.k8s.io/apiservices",
        NameRule = NameRule.PathSegment,
        Default = static o => o.Object("spec", "service")?.Default("port", 443L),
        UnconditionalUpdate = false,
        PrepareForCreate = PrepareForCreate,
        PrepareForUpdate = Strategies.UpdateWithoutStatus,
        Validate = Validate,
        Subresources = [Strategies.OnlyStatus(Kind, ValidateStatus)],
        Columns =
        [
            Columns.Name, Columns.Text("Service", "The service that serves the API; Local for this server."),
            Columns.Text("Available", "Whether the API service is available."), Columns.Age,
        ],
        Row = static (o, now) => [Columns.NameOf(o), ServiceOf(o.Get("spec", "service")), AvailableOf(o), HumanDuration.Age(o, now)],
    };

    private static void PrepareForCreate(JsonObject o, RequestFacts facts)
    {
        Strategies.CreateWithEmptyStatus(o, facts);
        if (o.Object("spec").Has("service"))
        {
            return;
        }

        o.ObjectOrNew("status")["conditions"] = new JsonArray(new JsonObject
        {
            ["type"] = "Available",
            ["status"] = "True",
            ["lastTransitionTime"] = KubeTime.Format(facts.Now),
            ["reason"] = "Local",
            ["message"] = "Local APIServices are always available",
        });
    }

    private static List<FieldError> ValidateStatus(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        ListValidation.Objects(errors, FieldPath.New("status"), updated.Object("status"), "conditions", ListValidation.Unlimited,
            (condition, at) => Validating.OneOf(errors, at.Child("status"), condition.Text("status"), "True", "False", "Unknown"));
        return errors;
    }

    private static string ServiceOf(JsonElement service) =>
        service.ValueKind == JsonValueKind.Object ? $"{service.Text("namespace")}/{service.Text("name")}" : "Local";

    private static string AvailableOf(JsonElement o)
    {
        JsonElement condition = o.Get("status").Items("conditions").FirstOrDefault(static c => c.Text("type") == "Available");
        return condition.ValueKind != JsonValueKind.Object ? "Unknown" : condition.Text("status") == "True" ? "True"
            : $"{condition.Text("status")} ({condition.Text("reason")})";
    }

    private static List<FieldError> Validate(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        string version = spec.Text("version"), group = spec.Text("group"), name = $"{version}.{group}";
        foreach (string field in (ReadOnlySpan<string>)["generateName", "name"])
        {
            Validating.UnlessEmpty(errors, FieldPath.New("metadata"), o.Object("metadata"), field,
                given => given == name ? [] : [$"must be `spec.version+\".\"+spec.group`: \"{name}\""]);
        }

        if (group.Length == 0 && version != "v1")
        {
            errors.Add(FieldError.Required(Spec.Child("group"), "only v1 may have an empty group and it better be legacy kube"));
        }

        Validating.UnlessEmpty(errors, Spec, spec, "group", Names.IsDns1123Subdomain);

        Validating.RequiredName(errors, Spec.Child("version"), version, Names.IsDns1035Label);
        Positive(errors, spec, "groupPriorityMinimum", GroupPriorityMax);
        Positive(errors, spec, "versionPriority", VersionPriorityMax);
        bool skips = spec.Bool("insecureSkipTLSVerify");
        if (spec.Object("service") is not { } service)
        {
            if (spec.Text("caBundle").Length > 0 || skips)
            {
                errors.Add(FieldError.Invalid(Spec.Child(skips ? "insecureSkipTLSVerify" : "caBundle"), "",
                    "local APIServices may not have it"));
            }

            return errors;
        }

        Validating.RequiredText(errors, Spec.Child("service"), service, "namespace");
        Validating.RequiredText(errors, Spec.Child("service"), service, "name");
        if (service.LongOrNull("port") is not (> 0 and < 65536))
        {
            errors.Add(FieldError.Invalid(Spec.Child("service", "port"), service.LongOrNull("port"),
                "port is not valid: must be between 1 and 65535, inclusive"));
        }

        if (skips && spec.Text("caBundle").Length > 0)
        {
            errors.Add(FieldError.Invalid(Spec.Child("insecureSkipTLSVerify"), true, "may not be true if caBundle is present"));
        }

        return errors;
    }

    private static void Positive(List<FieldError> errors, JsonObject? spec, string field, int max)
    {
        if (spec.Long(field) <= 0 || spec.LongOrNull(field) > max)
        {
            errors.Add(FieldError.Invalid(Spec.Child(field), spec.Long(field), $"must be positive and less than {max}"));
        }
    }
}
