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
        PrepareForCreate = Strategies.CreateWithEmptyStatus, PrepareForUpdate = Strategies.UpdateWithoutStatus, Validate = Validate,
        Subresources = [Strategies.Status(Kind)],
        Columns =
        [
            Columns.Name, Columns.Text("Service", "The service that serves the API; Local for this server."),
            Columns.Text("Available", "Whether the API service is available."), Columns.Age,
        ],
        Row = static (o, now) => [Columns.NameOf(o), ServiceOf(o.Get("spec", "service")), AvailableOf(o), HumanDuration.Age(o, now)],
    };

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
        string version = spec.Text("version"), group = spec.Text("group"), name = o.Object("metadata").Text("name");
        if (name != version + "." + group)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("metadata", "name"), name,
                $"must be `spec.version+\".\"+spec.group`: \"{version}.{group}\""));
        }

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
