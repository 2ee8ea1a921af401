using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Resources.Shared;
using Kapell.Kinds.Views;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Apps;

/// <summary>apps/v1 ReplicaSet.</summary>
internal static class ReplicaSetResource
{
    /// <summary>The selectable field status.replicas. ReplicationControllers share it and the columns below.</summary>
    internal static readonly Dictionary<string, Func<JsonElement, string>> Replicas =
        new() { ["status.replicas"] = static o => o.Get("status").Long("replicas").ToString() };

    internal static readonly PrinterColumn[] Counted =
    [
        Columns.Name,
        Columns.Number("Desired", "Number of desired pods."),
        Columns.Number("Current", "Current number of pods."),
        Columns.Number("Ready", "Number of ready pods."),
        .. Columns.OfTemplate,
    ];

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "apps",
        Version = "v1",
        Kind = "ReplicaSet",
        Plural = "replicasets",
        Singular = "replicaset",
        ShortNames = ["rs"],
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.apps.v1.ReplicaSet",
        StorageKey = "replicasets",
        SetDefaults = static o =>
        {
            ReplicaSetView set = o.As<ReplicaSetView>();
            set.Spec.Replicas.Default(1);
            PodDefaults.Template(set.Spec.Template);
            set.Status.Replicas.Default(0);
        },
        BeforeCreate = Strategies.CreateWithStatus(static () => new JsonObject { ["replicas"] = 0L }),
        PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = WorkloadValidation.ReplicaSet,
        Warn = PodWarnings.Template("spec", "template"),
        ValidateUpdate = WorkloadValidation.SelectorIsImmutable,
        Subresources = [ScaleView.Subresource, Strategies.CountedStatus("apps/v1 ReplicaSet", StatusValidation.ReplicaSet)],
        SelectableFields = Replicas,
        Columns = Counted,
        Row = Row,
    };

    private static object?[] Row(JsonElement o, DateTimeOffset now) =>
    [
        Columns.NameOf(o), o.Get("spec").Long("replicas"), o.Get("status").Long("replicas"), o.Get("status").Long("readyReplicas"),
        .. Columns.CellsOfTemplate(o, now),
    ];
}
