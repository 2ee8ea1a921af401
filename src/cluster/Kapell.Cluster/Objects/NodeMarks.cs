using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Component;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Gives a Node the labels and taints of its machine's settings. An annotation lists those that were given, so each is added once, and
/// removed when it leaves the settings. What a person or a controller does with them meanwhile stays.
/// </summary>
/// <param name="labels">Each is <c>KEY=VALUE</c>.</param>
/// <param name="taints">Each is <c>KEY[=VALUE]:EFFECT</c>.</param>
internal sealed class NodeMarks(string name, IReadOnlyList<string> labels, IReadOnlyList<string> taints)
{
    private const string ServerLabel = "node-role.kubernetes.io/control-plane";
    private const string Given = "kapell.io/node-settings";

    public bool IsEmpty => labels.Count + taints.Count == 0;

    /// <returns>What is wrong with a label; null if it is valid.</returns>
    public static string? FaultOfLabel(string label) => label.Split('=', 2) is not [var key, var value] ? "write it like KEY=VALUE"
        : Names.IsQualifiedName(key).Concat(Names.IsLabelValue(value)).FirstOrDefault();

    /// <returns>What is wrong with a taint; null if it is valid.</returns>
    public static string? FaultOfTaint(string taint) => taint.Split(':') is [var pair, "NoSchedule" or "PreferNoSchedule" or "NoExecute"]
        ? FaultOfLabel(pair.Contains('=', StringComparison.Ordinal) ? pair : pair + "=")
        : "write it like KEY=VALUE:EFFECT, with NoSchedule, PreferNoSchedule or NoExecute";

    /// <summary>
    /// Labels a server's Node as k3s does, if its kubelet has never reported. On an older Node the label would remove the pods of
    /// DaemonSets that avoid servers.
    /// </summary>
    public static async Task<KubeObject> GiveServerRoleAsync(KubeClient client, KubeObject node, CancellationToken stopping)
    {
        bool isNew = !node.Labels.ContainsKey(ServerLabel) && node.Status.Get("nodeInfo").Text("kubeletVersion").Length == 0;
        return isNew ? await LabelAsServerAsync(client, node, stopping) : node;
    }

    /// <summary>Gives a server's Node the role of its predecessor, if that was deleted and the kubelet has registered again.</summary>
    public static async Task<KubeObject> PassOnServerRoleAsync(
        KubeClient client, KubeObject former, KubeObject node, CancellationToken stopping) =>
        node.Uid != former.Uid && former.Labels.ContainsKey(ServerLabel) ? await LabelAsServerAsync(client, node, stopping) : node;

    /// <summary>Creates the Node if it is missing, because a node may give itself taints only then.</summary>
    /// <exception cref="UpException">The client is a node that may not make this change.</exception>
    public async Task EnsureAsync(KubeClient client, CancellationToken stopping)
    {
        KubeObject? node = await client.FindAsync(Resources.Nodes, new ObjectKey("", name), stopping);
        string[] wanted = [.. labels, .. taints];
        string[] before = (node?.Annotations.GetValueOrDefault(Given) ?? "").Split(',', StringSplitOptions.RemoveEmptyEntries);
        if (wanted.SequenceEqual(before))
        {
            return;
        }

        JsonObject json = node?.ToNode().AsObject()
            ?? new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Node", ["metadata"] = new JsonObject { ["name"] = name } };
        Change(json, [.. before.Except(wanted)], [.. wanted.Except(before)]);
        json.ObjectOrNew("metadata").ObjectOrNew("annotations")[Given] = string.Join(',', wanted);
        try
        {
            await (node is null ? client.CreateAsync(Resources.Nodes, "", json, stopping)
                : client.UpdateAsync(Resources.Nodes, node.Key, json, stopping));
        }
        catch (StatusException e) when (e.Status.Code == 403)
        {
            throw new UpException($"--node-label and --node-taint: {e.Message}",
                $"an administrator makes this change with kubectl {(node is null ? "label node, once the node has joined without it"
                    : $"label node {ShellText.Quote(name)}, or kubectl taint")}");
        }
    }

    private static Task<KubeObject> LabelAsServerAsync(KubeClient client, KubeObject node, CancellationToken stopping)
    {
        JsonObject metadata = new() { ["labels"] = new JsonObject { [ServerLabel] = "true" } };
        return client.PatchAsync(Resources.Nodes, node.Key, PatchKind.Merge, new JsonObject { ["metadata"] = metadata }, stopping);
    }

    private static void Change(JsonObject node, string[] removed, string[] added)
    {
        JsonObject all = node.ObjectOrNew("metadata").ObjectOrNew("labels");
        List<JsonNode?> list = [.. (node["spec"]?["taints"] as JsonArray ?? []).Select(static t => t?.DeepClone())];
        foreach ((string mark, bool isAdded) in removed.Select(static m => (m, false)).Concat(added.Select(static m => (m, true))))
        {
            string[] halves = mark.Split(':'), pair = [.. halves[0].Split('=', 2), ""];
            if (halves.Length == 1)
            {
                all.Remove(pair[0]);
                if (isAdded)
                {
                    all[pair[0]] = pair[1];
                }

                continue;
            }

            bool IsSame(JsonNode? taint) => (string?)taint?["key"] == pair[0] && (string?)taint?["effect"] == halves[1];
            if (!isAdded || !list.Exists(t => IsSame(t) && ((string?)t?["value"] ?? "") == pair[1]))
            {
                list.RemoveAll(IsSame);
                list.AddRange(isAdded ? [new JsonObject { ["key"] = pair[0], ["value"] = pair[1], ["effect"] = halves[1] }] : []);
            }
        }

        node.ObjectOrNew("spec")["taints"] = new JsonArray([.. list]);
    }
}
