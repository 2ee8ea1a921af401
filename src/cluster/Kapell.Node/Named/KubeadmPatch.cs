using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.Settings;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Node.Named;

/// <summary>Translates the labels, taints and component flags in one of kind's patches for kubeadm.</summary>
/// <param name="node">The number of the node that has the patch; null for a patch of all nodes.</param>
internal sealed class KubeadmPatch(SettingsDocument patch, int? node, KindFlags flags)
{
    private static readonly Dictionary<string, string> Parts = new()
    {
        ["apiServer.extraArgs"] = "apiserver",
        ["controllerManager.extraArgs"] = "controller-manager",
        ["scheduler.extraArgs"] = "scheduler",
        ["etcd.local.extraArgs"] = "etcd",
    };

    private readonly List<string> _rest = [];

    /// <summary>The nodes on which kubeadm would read the patch: the server runs <c>init</c>, and workers <c>join</c>.</summary>
    private IEnumerable<int> Nodes => (patch.Kind == "InitConfiguration" ? [0] : Enumerable.Range(1, flags.Workers))
        .Where(number => (node ?? number) == number);

    /// <returns>The fields that have no counterpart.</returns>
    public List<string> Translate()
    {
        foreach ((string field, JsonNode? value) in patch.Read(SettingsShape.Of("{'*': any}")))
        {
            Read(field, value);
        }

        return _rest;
    }

    private void Read(string path, JsonNode? value)
    {
        switch (patch.Kind, path, value)
        {
            case (_, "kind" or "apiVersion" or "metadata", _) or (_, _, null):
                break;
            case ("InitConfiguration" or "JoinConfiguration", "nodeRegistration.kubeletExtraArgs", not JsonValue) when Nodes.Any():
                KindFlags.Pairs(value).ToList().ForEach(AddNodeFlag);
                break;
            case ("InitConfiguration" or "JoinConfiguration", "nodeRegistration.taints", JsonArray taints) when Nodes.Any():
                SetTaints([.. taints.Select(static t => $"{t.Text("key")}={t.Text("value")}:{t.Text("effect")}")]);
                break;
            case ("ClusterConfiguration", "apiServer.certSANs", JsonArray names):
                flags.Add("tls-san", string.Join(',', names.Select(static n => $"{n}").Except(["localhost", "127.0.0.1"])));
                break;
            case ("ClusterConfiguration", _, not JsonValue) when Parts.TryGetValue(path, out string? part):
                KindFlags.Pairs(value).ToList().ForEach(pair => AddFlag(part, pair));
                break;
            case ("KubeletConfiguration", _, { } setting) when node is null or 0: // kubeadm gives the server's to all nodes
                AddKubeletField(path, setting);
                break;
            case (_, _, JsonObject fields):
                foreach ((string field, JsonNode? inner) in fields)
                {
                    Read($"{path}.{field}", inner);
                }

                break;
            default:
                _rest.Add(path);
                break;
        }
    }

    private void AddKubeletField(string field, JsonNode value)
    {
        try
        {
            ComponentFlag.TextsOf("kubelet", field, value).ToList().ForEach(pair => AddFlag("kubelet", pair));
        }
        catch (Exception e) when (e is FlagException or InvalidOperationException)
        {
            _rest.Add($"{field} ({e.Message})");
        }
    }

    private void AddFlag(string part, string pair)
    {
        ComponentFlag flag = ComponentFlag.Parse(part, pair);
        if (flag.Name is "enable-admission-plugins" or "runtime-config")
        {
            flags.Add(flag.Name, flag.Value);
        }
        else if (Accept(flag))
        {
            flags.Add(part + "-arg", pair);
        }
    }

    private void AddNodeFlag(string pair)
    {
        ComponentFlag flag = ComponentFlag.Parse("kubelet", pair);
        string[] items = flag.Value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        if (flag.Name == "register-with-taints")
        {
            SetTaints(items);
            return;
        }

        foreach (int number in Nodes)
        {
            if (flag.Name == "node-labels")
            {
                Array.ForEach(items, label => flags.AddLabel(number, label));
            }
            else if (number == 0 && flags.Workers > 0)
            {
                _rest.Add($"{flag.Name} (the workers would get it too)");
            }
            else if (number == 0)
            {
                AddFlag("kubelet", pair);
            }
            else if (Accept(flag))
            {
                flags.Add("worker-arg", $"kubelet-arg={pair}@{number}");
            }
        }
    }

    private void SetTaints(string[] taints)
    {
        foreach (int number in Nodes)
        {
            if (number == 0)
            {
                flags.ServerTaints = taints;
            }
            else
            {
                flags.Add("worker-arg", $"node-taint={string.Join(',', taints)}@{number}");
            }
        }
    }

    /// <summary>Notes why a component cannot take a flag.</summary>
    private bool Accept(ComponentFlag flag)
    {
        string? why = flag.Value.StartsWith('/') ? "it names a file in kind's container" : OwnedFlags.WhyRefused(flag, []);
        if (why is not null)
        {
            _rest.Add($"{flag.Name} ({why})");
        }

        return why is null;
    }
}
