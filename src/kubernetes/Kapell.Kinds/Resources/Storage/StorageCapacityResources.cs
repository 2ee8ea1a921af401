using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Storage;

/// <summary>storage.k8s.io/v1 CSIStorageCapacity and VolumeAttributesClass.</summary>
/// <remarks>Kubernetes: pkg/apis/storage</remarks>
internal static class StorageCapacityResources
{
    private const string Group = "storage.k8s.io";

    public static ResourceDefinition Capacity { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "CSIStorageCapacity",
        Plural = "csistoragecapacities",
        Singular = "csistoragecapacity",
        Namespaced = true,
        SchemaName = "io.k8s.api.storage.v1.CSIStorageCapacity",
        StorageKey = "csistoragecapacities",
        UnconditionalUpdate = false,
        Validate = ValidateCapacity,
        ValidateUpdate = static (updated, old) => Fixed(updated, old, "nodeTopology", "storageClassName"),
        Columns =
        [
            Columns.Name, Columns.Text("StorageClassName", "The class of the volumes."),
            Columns.Text("Capacity", "The capacity available for new volumes."), Columns.Age,
        ],
        Row = static (o, now) => [Columns.NameOf(o), o.Text("storageClassName"), o.Text("capacity"), HumanDuration.Age(o, now)],
    };

    public static ResourceDefinition AttributesClass { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "VolumeAttributesClass",
        Plural = "volumeattributesclasses",
        Singular = "volumeattributesclass",
        ShortNames = ["vac"],
        Namespaced = false,
        SchemaName = "io.k8s.api.storage.v1.VolumeAttributesClass",
        StorageKey = "volumeattributesclasses",
        ReturnDeletedObject = true,
        Validate = static o =>
        {
            List<FieldError> errors = [];
            Validating.RequiredName(errors, FieldPath.New("driverName"), o.Text("driverName"),
                static n => Names.IsQualifiedName(n.ToLowerInvariant()));
            StorageValidation.Parameters(errors, o);
            if (o.Object("parameters") is not { Count: > 0 })
            {
                errors.Add(FieldError.Required(FieldPath.New("parameters"), "must contain at least one key/value pair"));
            }

            return errors;
        },
        ValidateUpdate = static (updated, old) => Fixed(updated, old, "driverName", "parameters"),
        Columns = [Columns.Name, Columns.Text("DriverName", "The CSI driver that the parameters apply to."), Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), o.Text("driverName"), HumanDuration.Age(o, now)],
    };

    private static List<FieldError> Fixed(JsonObject updated, JsonObject old, params ReadOnlySpan<string> fields)
    {
        List<FieldError> errors = [];
        foreach (string field in fields)
        {
            Validating.Immutable(errors, FieldPath.New(field), updated[field], old[field]);
        }

        return errors;
    }

    private static List<FieldError> ValidateCapacity(JsonObject o)
    {
        List<FieldError> errors = [];
        Validating.RequiredName(errors, FieldPath.New("storageClassName"), o.Text("storageClassName"), Names.IsDns1123Subdomain);
        if (Quantities.TryGet(o, "capacity", out Quantity size) && size.Sign < 0)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("capacity"), size.ToString(), Validating.NotNegative));
        }

        errors.AddRange(ObjectMetaValidation.ValidateLabelSelector(o.Object("nodeTopology"), FieldPath.New("nodeTopology")));
        return errors;
    }
}
