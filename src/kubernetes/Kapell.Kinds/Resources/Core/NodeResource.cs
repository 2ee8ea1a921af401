using System.Text.Json;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.Core;

/// <summary>core/v1 Node. As upstream, it is stored under <c>minions</c>, the resource's original name.</summary>
internal static class NodeResource
{
    private const string RolePrefix = "node-role.kubernetes.io/";
    private const string RoleLabel = "kubernetes.io/role";
    private const string Unknown = "<unknown>";

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "Node",
        Plural = "nodes",
        Singular = "node",
        ShortNames = ["no"],
        Namespaced = false,
        SchemaName = "io.k8s.api.core.v1.Node",
        StorageKey = "minions",
        SetDefaults = Default,
        // The status is kept on create, because a kubelet registers its node with a status.
        // Kubernetes: pkg/registry/core/node/strategy.go
        BeforeCreate = static (node, _) => EmptyStatus(node.As<NodeView>().Status),
        BeforeUpdate = static (updated, old, _) => updated.As<NodeView>().Status.Json.Take(old.As<NodeView>().Status),
        Check = NodeValidation.Node,
        CheckUpdate = NodeValidation.NodeUpdate,
        Subresources =
        [
            Strategies.Elsewhere("proxy", "v1 NodeProxyOptions", "create", "delete", "get", "patch", "update"),
            Strategies.Status("v1 Node") with { CheckUpdate = NodeValidation.StatusUpdate },
        ],
        SelectableFields = new Dictionary<string, Func<JsonElement, string>>
        {
            ["spec.unschedulable"] = static o => o.Get("spec").Bool("unschedulable") ? "true" : "false",
        },
        Columns =
        [
            Columns.Name,
            Columns.Text("Status", "Readiness, and whether the node is cordoned."),
            Columns.Text("Roles", "The roles of the node"),
            Columns.Age,
            Columns.Text("Version", "The kubelet's release."),
            Columns.Text("Internal-IP", "Address of the node inside the cluster.", 1),
            Columns.Text("External-IP", "Address of the node from outside.", 1),
            Columns.Text("OS-Image", "The machine's distribution.", 1),
            Columns.Text("Kernel-Version", "The kernel's release.", 1),
            Columns.Text("Container-Runtime", "Container runtime and version reported by the node.", 1),
        ],
        RawRow = ViewRow.Of<NodeView>(Row),
    };

    /// <summary>Fields that the status of every node has, also before its kubelet has written one.</summary>
    private static void EmptyStatus(NodeStatusView status)
    {
        status.DaemonEndpoints.KubeletEndpoint.Port.Default(0);
        NodeSystemInfoView info = status.NodeInfo;
        TextView[] fields =
        [
            info.MachineID, info.SystemUUID, info.BootID, info.KernelVersion, info.OsImage, info.ContainerRuntimeVersion,
            info.KubeletVersion, info.KubeProxyVersion, info.OperatingSystem, info.Architecture,
        ];
        Array.ForEach(fields, static field => field.Default(""));
    }

    private static void Default(IndexedObject node)
    {
        NodeSpecView spec = node.As<NodeView>().Spec;
        spec.Json.EnsureObject();
        spec.ConfigSource.Json.Remove();
        spec.PodPreemptionPolicy.Json.Remove(); // As upstream: its feature gate is off.

        // podCIDR must equal podCIDRs[0]; if they differ, podCIDR wins.
        // Kubernetes: pkg/apis/core/v1/conversion.go
        if (!spec.PodCIDR.IsEmpty && spec.PodCIDRs.First() != spec.PodCIDR.Text)
        {
            spec.PodCIDRs.Json.SetJson("[]"u8);
            spec.PodCIDRs.Json.Add(spec.PodCIDR.Json.Bytes);
        }
        else if (!spec.PodCIDRs.IsEmpty)
        {
            spec.PodCIDR.Set(spec.PodCIDRs.First());
        }

        NodeStatusView status = node.As<NodeView>().Status;
        Quantities.Canonicalize(status.Capacity);
        Quantities.Canonicalize(status.Allocatable);

        // An empty map is filled only by the normalization, after the owners are recorded.
        if (!status.Json.EmptyFields.Contains("allocatable"))
        {
            status.Allocatable.Json.Default(status.Capacity);
        }
    }

    private static object?[] Row(NodeView node, DateTimeOffset now)
    {
        NodeSystemInfoView info = node.Status.NodeInfo;
        return
        [
            node.Metadata.Name.Text,
            StatusOf(node),
            RolesOf(node),
            Columns.AgeOf(node.Metadata, now),
            info.KubeletVersion.Text,
            Address(node, "InternalIP"),
            Address(node, "ExternalIP"),
            OrUnknown(info.OsImage),
            OrUnknown(info.KernelVersion) + (info.Architecture.Text is { Length: > 0 } arch ? $" ({arch})" : ""),
            OrUnknown(info.ContainerRuntimeVersion),
        ];
    }

    private static string StatusOf(NodeView node)
    {
        NodeConditionView ready = node.Status.Conditions.Find(c => c.Type == "Ready");
        string text = !ready.Exists ? "Unknown" : ready.Status == "True" ? "Ready" : "NotReady";
        return node.Spec.Unschedulable ? text + ",SchedulingDisabled" : text;
    }

    private static string RolesOf(NodeView node)
    {
        SortedSet<string> roles = new(StringComparer.Ordinal);
        foreach ((string label, string value) in node.Metadata.Labels)
        {
            if (label.StartsWith(RolePrefix, StringComparison.Ordinal) && label.Length > RolePrefix.Length)
            {
                roles.Add(label[RolePrefix.Length..]);
            }
            else if (label == RoleLabel && value.Length > 0)
            {
                roles.Add(value);
            }
        }

        return Columns.OrNone(string.Join(',', roles));
    }

    private static string Address(NodeView node, string type) =>
        Columns.OrNone(node.Status.Addresses.Find(a => a.Type == type).Address);

    private static string OrUnknown(string text) => text.Length == 0 ? Unknown : text;
}
