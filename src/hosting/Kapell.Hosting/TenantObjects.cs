using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client.Operators;
using Kapell.Machinery;
using static Kapell.Hosting.HostingManifest;

namespace Kapell.Hosting;

/// <summary>Builds the objects of one hosted cluster in the managing cluster.</summary>
internal sealed class TenantObjects(HostedCluster cluster, HostingSettings settings)
{
    /// <summary>The variable with the control plane's settings: parts of the spec, <c>serverName</c> and <c>volume</c>.</summary>
    public const string SettingsVariable = "KAPELL_CLUSTER";

    /// <summary>The variables with a replica's number, from 0, and with its pod's IP.</summary>
    public const string ReplicaVariable = "KAPELL_REPLICA", AddressVariable = "KAPELL_POD_IP";

    public const string DataFolder = "/data", SourceFolder = "/source", SecretsFolder = "/secrets";

    /// <summary>The label of a control plane's pods and claims, with its volume.</summary>
    public const string VolumeLabel = "kapell.io/volume";

    /// <summary>The label of a node's pod and of its Node, with the node's name.</summary>
    public const string NodeLabel = "kapell.io/node-pod";

    public const string GroupLabel = "kapell.io/node-group";
    public const string VersionAnnotation = "kapell.io/version", SettingsAnnotation = "kapell.io/settings";

    private static readonly string[] OfPod = ["replicas", "cpu", "memory", "storage", "backup", "nodeGroups", "nodeProvider", "from"];

