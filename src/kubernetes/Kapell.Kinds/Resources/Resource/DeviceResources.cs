using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Cel;
using Kapell.Core.Devices;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Resource;

/// <summary>resource.k8s.io/v1: the resources of dynamic resource allocation (DRA).</summary>
/// <remarks>Kubernetes: pkg/apis/resource</remarks>
internal static class DeviceResources
{
    private const string Group = "resource.k8s.io";
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static ResourceDefinition Class { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "DeviceClass",
        Plural = "deviceclasses",
        Singular = "deviceclass",
        Namespaced = false,
        SchemaName = "io.k8s.api.resource.v1.DeviceClass",
        StorageKey = "deviceclasses",
        ReturnDeletedObject = true,
        PrepareForCreate = static (o, _) => o.ObjectOrNew("metadata")["generation"] = 1L,
        PrepareForUpdate = static (updated, old, _) => Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"])),
        Validate = DeviceClaimSpecValidation.Class,
        Columns = [Columns.Name, Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), HumanDuration.Age(o, now)],
    };

    public static ResourceDefinition Claim { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "ResourceClaim",
        Plural = "resourceclaims",
        Singular = "resourceclaim",
        Namespaced = true,
        SchemaName = "io.k8s.api.resource.v1.ResourceClaim",
        StorageKey = "resourceclaims",
        ReturnDeletedObject = true,
        Default = static o =>
        {
            DefaultClaim(o.Object("spec"));
            foreach (JsonObject result in o.Object("status", "allocation", "devices").Items("results"))
            {
                result.Remove("skipNodeOperations");
                DeviceTaints.DefaultTolerations(result);
            }
        },
        PrepareForCreate = Strategies.CreateWithEmptyStatus,
        PrepareForUpdate = Strategies.UpdateWithoutStatus,
        ValidateCreate = static o =>
        {
            List<FieldError> errors = DeviceClaimSpecValidation.Claim(o.Object("spec"), Spec);
            bool isFromTemplate = o.Object("metadata", "annotations").Has(ClaimMarks.PodClaimName);
            return isFromTemplate ? FormerExpressions.Excuse(errors, o, CelEnvironment.Devices) : errors;
        },
        ValidateUpdate = Validating.SpecIsImmutable,
        Subresources = [Strategies.Status("resource.k8s.io/v1 ResourceClaim", DeviceClaimStatus.Prepare, DeviceClaimStatus.Validate,
            Strategies.UsersMetadata)],
        Columns = [Columns.Name, Columns.Text("State", "Whether devices are allocated and reserved for pods."), Columns.Age],
        Row = static (o, now) =>
        [
            Columns.NameOf(o),
            o.Get("metadata").Has("deletionTimestamp") ? "deleted"
                : string.Join(',', new[] { o.Get("status").Has("allocation") ? "allocated" : "pending",
                    o.Get("status").Items("reservedFor").Any() ? "reserved" : "" }.Where(static s => s.Length > 0)),
            HumanDuration.Age(o, now),
        ],
    };

    public static ResourceDefinition Template { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "ResourceClaimTemplate",
        Plural = "resourceclaimtemplates",
        Singular = "resourceclaimtemplate",
        Namespaced = true,
        SchemaName = "io.k8s.api.resource.v1.ResourceClaimTemplate",
        StorageKey = "resourceclaimtemplates",
        ReturnDeletedObject = true,
        Default = static o =>
        {
            o.ObjectOrNew("spec").ObjectOrNew("metadata");
            DefaultClaim(o.Object("spec", "spec"));
        },
        ValidateCreate = static o =>
        {
            List<FieldError> errors = [];
            VolumeValidation.ClaimMetadata(errors, o.Object("spec", "metadata"), Spec.Child("metadata"));
            return [.. errors, .. DeviceClaimSpecValidation.Claim(o.Object("spec", "spec"), Spec.Child("spec"))];
        },
        ValidateUpdate = Validating.SpecIsImmutable,
        Columns = [Columns.Name, Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), HumanDuration.Age(o, now)],
    };

    public static ResourceDefinition Slice { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "ResourceSlice",
        Plural = "resourceslices",
        Singular = "resourceslice",
        Namespaced = false,
        SchemaName = "io.k8s.api.resource.v1.ResourceSlice",
        StorageKey = "resourceslices",
        ReturnDeletedObject = true,
        Default = DefaultSlice,
        PrepareForCreate = static (o, facts) =>
        {
            DefaultTaintTimes(o, facts.Now);
            o.ObjectOrNew("metadata")["generation"] = 1L;
        },
        PrepareForUpdate = static (updated, old, facts) =>
        {
            DefaultTaintTimes(updated, facts.Now);
            Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"]));
        },
        SelectableFields = new Dictionary<string, Func<System.Text.Json.JsonElement, string>>
        {
            ["spec.nodeName"] = static o => o.Get("spec").Text("nodeName"),
            ["spec.driver"] = static o => o.Get("spec").Text("driver"),
            ["spec.pool.name"] = static o => o.Get("spec", "pool").Text("name"),
        },
        Validate = DeviceValidation.Slice,
        ValidateUpdate = DeviceValidation.SliceUpdate,
        Columns =
        [
            Columns.Name, Columns.Text("Node", "The node that has the devices."),
            Columns.Text("Driver", "The driver that manages the devices."),
            Columns.Text("Pool", "The resource pool of the devices."), Columns.Age,
        ],
        Row = static (o, now) =>
        [
            Columns.NameOf(o), o.Get("spec").Text("nodeName"), o.Get("spec").Text("driver"), o.Get("spec", "pool").Text("name"),
            HumanDuration.Age(o, now),
        ],
    };

    // DefaultClaim and DefaultSlice also drop the fields whose feature gates are off in upstream 1.37.
    private static void DefaultClaim(JsonObject? spec)
    {
        foreach (JsonObject request in spec.Object("devices").Items("requests"))
        {
            foreach (JsonObject one in request.Items("firstAvailable").Concat(request.Object("exactly") is { } exact ? [exact] : []))
            {
                one.Remove("derivedAttributes");
                DeviceTaints.DefaultTolerations(one);
                one.DefaultText("allocationMode", "ExactCount");
                if (one.Text("allocationMode") == "ExactCount" && one.Long("count") == 0)
                {
                    one["count"] = 1L;
                }
            }
        }
    }

    private static void DefaultSlice(JsonObject slice)
    {
        JsonObject spec = slice.ObjectOrNew("spec");
        spec.Remove("partitionTypeAttribute");
        spec.Remove("skipNodeOperations");
        foreach (JsonObject device in spec.Items("devices"))
        {
            device.Remove("nodeAllocatableResources");
            foreach (JsonObject capacity in (device.Object("capacity") ?? []).Select(static c => c.Value).OfType<JsonObject>())
            {
                capacity.Default("value", "0");
            }

            foreach (JsonObject consumption in device.Items("consumesCounters"))
            {
                consumption.Remove("compatibilityGroups");
            }

            foreach (JsonObject attribute in (device.Object("attributes") ?? []).Select(static a => a.Value).OfType<JsonObject>())
            {
                Array.ForEach(["ints", "bools", "strings", "versions"], list => attribute.Remove(list));
            }
        }
    }

    private static void DefaultTaintTimes(JsonObject slice, DateTimeOffset now)
    {
        foreach (JsonObject taint in slice.Object("spec").Items("devices").SelectMany(static d => d.Items("taints")))
        {
            DeviceTaints.DefaultTime(taint, now);
        }
    }
}
