using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Scheduling;

/// <summary>scheduling.k8s.io/v1beta1: PodGroups, which are scheduled as a unit, and Workloads, their templates. Off by default.</summary>
/// <remarks>Kubernetes: pkg/registry/scheduling/{workload,podgroup}</remarks>
internal static class PodGroupResources
{
    private const string Group = "scheduling.k8s.io", Version = "v1beta1", Types = "io.k8s.api.scheduling.v1beta1.";

    /// <summary>The fields of groups and templates whose feature gates are off in upstream 1.37.</summary>
    private static readonly string[] Disabled =
        ["parentCompositePodGroupName", "schedulingConstraints", "resourceClaims", "preemptionPolicy"];

    public static ResourceDefinition Workload { get; } = new()
    {
        Group = Group, Version = Version, Kind = "Workload", Plural = "workloads", Singular = "workload", Namespaced = true,
        SchemaName = Types + "Workload", StorageKey = "workloads",
        Default = static o =>
        {
            o.ObjectOrNew("spec").Remove("compositePodGroupTemplates");
            foreach (JsonObject template in o.Object("spec").Items("podGroupTemplates"))
            {
                DropDisabled(template);
            }
        },
        Validate = PodGroupValidation.Workload,
        ValidateUpdate = PodGroupValidation.WorkloadUpdate,
        Columns = [Columns.Name, Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), HumanDuration.Age(o, now)],
    };

    public static ResourceDefinition PodGroup { get; } = new()
    {
        Group = Group, Version = Version, Kind = "PodGroup", Plural = "podgroups", Singular = "podgroup", Namespaced = true,
        SchemaName = Types + "PodGroup", StorageKey = "podgroups",
        Default = static o =>
        {
            JsonObject spec = o.ObjectOrNew("spec");
            DropDisabled(spec);
            spec["disruptionMode"] ??= new JsonObject { ["single"] = new JsonObject() };
            o.Object("status")?.Remove("resourceClaimStatuses");
        },
        BeforeCreate = Strategies.CreateWithStatus(static () => []),
        PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = PodGroupValidation.PodGroup,
        ValidateUpdate = PodGroupValidation.PodGroupUpdate,
        Subresources =
        [
            Strategies.Status($"{Group}/{Version} PodGroup", Strategies.UpdateOnlyStatus,
                static (updated, _) => ConditionValidation.OfStatus(updated), Strategies.UsersMetadata),
        ],
        Columns =
        [
            Columns.Name, Columns.Text("Policy", "Whether the pods are scheduled one by one (Basic) or all at once (Gang)."),
            Columns.Text("Workload", "The workload that has the template of the group."),
            Columns.Text("Status", "Whether the group has been scheduled."), Columns.Age,
        ],
        Row = static (o, now) =>
        [
            Columns.NameOf(o), o.Get("spec", "schedulingPolicy").Has("gang") ? "Gang" : "Basic",
            Columns.OrNone(o.Get("spec", "workloadRef").Text("workloadName")), StatusOf(o), HumanDuration.Age(o, now),
        ],
    };

    private static void DropDisabled(JsonObject group) => Array.ForEach(Disabled, field => group.Remove(field));

    private static string StatusOf(JsonElement o)
    {
        string Condition(string type) => o.Get("status").Items("conditions").FirstOrDefault(c => c.Text("type") == type).Text("status");
        return Condition("DisruptionTarget") == "True" ? "Disrupted"
            : Condition("PodGroupInitiallyScheduled") switch { "True" => "Scheduled", "False" => "Unschedulable", _ => "Pending" };
    }
}
