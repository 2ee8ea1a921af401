using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using static Kapell.Hosting.Decisions.TenantObjects;

namespace Kapell.Hosting.Decisions;

/// <summary>Builds a replica's pod, which meets the Pod Security Standard restricted.</summary>
/// <param name="limits">The spec's limits, or others if the namespace refuses those.</param>
internal sealed class ControlPlanePod(Situation now, Replica replica, PodSize limits)
{
    public const string ContainerName = "run";

    /// <summary>Marks a pod that was created with more than the least requests. Its requests cannot tell: webhooks change them.</summary>
    public const string GrownAnnotation = "kapell.io/grown";

    /// <summary>The fields of the spec that a pod of the former release ignores.</summary>
    public static readonly string[] LaterFields = ["storageMax", "oidc", "apiServer", "history", "expose"];

    // The order is part of the hash: another one would restart every cluster.
    private static readonly string[] Fields =
        ["replicas", "cpu", "memory", "storage", "backup", "nodeGroups", "nodeProvider", "from", .. LaterFields];

    /// <summary>Changes whenever the pod must be replaced for another reason than its version.</summary>
    public string SettingsHash
    {
        get
        {
            bool rotatesInPlace = replica.Pod is not null && !now.LacksRevocation(replica);
            long generation = rotatesInPlace ? Math.Min(replica.FirstGeneration, now.Keys.Generation) : now.Keys.Generation;
            JsonObject settings = Settings(limits, generation);
            if (Cluster.Placement is { Count: > 0 } placement)
            {
                settings["placement"] = placement;
            }

            return Digest(settings.ToJsonString());
        }
    }

    private HostedCluster Cluster => now.Cluster;

    /// <summary>True if an init container fills the claim from <c>spec.from</c>.</summary>
    private bool IsSeeded => replica.Number == 0 && !now.HasData && Cluster.Object.Spec.Has("from");

    public static JsonElement ContainerOf(KubeObject pod) =>
        pod.Spec.Items("containers").FirstOrDefault(static c => c.Text("name") == ContainerName);

    /// <summary>Reads a pod's <see cref="SettingsVariable"/>; undefined if it has none.</summary>
    public static JsonElement SettingsOf(KubeObject pod)
    {
        string text = ContainerOf(pod).Items("env").FirstOrDefault(static e => e.Text("name") == SettingsVariable).Text("value");
        return text.Length == 0 ? default : JsonElement.Parse(text);
    }

    /// <summary>A pod's security context.</summary>
    public static JsonObject AsUser(long user) => new()
    {
        ["runAsNonRoot"] = true,
        ["runAsUser"] = user,
        ["runAsGroup"] = user,
        ["fsGroup"] = user,
        ["fsGroupChangePolicy"] = "OnRootMismatch",
        ["seccompProfile"] = new JsonObject { ["type"] = "RuntimeDefault" },
    };

    /// <summary>A container's security context.</summary>
    public static JsonObject Restrictions() => new()
    {
        ["allowPrivilegeEscalation"] = false,
        ["readOnlyRootFilesystem"] = true,
        ["capabilities"] = new JsonObject { ["drop"] = Texts("ALL") },
    };

    public JsonObject Build() => Build(Sizing.Least);

    public JsonObject Build(PodSize requests)
    {
        List<JsonObject> volumes =
            [Volume("data", "persistentVolumeClaim", new() { ["claimName"] = replica.Name }), Volume("tmp", "emptyDir", [])];
        JsonObject main = NewContainer(ContainerName, requests, [], MountSecrets(volumes, "backup", "nodeProvider"));
        JsonObject? seed = IsSeeded ? SeedContainer(requests, volumes) : null;

        TenantObjects objects = new(Cluster);
        JsonObject pod = objects.OfVolume(objects.Pod(replica.Name, main, volumes));
        pod.ObjectOrNew("metadata")["annotations"] = new JsonObject
        {
            [VersionAnnotation] = now.Version,
            [SettingsAnnotation] = SettingsHash,
        };
        if (requests != Sizing.Least)
        {
            pod.ObjectOrNew("metadata").ObjectOrNew("annotations")[GrownAnnotation] = "true";
        }

        JsonObject spec = pod.ObjectOrNew("spec");
        spec["securityContext"] = AsUser(now.Keys.User);
        if (seed is not null)
        {
            spec["initContainers"] = new JsonArray(seed);
        }

        if (IsSeeded && Cluster.Source.Length > 0)
        {
            spec.ObjectOrNew("affinity")["podAffinity"] = Preference(Cluster.Source);
        }

        if (Cluster.Replicas > 1)
        {
            spec.ObjectOrNew("affinity")["podAntiAffinity"] = Preference(Cluster.Volume);
        }

        return pod;
    }

    private static JsonObject Variable(string name, string value) => new() { ["name"] = name, ["value"] = value };

