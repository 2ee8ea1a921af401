using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Resource;

/// <summary>Prepares and validates updates of a ResourceClaim's status: allocation, consumers and what drivers report.</summary>
/// <remarks>Kubernetes: pkg/apis/resource/validation ValidateResourceClaimStatusUpdate</remarks>
internal static class DeviceClaimStatus
{
    private const int ConsumersMax = 256;
    private const int ConditionsMax = 8;
    private const int AddressesMax = 16;
    private static readonly FieldPath Status = FieldPath.New("status");

    public static void Prepare(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        Strategies.UpdateOnlyStatus(updated, old, facts);
        // The server removes the status.devices entries of deallocated devices, so the deallocating client need not know them.
        HashSet<string> freed = [.. AllocatedDevices(old).Except(AllocatedDevices(updated))];
        if (updated.Object("status").Array("devices") is { } devices && devices.RemoveAll(d => freed.Contains(DeviceKey(d))) > 0
            && devices.Count == 0)
        {
            updated.Object("status")!.Remove("devices");
        }
    }

    public static List<FieldError> Validate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject? status = updated.Object("status");
        Consumers(errors, updated, old);
        HashSet<string> allocated = [.. AllocatedDevices(updated)];
        ListValidation.Objects(errors, Status, status, "devices", ListValidation.Unlimited,
            (device, at) => DeviceStatus(errors, at, device, allocated), DeviceKey);
        if (status.Object("allocation") is not { } allocation)
        {
            return errors;
        }

        if (old.Object("status", "allocation") is { } before)
        {
            Validating.Immutable(errors, Status.Child("allocation"), allocation, before);
        }
        else
        {
            Allocation(errors, allocation, DeviceClaimSpecValidation.RequestNames(updated.Object("spec")));
        }

        return errors;
    }

    private static IEnumerable<string> AllocatedDevices(JsonObject claim) =>
        claim.Object("status", "allocation", "devices").Items("results").Select(DeviceKey);

    private static string DeviceKey(JsonNode? device) =>
        $"{device.Text("driver")}/{device.Text("pool")}/{device.Text("device")}/{device.Text("shareID")}".TrimEnd('/');

    private static void Consumers(List<FieldError> errors, JsonObject updated, JsonObject old)
    {
        const string Field = "reservedFor";
        JsonObject? status = updated.Object("status");
        ListValidation.Objects(errors, Status, status, Field, ConsumersMax,
            (consumer, at) => Array.ForEach(["resource", "name", "uid"], name => Validating.RequiredText(errors, at, consumer, name)),
            static c => c.Text("uid"));
        if (status.HasItems(Field) && !status.Has("allocation"))
        {
            errors.Add(FieldError.Forbidden(Status.Child(Field), "may not be specified when `allocated` is not set"));
        }
        else if (old.Object("metadata").Has("deletionTimestamp")
            && status.Items(Field).Any(c => !old.Object("status").Items(Field).Any(c.SameAs)))
        {
            errors.Add(FieldError.Forbidden(Status.Child(Field),
                "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"));
        }
    }

    private static void Allocation(List<FieldError> errors, JsonObject allocation, HashSet<string> requests)
    {
        const int ItemsMax = DeviceClaimSpecValidation.ItemsMax;
        FieldPath path = Status.Child("allocation", "devices");
        ListValidation.Objects(errors, path, allocation.Object("devices"), "results", ItemsMax, (result, at) =>
        {
            DeviceClaimSpecValidation.Reference(errors, at.Child("request"), result.Text("request"), requests);
            DeviceIdentity(errors, at, result);
            DeviceValidation.BindingConditions(errors, at, result);
            DeviceTaints.Tolerations(errors, at, result);
        });
        // The configurations of the class and of the claim each have their own limit.
        ListValidation.Objects(errors, path, allocation.Object("devices"), "config", 2 * ItemsMax, (config, at) =>
        {
            PodSpecValidation.Choice(errors, at.Child("source"), config.Text("source"), "FromClaim", "FromClass");
            DeviceClaimSpecValidation.Configuration(errors, at, config, requests);
        });
        if (allocation.Object("nodeSelector") is { } selector)
        {
            AffinityValidation.NodeSelector(errors, selector, Status.Child("allocation", "nodeSelector"));
        }
    }

    private static void DeviceIdentity(List<FieldError> errors, FieldPath path, JsonObject device)
    {
        Validating.CsiDriver(errors, path.Child("driver"), device.Text("driver"));
        DeviceNames.Pool(errors, path.Child("pool"), device.Text("pool"));
        DeviceNames.Label(errors, path.Child("device"), device.Text("device"));
        Validating.Optional(errors, path, device, "shareID", static id => Guid.TryParse(id, out Guid uuid) && uuid.ToString() == id ? []
            : ["uid must be in RFC 4122 normalized form, `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` with lowercase hexadecimal characters"]);
    }

    private static void DeviceStatus(List<FieldError> errors, FieldPath path, JsonObject device, HashSet<string> allocated)
    {
        DeviceIdentity(errors, path, device);
        if (!allocated.Contains(DeviceKey(device)))
        {
            errors.Add(FieldError.Invalid(path, DeviceKey(device), "must be an allocated device in the claim"));
        }

        ConditionValidation.Validate(errors, path, device, ConditionsMax);
        if (device["data"] is { } data)
        {
            DeviceClaimSpecValidation.DriverData(errors, path.Child("data"), data);
        }

        JsonObject? network = device.Object("networkData");
        foreach ((string field, int bytesMax) in ((string, int)[])[("interfaceName", 256), ("hardwareAddress", 128)])
        {
            if (Encoding.UTF8.GetByteCount(network.Text(field)) > bytesMax)
            {
                errors.Add(FieldError.TooLong(path.Child("networkData", field), bytesMax));
            }
        }

        ListValidation.Set(errors, path.Child("networkData"), network, "ips", AddressesMax,
            (address, at) => Validating.InterfaceAddress(errors, at, address));
    }
}
