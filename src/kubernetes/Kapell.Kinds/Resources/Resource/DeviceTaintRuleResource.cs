using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Resource;

/// <summary>resource.k8s.io/v1 DeviceTaintRule: a taint that an administrator adds to the devices that a selector matches.</summary>
/// <remarks>Kubernetes: pkg/registry/resource/devicetaintrule</remarks>
internal static class DeviceTaintRuleResource
{
    private const int ConditionsMax = 8;

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "resource.k8s.io", Version = "v1", Kind = "DeviceTaintRule", Plural = "devicetaintrules", Singular = "devicetaintrule",
        Namespaced = false, SchemaName = "io.k8s.api.resource.v1.DeviceTaintRule", StorageKey = "devicetaintrules",
        ReturnDeletedObject = true,
        PrepareForCreate = static (o, facts) =>
        {
            Strategies.CreateWithSpecAndStatus(o, facts);
            o["status"] = new JsonObject();
            DeviceTaints.DefaultTime(o.ObjectOrNew("spec").ObjectOrNew("taint"), facts.Now);
        },
        PrepareForUpdate = PrepareForUpdate,
        Validate = Validate,
        Subresources =
        [
            Strategies.Status("resource.k8s.io/v1 DeviceTaintRule", Strategies.UpdateOnlyStatus,
                static (updated, _) => ConditionValidation.OfStatus(updated, ConditionsMax), Strategies.UsersMetadata),
        ],
        Columns =
        [
            Columns.Name, Columns.Text("Key", "The key of the taint."), Columns.Text("Value", "The value of the taint."),
            Columns.Text("Effect", "The effect on claims that do not tolerate the taint."),
            Columns.Text("TimeAdded", "Time since the taint was added or its effect changed."), Columns.Age,
        ],
        Row = static (o, now) =>
        {
            JsonElement taint = o.Get("spec", "taint");
            return
            [
                Columns.NameOf(o), taint.Text("key"), taint.Text("value"), taint.Text("effect"),
                HumanDuration.Since(taint.Text("timeAdded"), now), HumanDuration.Age(o, now),
            ];
        },
    };

    private static void PrepareForUpdate(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        // A new effect restarts the time from which tolerationSeconds count, unless the client has set a new time itself.
        JsonObject taint = updated.ObjectOrNew("spec").ObjectOrNew("taint");
        JsonObject? before = old.Object("spec", "taint");
        if (taint.Text("effect") != before.Text("effect") && taint.Text("timeAdded") == before.Text("timeAdded"))
        {
            taint.Remove("timeAdded");
        }

        DeviceTaints.DefaultTime(taint, facts.Now);
        Strategies.UpdateWithSpecAndStatus(updated, old, facts);
    }

    private static List<FieldError> Validate(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? selector = o.Object("spec", "deviceSelector");
        FieldPath path = FieldPath.New("spec", "deviceSelector");
        if (selector.Has("driver"))
        {
            Validating.CsiDriver(errors, path.Child("driver"), selector.Text("driver"));
        }

        if (selector.Has("pool"))
        {
            DeviceNames.Pool(errors, path.Child("pool"), selector.Text("pool"));
        }

        Validating.Optional(errors, path, selector, "device", Names.IsDns1123Label);
        DeviceTaints.Taint(errors, FieldPath.New("spec", "taint"), o.Object("spec", "taint"));
        return errors;
    }
}