    private static JsonObject Variable(string name, string type, JsonObject source) =>
        new() { ["name"] = name, ["valueFrom"] = new JsonObject { [type] = source } };

    public static JsonObject Preference(string volume)
    {
        JsonObject term = new() { ["labelSelector"] = Selector(VolumeLabel, volume), ["topologyKey"] = "kubernetes.io/hostname" };
        JsonObject weighted = new() { ["weight"] = 100, ["podAffinityTerm"] = term };
        return new JsonObject { ["preferredDuringSchedulingIgnoredDuringExecution"] = new JsonArray(weighted) };
    }

    private JsonObject Settings(PodSize size, long generation)
    {
        JsonObject settings = Cluster.SpecFields(Fields);
        settings["replicas"] = replica.Number == 0 ? now.Members.Length : 3;
        settings["serverName"] = Cluster.ServerName;
        settings["volume"] = Cluster.Volume;
        if (size != Cluster.Limits)
        {
            settings.TakeFrom("cpu", size.ToJson());
            settings.TakeFrom("memory", size.ToJson());
        }

        if (now.Facts.Settings.DnsNameOf(Cluster) is { Length: > 0 } name)
        {
            settings["dnsName"] = name;
        }

        if (now.FormerDnsNames is [_, ..] former)
        {
            settings["formerDnsNames"] = Texts(former);
        }

        if (Cluster.Object.Spec.Bool("holdPods"))
        {
            settings["holdPods"] = true;
        }

        if (generation > 0)
        {
            settings["credentialsGeneration"] = generation;
        }

        return settings;
    }

    private JsonObject SeedContainer(PodSize requests, List<JsonObject> volumes)
    {
        if (Cluster.Source.Length == 0)
        {
            return NewContainer("seed", requests, [], MountSecrets(volumes, "from"));
        }

        // The source's Secret is optional: the init container runs again after a reboot, when the source may have been purged.
        JsonObject phrase = Variable(TenantKeys.SourcePhraseName, "secretKeyRef",
            new() { ["name"] = Cluster.Source, ["key"] = TenantKeys.PhraseName, ["optional"] = true });
        volumes.Add(Volume("source", "persistentVolumeClaim", new() { ["claimName"] = Cluster.SourceClaim, ["readOnly"] = true }));
        return NewContainer("seed", requests, [phrase], [Mount("source", SourceFolder, isReadOnly: true)]);
    }

    private JsonObject NewContainer(string verb, PodSize requests, List<JsonObject> variables, List<JsonObject> mounts)
    {
        NamespaceLimits bounds = new(now.Facts.LimitRanges);
        JsonObject container = Container(verb, $"{now.Facts.Settings.Repository}:{now.Version}", Cluster.Volume);
        string[] tls = PodTls.IsKnownTo(Cluster, now.Version) ? [PodTls.Flag] : [];
        container["command"] = Texts(["kapell", "cluster", verb, .. tls, now.HasData || IsSeeded ? "--has-data=true" : "--has-data=false"]);
        container["env"] = new JsonArray(
        [
            Variable(SettingsVariable, Settings(bounds.Limits(limits), now.Keys.Generation).ToJsonString()),
            Variable(ReplicaVariable, $"{replica.Number}"),
            Variable(AddressVariable, "fieldRef", new() { ["fieldPath"] = "status.podIP" }),

            // Hundreds of these pods share a machine, so their GC has no background thread, and a gen 0 budget of 0x800000 bytes.
            Variable("DOTNET_gcConcurrent", "0"),
            Variable("DOTNET_GCgen0MaxBudget", "800000"),

            // The components send no pings, because the API server is in the same process.
            Variable("HTTP2_READ_IDLE_TIMEOUT_SECONDS", "0"),
            Variable("HOME", "/tmp"),
            .. variables,
        ]);
        container["resources"] = bounds.Resources(requests, limits);
        container["volumeMounts"] = new JsonArray([Mount("data", DataFolder), Mount("tmp", "/tmp"), .. mounts]);
        container["securityContext"] = Restrictions();
        return container;
    }

    /// <summary>Adds the Secrets that fields of the spec name. A missing one is reported, and does not stop the cluster.</summary>
    /// <returns>The mounts of those Secrets.</returns>
    private List<JsonObject> MountSecrets(List<JsonObject> volumes, params string[] fields)
    {
        List<JsonObject> mounts = [];
        foreach (string field in fields)
        {
            if (Cluster.Object.Spec.Get(field).Text("secret") is { Length: > 0 } secret)
            {
                string name = field.ToLowerInvariant();
                volumes.Add(Volume(name, "secret", new() { ["secretName"] = secret, ["optional"] = true }));
                mounts.Add(Mount(name, $"{SecretsFolder}/{field}"));
            }
        }

        return mounts;
    }
}
