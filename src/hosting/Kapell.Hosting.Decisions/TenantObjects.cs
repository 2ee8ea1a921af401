using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>Builds the objects of one hosted cluster in the managing cluster.</summary>
internal sealed class TenantObjects(HostedCluster cluster)
{
    /// <summary>The variable with the control plane's settings: parts of the spec, <c>serverName</c> and <c>volume</c>.</summary>
    public const string SettingsVariable = "KAPELL_CLUSTER";

    /// <summary>The variables with a replica's number, from 0, and with its pod's IP.</summary>
    public const string ReplicaVariable = "KAPELL_REPLICA", AddressVariable = "KAPELL_POD_IP";

    public const string DataFolder = "/data", SourceFolder = "/source", SecretsFolder = "/secrets";

    /// <summary>The label of a control plane's pods and of all claims, with its volume.</summary>
    public const string VolumeLabel = "kapell.io/volume";

    /// <summary>The label of a node's pod, claim and Node, with the node's name.</summary>
    public const string NodeLabel = "kapell.io/node-pod";

    public const string GroupLabel = "kapell.io/node-group";
    public const string VersionAnnotation = "kapell.io/version", SettingsAnnotation = "kapell.io/settings";

    public static string Digest(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)))[..16];

    public static JsonArray Texts(params IEnumerable<string> texts) => new([.. texts.Select(static text => (JsonNode)text)]);

    public static JsonObject Selector(string label, string value) => new() { ["matchLabels"] = new JsonObject { [label] = value } };

    public static JsonObject Mount(string volume, string path, bool isReadOnly = false) =>
        new() { ["name"] = volume, ["mountPath"] = path, ["readOnly"] = isReadOnly };

    public static JsonObject Volume(string name, string type, JsonObject source) => new() { ["name"] = name, [type] = source };

    /// <summary>A container with Kapell's image, whose environment is a Secret.</summary>
    public static JsonObject Container(string name, string image, string? secret)
    {
        JsonObject container = new()
        {
            ["name"] = name,
            ["image"] = image,
            ["imagePullPolicy"] = "IfNotPresent",
            ["terminationMessagePolicy"] = "FallbackToLogsOnError",
        };
        if (secret is not null)
        {
            container["envFrom"] = new JsonArray(new JsonObject { ["secretRef"] = new JsonObject { ["name"] = secret } });
        }

        return container;
    }

    public static JsonObject SecretData(params IEnumerable<(string Name, string Text)> entries)
    {
        JsonObject data = [];
        foreach ((string name, string text) in entries)
        {
            data[name] = Convert.ToBase64String(Encoding.UTF8.GetBytes(text));
        }

        return data;
    }

    /// <summary>The claim has no owner, so that it outlives the Cluster.</summary>
    public JsonObject Claim(string name, long bytes)
    {
        JsonObject claim = OfVolume(New("v1", "PersistentVolumeClaim", name));
        claim["spec"] = new JsonObject
        {
            ["accessModes"] = Texts("ReadWriteOnce"),
            ["resources"] = new JsonObject { ["requests"] = new JsonObject { ["storage"] = PodSize.Bytes(bytes) } },
        };
        return claim;
    }

    public JsonObject Secret(string name, JsonObject data)
    {
        JsonObject secret = New("v1", "Secret", name);
        secret["data"] = data;
        return secret;
    }

    public JsonObject Budget(int available, bool evictsUnready)
    {
        JsonObject budget = New("policy/v1", "PodDisruptionBudget", cluster.Volume);
        budget["spec"] = new JsonObject
        {
            ["selector"] = Selector(VolumeLabel, cluster.Volume),
            ["minAvailable"] = available,
            ["unhealthyPodEvictionPolicy"] = evictsUnready ? "AlwaysAllow" : "IfHealthyBudget",
        };
        return budget;
    }

    /// <summary>A budget that lets no drain evict the pods of these nodes.</summary>
    public JsonObject BudgetOfNodes(string[] nodes)
    {
        JsonObject selector = Selector(HostedCluster.Label, cluster.Name);
        selector["matchExpressions"] =
            new JsonArray(new JsonObject { ["key"] = NodeLabel, ["operator"] = "In", ["values"] = Texts(nodes) });
        JsonObject budget = New("policy/v1", "PodDisruptionBudget", cluster.NodePolicy);
        budget["spec"] = new JsonObject { ["selector"] = selector, ["minAvailable"] = nodes.Length };
        return budget;
    }

    /// <summary>A pod without access to the managing cluster's API, by default with the cluster's placement.</summary>
    public JsonObject Pod(string name, JsonObject container, IEnumerable<JsonObject> volumes, JsonObject? placement = null)
    {
        JsonObject spec = placement ?? cluster.Placement;
        spec["automountServiceAccountToken"] = false;
        spec["enableServiceLinks"] = false;
        spec["containers"] = new JsonArray(container);
        spec["volumes"] = new JsonArray([.. volumes]);
        JsonObject pod = Own(New("v1", "Pod", name));
        pod["spec"] = spec;
        return pod;
    }

    /// <summary>Makes the Cluster the object's controlling owner.</summary>
    public JsonObject Own(JsonObject made)
    {
        made.ObjectOrNew("metadata")["ownerReferences"] = new JsonArray(new JsonObject
        {
            ["apiVersion"] = HostedCluster.Resource.ApiVersion,
            ["kind"] = "Cluster",
            ["name"] = cluster.Name,
            ["uid"] = cluster.Object.Uid,
            ["controller"] = true,
            ["blockOwnerDeletion"] = true,
        });
        return made;
    }

    public JsonObject OfVolume(JsonObject made)
    {
        made.ObjectOrNew("metadata").ObjectOrNew("labels")[VolumeLabel] = cluster.Volume;
        return made;
    }

    public JsonObject New(string version, string kind, string name) => new()
    {
        ["apiVersion"] = version,
        ["kind"] = kind,
        ["metadata"] = new JsonObject
        {
            ["name"] = name,
            ["namespace"] = cluster.Object.Namespace,
            ["labels"] = new JsonObject { [HostedCluster.Label] = cluster.Name },
        },
    };
}