    /// <summary>Changes whenever the pod must be replaced for another reason than its version.</summary>
    public string SettingsHash => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(Settings)))[..16];

    public string JoinSecret => cluster.Volume + "-join";

    private string Settings => new JsonObject(OfPod.Where(name => cluster.Object.Spec.Has(name))
        .Select(name => KeyValuePair.Create(name, JsonNode.Parse(cluster.Object.Spec.Get(name).GetRawText()))))
    { ["serverName"] = cluster.ServerName, ["volume"] = cluster.Volume }.ToJsonString();

    private string Selector => $$"""{"matchLabels": {"{{VolumeLabel}}": {{Text(cluster.Volume)}} } }""";

    /// <summary>The claim has no owner, so that it outlives the Cluster.</summary>
    public JsonObject Claim(string name) => OfVolume(New("v1", "PersistentVolumeClaim", name, $$"""
        {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": {{Text(cluster.Object.Spec.Text("storage"))}} } } }
        """));

    public JsonObject Secret(string name, JsonObject data)
    {
        JsonObject secret = New("v1", "Secret", name, null);
        secret["stringData"] = data;
        return secret;
    }

    /// <summary>The control plane connects only to its own replicas. Its open ports ask for credentials.</summary>
    public JsonObject Policy() => New("networking.k8s.io/v1", "NetworkPolicy", cluster.Volume, $$"""
        {
          "podSelector": {{Selector}}, "policyTypes": ["Ingress", "Egress"], "egress": [{"to": [{"podSelector": {{Selector}} }]}],
          "ingress": [
            {"ports": [{"port": {{TenantState.ApiPort}} }, {"port": {{TenantState.Port}} }, {"port": {{TenantState.EgressPort}} }]},
            {"from": [{"podSelector": {{Selector}} }]}
          ]
        }
        """).OwnedBy(cluster.Object);

    /// <summary>The control plane's pod, which meets the Pod Security Standard restricted.</summary>
    /// <param name="hasData">True if the volume must hold a cluster already.</param>
    public JsonObject Pod(int replica, string version, long user, bool hasData)
    {
        string name = cluster.Replicas[replica];
        bool copies = replica == 0 && !hasData && cluster.Object.Spec.Has("from");

        // Hundreds of these pods share a machine, so their GC has no background thread, and a gen 0 budget of 0x800000 bytes.
        // Their clients send no pings, because the API server is in the same process.
        string Container(string verb, string variables, string mounts) => $$"""
            {
              "name": "{{verb}}", "image": {{Text($"{settings.Repository}:{version}")}}, "imagePullPolicy": "IfNotPresent",
              "command": ["kapell", "cluster", "{{verb}}", "--has-data={{(hasData || copies ? "true" : "false")}}"],
              "envFrom": [{"secretRef": {"name": {{Text(cluster.Volume)}} } }],
              "env": [
                {"name": "{{SettingsVariable}}", "value": {{Text(Settings)}} }, {"name": "{{ReplicaVariable}}", "value": "{{replica}}"},
                {"name": "{{AddressVariable}}", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"} } },
                {"name": "DOTNET_gcConcurrent", "value": "0"}, {"name": "DOTNET_GCgen0MaxBudget", "value": "800000"},
                {"name": "HTTP2_READ_IDLE_TIMEOUT_SECONDS", "value": "0"},
                {"name": "HOME", "value": "/tmp"}{{variables}}
              ],
              "resources": {
                "requests": {"cpu": "1m", "memory": "64Mi"},
                "limits": {"cpu": {{Text($"{cluster.Object.Spec.Get("cpu")}")}}, "memory": {{Text(cluster.Object.Spec.Text("memory"))}} }
              },
              "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]} },
              "volumeMounts": [{"name": "data", "mountPath": "{{DataFolder}}"}, {"name": "tmp", "mountPath": "/tmp"}{{mounts}}],
              "terminationMessagePolicy": "FallbackToLogsOnError"
            }
            """;

        // The source's Secret is optional: the init container runs again after a reboot, when the source may have been purged.
        string seed = !copies ? "" : cluster.Source.Length == 0 ? Container("seed", "", "") : Container("seed", $$"""
            , {"name": "{{TenantKeys.SourcePhraseName}}",
               "valueFrom": {"secretKeyRef": {"name": {{Text(cluster.Source)}}, "key": "{{TenantKeys.PhraseName}}", "optional": true} } }
            """, $$""", {"name": "source", "mountPath": "{{SourceFolder}}", "readOnly": true}""");
        string source = !copies || cluster.Source.Length == 0 ? ""
            : $$""", {"name": "source", "persistentVolumeClaim": {"claimName": {{Text(cluster.Source)}}, "readOnly": true} }""";
        string apart = cluster.Replicas.Length == 1 ? ""
            : $$"""{"weight": 100, "podAffinityTerm": {"labelSelector": {{Selector}}, "topologyKey": "kubernetes.io/hostname"} }""";
        string near = source.Length == 0 ? "" : $$"""
            {"weight": 100, "podAffinityTerm": {"labelSelector": {"matchLabels": {"{{VolumeLabel}}": {{Text(cluster.Source)}} } },
              "topologyKey": "kubernetes.io/hostname"} }
            """;
        JsonObject pod = New("v1", "Pod", name, $$"""
            {
              "automountServiceAccountToken": false, "enableServiceLinks": false,
              "securityContext": {
                "runAsNonRoot": true, "runAsUser": {{user}}, "runAsGroup": {{user}}, "fsGroup": {{user}},
                "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": {"type": "RuntimeDefault"}
              },
              "affinity": {
                "podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{{near}}]},
                "podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{{apart}}]}
              },
              "initContainers": [{{seed}}], "containers": [{{Container("run", "", "")}}],
              "volumes": [
                {"name": "data", "persistentVolumeClaim": {"claimName": {{Text(name)}} } }, {"name": "tmp", "emptyDir": {} }{{source}}
              ]
            }
            """).OwnedBy(cluster.Object);
        pod["metadata"]!["annotations"] = new JsonObject { [VersionAnnotation] = version, [SettingsAnnotation] = SettingsHash };
        MountSecret(pod, "initContainers", "from");
        MountSecret(pod, "containers", "backup");
        MountSecret(pod, "containers", "nodeProvider");
        return OfVolume(pod);
    }

    public string PodOfNode(string node) => $"{cluster.Volume}-{node}";

    /// <param name="authorityHash">The hash of the cluster's CA.</param>
    public JsonObject NodePod(NodeGroupSpec group, string node, string version, string authorityHash)
    {
        bool hasImages = settings.NodeImages.Length > 0;
        string[] words = ["join", settings.Endpoint, "--server-name=" + cluster.ServerName, "--ca-hash=" + authorityHash,
            "--node-name=" + node, $"--node-label={GroupLabel}={group.Name},{NodeLabel}={node}",
            .. settings.Offline ? (string[])["--offline"] : [], .. hasImages ? (string[])["--images=/images"] : []];
        JsonObject pod = New("v1", "Pod", PodOfNode(node), $$"""
            {
              "automountServiceAccountToken": false, "enableServiceLinks": false,
              "containers": [{
                "name": "node", "image": {{Text($"{settings.Repository}:{version}")}}, "imagePullPolicy": "IfNotPresent",
                "args": [{{string.Join(',', words.Select(Text))}}], "envFrom": [{"secretRef": {"name": {{Text(JoinSecret)}} } }],
                "resources": {
                  "requests": {"cpu": "1m", "memory": {{Text(group.Memory)}} },
                  "limits": {"cpu": {{Text(group.Cpu)}}, "memory": {{Text(group.Memory)}} }
                },
                "securityContext": {"privileged": true}, "terminationMessagePolicy": "FallbackToLogsOnError",
                "volumeMounts": [
                  {"name": "data", "mountPath": "/var/lib/kapell"}
                  {{(hasImages ? """, {"name": "images", "mountPath": "/images", "readOnly": true}""" : "")}}
                ]
              }],
              "volumes": [
                {"name": "data", "emptyDir": {} }
                {{(hasImages ? $$""", {"name": "images", "hostPath": {"path": {{Text(settings.NodeImages)}} } }""" : "")}}
              ]
            }
            """).OwnedBy(cluster.Object);
        pod["metadata"]!["labels"]![NodeLabel] = node;
        return pod;
    }

    /// <summary>Mounts the Secret that a field of the spec names. A missing one is reported, and does not stop the cluster.</summary>
    private void MountSecret(JsonObject pod, string containers, string field)
    {
        if (cluster.Object.Spec.Get(field).Text("secret") is { Length: > 0 } secret && pod["spec"]![containers] is JsonArray and [{ } user])
        {
            string name = field.ToLowerInvariant();
            user["volumeMounts"]!.AsArray().Add(JsonNode.Parse($$"""{"name": "{{name}}", "mountPath": "{{SecretsFolder}}/{{field}}"}"""));
            pod["spec"]!["volumes"]!.AsArray().Add(
                JsonNode.Parse($$"""{"name": "{{name}}", "secret": {"secretName": {{Text(secret)}}, "optional": true} }"""));
        }
    }

    private JsonObject OfVolume(JsonObject made)
    {
        made["metadata"]!["labels"]![VolumeLabel] = cluster.Volume;
        return made;
    }

    private JsonObject New(string version, string kind, string name, string? spec)
    {
        JsonObject made = new()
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
        if (spec is not null)
        {
            made["spec"] = JsonNode.Parse(spec);
        }

        return made;
    }
}
