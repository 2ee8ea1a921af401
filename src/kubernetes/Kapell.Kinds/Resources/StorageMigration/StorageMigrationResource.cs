using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.StorageMigration;

/// <summary>
/// storagemigration.k8s.io/v1 StorageVersionMigration: a request to rewrite all objects of a resource with the current storage version and
/// encryption key.
/// </summary>
/// <remarks>Kubernetes: pkg/apis/storagemigration</remarks>
internal static class StorageMigrationResource
{
    private const string Running = "Running", Succeeded = "Succeeded", Failed = "Failed";
    private static readonly FieldPath Resource = FieldPath.New("spec", "resource");
    private static readonly FieldPath Status = FieldPath.New("status");

    public static ResourceDefinition Definition { get; } = ApiVersions.StoredAsBeta(new()
    {
        Group = "storagemigration.k8s.io",
        Version = "v1",
        Kind = "StorageVersionMigration",
        Plural = "storageversionmigrations",
        Singular = "storageversionmigration",
        Namespaced = false,
        SchemaName = "io.k8s.api.storagemigration.v1.StorageVersionMigration",
        StorageKey = "storageversionmigrations",
        PrepareForCreate = Strategies.CreateWithSpecAndStatus,
        PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = static o =>
        {
            List<FieldError> errors = [];
            if (o.Object("spec", "resource").Text("resource").Length == 0)
            {
                errors.Add(FieldError.Required(Resource.Child("resource"), "resource is required"));
            }

            return errors;
        },
        ValidateUpdate = static (updated, old) =>
        {
            List<FieldError> errors = [];
            Validating.Immutable(errors, Resource, updated.Object("spec")?["resource"], old.Object("spec")?["resource"]);
            return errors;
        },
        Subresources = [Strategies.Status("storagemigration.k8s.io/v1 StorageVersionMigration", validate: StatusErrors)],
        Columns =
        [
            Columns.Name,
            Columns.Text("Resource", "The resource to migrate."),
            Columns.Text("State", "State of the migration."),
            Columns.Age,
        ],
        Row = static (o, now) =>
        [
            Columns.NameOf(o), $"{o.Get("spec", "resource").Text("resource")}.{o.Get("spec", "resource").Text("group")}".TrimEnd('.'),
            o.Get("status").Items("conditions").LastOrDefault(static c => c.Text("status") == "True").Text("type"),
            HumanDuration.Age(o, now),
        ],
    });

    private static List<FieldError> StatusErrors(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        string version = updated.Object("status").Text("resourceVersion"), before = old.Object("status").Text("resourceVersion");
        if (version.Length > 0 && !ulong.TryParse(version, out _))
        {
            errors.Add(FieldError.Invalid(Status.Child("resourceVersion"), version, "must be a resource version"));
        }
        else if (before.Length > 0 && version != before)
        {
            errors.Add(FieldError.Invalid(Status.Child("resourceVersion"), version, Validating.FieldIsImmutable));
        }

        foreach ((string one, string other) in ((string, string)[])[(Succeeded, Failed), (Succeeded, Running), (Failed, Running)])
        {
            if (Is(updated, one) && Is(updated, other))
            {
                errors.Add(FieldError.Invalid(Status.Child("conditions"), null, $"{one} and {other} cannot both be true"));
            }
        }

        foreach (string end in (string[])[Succeeded, Failed])
        {
            if (Is(old, end) && !Is(updated, end))
            {
                errors.Add(FieldError.Invalid(Status.Child("conditions"), null, $"{end} stays true once it is true"));
            }
        }

        return errors;
    }

    private static bool Is(JsonObject migration, string type) =>
        migration.Object("status").Items("conditions").Any(c => c.Text("type") == type && c.Text("status") == "True");
}
