using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;

namespace Kapell.Kubelet.Node;

/// <summary>Pure functions that build the Node object and its status.</summary>
/// <remarks>Kubernetes: pkg/kubelet/nodestatus/setters.go</remarks>
internal static class NodeObject
{

    private const int NamesPerImageMax = 5;

    public static JsonObject New(KubeletOptions options, MachineInfo machine)
    {
        JsonObject labels = new()
        {
            ["beta.kubernetes.io/arch"] = machine.Architecture, ["beta.kubernetes.io/os"] = "linux",
            ["kubernetes.io/arch"] = machine.Architecture,
            ["kubernetes.io/hostname"] = options.NodeName, ["kubernetes.io/os"] = "linux",
        };
        foreach ((string key, string value) in options.NodeLabels)
        {
            labels[key] = value;
        }

        JsonObject spec = [];
        if (options.ProviderId.Length > 0)
        {
            spec["providerID"] = options.ProviderId;
        }

        JsonObject annotations = new() { ["volumes.kubernetes.io/controller-managed-attach-detach"] = "true" };
        if (options is { HasCloudController: true, NodeIpFlag: not ("" or "::" or "0.0.0.0") })
        {
            annotations["alpha.kubernetes.io/provided-node-ip"] = options.NodeIpFlag;
        }

        IReadOnlyList<(string, string, string)> wanted = !options.HasCloudController ? options.Taints
            : [.. options.Taints, ("node.cloudprovider.kubernetes.io/uninitialized", "true", "NoSchedule")];
        if (wanted.Count > 0)
        {
            JsonArray taints = [];
            foreach ((string key, string value, string effect) in wanted)
            {
                JsonObject taint = new() { ["key"] = key, ["effect"] = effect };
                if (value.Length > 0)
                {
                    taint["value"] = value;
                }

                taints.Add((JsonNode)taint);
            }

            spec["taints"] = taints;
        }

        return new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Node",
            ["metadata"] = new JsonObject
            {
                ["name"] = options.NodeName, ["labels"] = labels,
                ["annotations"] = annotations,
            },
            ["spec"] = spec,
        };
    }

    /// <summary>The node's allocatable: capacity minus reserved resources and the hard eviction threshold.</summary>
    public static decimal Allocatable(KubeletOptions options, MachineInfo machine, string resource)
    {
        (decimal capacity, string signal) = resource switch
        {
            "cpu" => (machine.Cpus, ""),
            "memory" => (machine.MemoryBytes, EvictionThresholds.Memory),
            "ephemeral-storage" => (machine.StorageBytes, "nodefs.available"),
            _ => (0, ""),
        };
        decimal threshold = options.Eviction.ReducesAllocatable ? options.Eviction.Thresholds.HardAmount(signal, capacity) : 0;
        return Math.Max(0, capacity - options.Reserved.GetValueOrDefault(resource) - Math.Ceiling(threshold));
    }

    public static JsonObject Status(
        KubeletOptions options, MachineInfo machine, RuntimeHealth health, RuntimeAbilities abilities, IReadOnlyList<NodeImage> images,
        IReadOnlySet<string> pressures,
        JsonElement previous, DateTimeOffset now)
    {
        JsonObject capacity = Resources(options, machine.Cpus, machine.MemoryBytes, machine.StorageBytes, "Ki");
        JsonObject allocatable = Resources(
            options, Allocatable(options, machine, "cpu"), Allocatable(options, machine, "memory"),
            Allocatable(options, machine, "ephemeral-storage"), "");
        AddExtended(previous, capacity, allocatable);
        if (!options.Eviction.StorageIsolation)
        {
            (capacity["ephemeral-storage"], allocatable["ephemeral-storage"]) = (null, null);
        }

        JsonArray addresses = [];
        foreach (string ip in options.NodeIps)
        {
            addresses.Add((JsonNode)new JsonObject { ["type"] = "InternalIP", ["address"] = ip });
        }

        addresses.Add((JsonNode)new JsonObject { ["type"] = "Hostname", ["address"] = options.NodeName });
        if (options.HasCloudController && previous.Items("addresses").Any())
        {
            addresses = JsonArray.Create(previous.Get("addresses"))!;
        }

        return new JsonObject
        {
            ["capacity"] = capacity, ["allocatable"] = allocatable, ["addresses"] = addresses,
            ["conditions"] = Conditions(health, pressures, previous, now),
            ["daemonEndpoints"] = new JsonObject { ["kubeletEndpoint"] = new JsonObject { ["Port"] = options.Port } },
            ["nodeInfo"] = new JsonObject
            {
                ["architecture"] = machine.Architecture, ["bootID"] = machine.BootId,
                ["containerRuntimeVersion"] = $"{health.Name}://{health.Version}",
                ["kernelVersion"] = machine.KernelVersion, ["kubeProxyVersion"] = "", ["kubeletVersion"] = options.Version,
                ["machineID"] = machine.MachineId, ["operatingSystem"] = "linux", ["osImage"] = machine.OsImage,
                ["systemUUID"] = machine.MachineId,
            },
            ["images"] = Images(images, options.StatusImagesMax),
            ["features"] = new JsonObject { ["supplementalGroupsPolicy"] = abilities.SupplementalGroupsPolicy },
            ["runtimeHandlers"] = Handlers(abilities),
            ["declaredFeatures"] = new JsonArray([.. FeatureAdmission.Declared.Select(static f => (JsonNode)f)]),
        };
    }

    /// <summary>
    /// Copies extended resources that other writers added to the node's capacity (such as licences) into allocatable, and removes those
    /// that were removed from the capacity.
    /// </summary>
    /// <remarks>Kubernetes: pkg/kubelet/nodestatus/setters.go</remarks>
    private static void AddExtended(JsonElement previous, JsonObject capacity, JsonObject allocatable)
    {
        IReadOnlyDictionary<string, string> there = previous.TextMap("capacity");
        foreach ((string name, string amount) in there.Where(c => !capacity.ContainsKey(c.Key)).ToArray())
        {
            allocatable[name] = amount;
        }

        foreach (string gone in previous.TextMap("allocatable").Keys.Where(n => !there.ContainsKey(n) && !allocatable.ContainsKey(n))
            .ToArray())
        {
            allocatable[gone] = null;
        }
    }

    private static JsonObject Resources(KubeletOptions options, decimal cpus, decimal memory, decimal storage, string unit) => new()
    {
        ["cpu"] = cpus == Math.Floor(cpus) ? Text(cpus) : Text(Math.Floor(cpus * 1000)) + "m",
        ["ephemeral-storage"] = unit == "Ki" ? Text(Math.Floor(storage / 1024)) + "Ki" : Text(storage),
        ["hugepages-1Gi"] = "0", ["hugepages-2Mi"] = "0", ["memory"] = Text(Math.Floor(memory / 1024)) + "Ki",
        ["pods"] = options.MaxPods.ToString(CultureInfo.InvariantCulture),
    };

    private static string Text(decimal value) => value.ToString("0", CultureInfo.InvariantCulture);

    private static JsonArray Conditions(RuntimeHealth health, IReadOnlySet<string> pressures, JsonElement previous, DateTimeOffset now)
    {
        JsonArray list = [];
        void Add(string type, bool status, string reason, string message)
        {
            string text = status ? "True" : "False";
            JsonElement before = previous.Items("conditions").FirstOrDefault(c => c.Text("type") == type);
            string since = before.Text("status") == text && before.Text("lastTransitionTime") is { Length: > 0 } then ? then
                : PodStatusBuilder.Time(now);
            list.Add((JsonNode)new JsonObject
            {
                ["type"] = type, ["status"] = text, ["lastHeartbeatTime"] = PodStatusBuilder.Time(now), ["lastTransitionTime"] = since,
                ["reason"] = reason, ["message"] = message,
            });
        }

        void AddPressure(string type, (string Reason, string Message) good, (string Reason, string Message) bad)
        {
            (string reason, string message) = pressures.Contains(type) ? bad : good;
            Add(type, pressures.Contains(type), reason, message);
        }

        AddPressure("MemoryPressure", ("KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
            ("KubeletHasInsufficientMemory", "kubelet has insufficient memory available"));
        AddPressure("DiskPressure", ("KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
            ("KubeletHasDiskPressure", "kubelet has disk pressure"));
        AddPressure("PIDPressure", ("KubeletHasSufficientPID", "kubelet has sufficient PID available"),
            ("KubeletHasInsufficientPID", "kubelet has insufficient PID available"));
        if (health.Ready)
        {
            Add("Ready", true, "KubeletReady", "kubelet is posting ready status");
        }
        else
        {
            Add("Ready", false, "KubeletNotReady", health.NotReadyMessage);
        }

        return list;
    }

    private static JsonArray Handlers(RuntimeAbilities abilities)
    {
        JsonArray list = [];
        foreach (Cri.V1.RuntimeHandler handler in abilities.Handlers)
        {
            list.Add((JsonNode)new JsonObject
            {
                ["name"] = handler.Name,
                ["features"] = new JsonObject
                {
                    ["recursiveReadOnlyMounts"] = handler.Features?.RecursiveReadOnlyMounts == true,
                    ["userNamespaces"] = handler.Features?.UserNamespaces == true,
                },
            });
        }

        return list;
    }

    private static JsonArray Images(IReadOnlyList<NodeImage> images, int most)
    {
        JsonArray list = [];
        foreach (NodeImage image in images.OrderByDescending(i => i.SizeBytes).Take(most))
        {
            JsonArray names = [];
            foreach (string name in image.Names.Take(NamesPerImageMax))
            {
                names.Add((JsonNode?)JsonValue.Create(name));
            }

            list.Add((JsonNode)new JsonObject { ["names"] = names, ["sizeBytes"] = image.SizeBytes });
        }

        return list;
    }
}
