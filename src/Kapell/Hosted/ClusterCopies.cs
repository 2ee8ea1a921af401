using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using static Kapell.Cli.Hosted.ClusterNamespace;

namespace Kapell.Cli.Hosted;

/// <summary><c>kapell cluster fork</c> and <c>restore</c>. The spec from the flags wins over that of the source.</summary>
internal sealed class ClusterCopies(ClusterNamespace space, ClusterActions actions)
{
    private const long UsualStorageGibibytes = 2;

    /// <summary>The fields that a fork needs to hold the original's objects, and to run beside its volume.</summary>
    private static readonly string[] OfFork =
        ["version", "cpu", "memory", "storageMax", "apiServer", "nodeSelector", "tolerations", "priorityClassName"];

    public async Task ForkAsync(string source, string name, JsonObject spec, DateTimeOffset? at, bool withVolumes)
    {
        HostedCluster? original = await space.FindAsync(source);
        if (withVolumes && original is not null
            && await new ClusterDeletion(space, TextWriter.Null).NodesWithoutClaimsAsync(original) is [_, ..] nodes)
        {
            throw new UpException($"the volumes of {string.Join(", ", nodes)} are in no claim that you can see", space.Describe(source));
        }

        string volume = original?.Volume ?? await actions.ChooseVolumeAsync(source);
        JsonObject saved = await SpecOfAsync(volume, original);
        bool takesGroups = withVolumes || saved.Items("nodeGroups").Any(static group => group.Text("kind") == "Simulated");
        Inherit(spec, saved.Where(f => OfFork.Contains(f.Key) || f.Key == "storage" || (f.Key == "nodeGroups" && takesGroups)));
        spec["from"] = await FromVolumeAsync(volume, at);
        if (withVolumes)
        {
            spec.ObjectOrNew("from")["withVolumes"] = true;
            actions.Warn($"the volumes are copied as they are now; a database that runs in {source} meanwhile may not open in the fork");
        }

        if (!spec.Bool("holdPods") && HasNodePods(spec))
        {
            actions.Warn($"the applications of {name} run with the Secrets of {source}, and reach the same outside databases; "
                + "a fork with --hold-pods lets you change that first");
        }

        await actions.CreateAsync(name, spec);
    }

    /// <param name="volume">Empty takes the newest of that name.</param>
    public async Task RestoreAsync(string name, string volume, JsonObject spec, DateTimeOffset? at)
    {
        await DemandDeletedAsync(name);
        if (volume.Length == 0)
        {
            volume = await actions.ChooseVolumeAsync(name);
        }

        Inherit(spec, await SpecOfAsync(volume, null));
        if (at is null)
        {
            spec["volume"] = volume;
        }
        else
        {
            spec["from"] = await FromVolumeAsync(volume, at);
            spec.ObjectOrNew("from")["keepKeys"] = true;
            if (HasNodePods(spec))
            {
                actions.Warn("only the objects go back to that moment; the applications' volumes return with their latest files");
            }
        }

        await actions.CreateAsync(name, spec);
    }

    public async Task RestoreAsync(string name, BucketBackup backup, JsonObject spec, DateTimeOffset? at)
    {
        await DemandDeletedAsync(name);
        actions.Warn($"a rotation that has not reached the bucket is undone; kapell cluster rotate {name}{space.Flag} repeats it");
        Inherit(spec, backup.Spec);
        if (spec["backup"].Text("secret") is { Length: > 0 } credentials && await space.FindSecretAsync(credentials) is null)
        {
            await CreateSecretAsync(credentials, backup.Credentials);
        }

        string suffix = RandomNumberGenerator.GetHexString(6, lowercase: true);
        KubeObject keys = await CreateSecretAsync($"{name}-restore-{suffix}", [.. backup.Credentials, .. backup.Keys]);
        spec["from"] = From(new() { ["backup"] = backup.Url, ["secret"] = keys.Name, ["keepKeys"] = true }, at);

        // That Secret has the CA's key, so it must end with the Cluster, or at once if there is none.
        bool isOwned = false;
        try
        {
            await actions.CreateAsync(name, spec, async cluster =>
            {
                await space.Client.MergeAsync(Resources.Secrets, keys.Key, new TenantObjects(cluster).Own([]), default);
                isOwned = true;
            });
        }
        catch when (!isOwned)
        {
            await space.Client.DeleteAsync(Resources.Secrets, keys.Key, new DeleteOptions { PreconditionUid = keys.Uid }, default);
            throw;
        }
    }

    private static bool HasNodePods(JsonObject spec) => spec.Items("nodeGroups").Any(static group => group.Text("kind") == "Pods");

    private static void Inherit(JsonObject spec, IEnumerable<KeyValuePair<string, JsonNode?>> saved)
    {
        bool hasOwnNodes = spec.Has("nodeGroups");
        foreach ((string field, JsonNode? value) in saved.Where(f => !(f.Key == "nodeProvider" && hasOwnNodes)))
        {
            spec[field] ??= value?.DeepClone();
        }
    }

    private static JsonObject From(JsonObject source, DateTimeOffset? at)
    {
        if (at is { } past)
        {
            source["at"] = KubeTime.Format(past);
        }

        return source;
    }

    /// <summary>A past moment is read from the oldest claim: one that has replaced another has no earlier backups.</summary>
    private async Task<JsonObject> FromVolumeAsync(string volume, DateTimeOffset? at)
    {
        JsonObject from = From(new() { ["volume"] = volume }, at);
        KubeObject? oldest = (await space.ClaimsAsync()).FirstOrDefault(claim => VolumeOf(claim) == volume);
        int replica = Array.IndexOf(HostedCluster.ReplicasOf(volume), oldest?.Name);
        if (at is not null && replica > 0)
        {
            from["replica"] = replica;
        }

        return from;
    }

    private Task<KubeObject> CreateSecretAsync(string name, IEnumerable<(string, string)> entries)
    {
        JsonObject secret = new() { ["metadata"] = new JsonObject { ["name"] = name }, ["data"] = TenantObjects.SecretData(entries) };
        return space.Client.CreateAsync(Resources.Secrets, space.Name, secret, default);
    }

    private async Task DemandDeletedAsync(string name)
    {
        if (await space.FindAsync(name) is not null)
        {
            throw new UpException($"cluster {name} exists",
                $"kapell cluster delete {name}{space.Flag}, which keeps its volume, then restore with a --volume of kapell cluster list; "
                    + "or look at the past in a fork");
        }
    }

    /// <summary>The last spec of a volume's Cluster, with the size to which its claim has grown.</summary>
    private async Task<JsonObject> SpecOfAsync(string volume, HostedCluster? living)
    {
        KubeObject claim = (await space.ClaimsAsync()).FirstOrDefault(c => VolumeOf(c) == volume) ?? throw space.NoSuch(volume);
        long gibibytes = Math.Max(1, Quantity.Parse(claim.Spec.Get("resources", "requests").Text("storage")).Value >> 30);
        TenantKeys keys = await space.KeysOfAsync(volume);
        JsonObject spec = BucketBackup.ParseSpec(living?.Object.Spec.GetRawText() ?? keys.Spec);
        spec["storage"] = $"{gibibytes}Gi";
        if (living is { Version.Length: > 0 } && spec.Has("version"))
        {
            spec["version"] = living.Version; // the wanted version may have failed its trial
        }

        if (Quantity.TryParse(spec.Text("storageMax"), out Quantity max) && max.Value < gibibytes << 30)
        {
            spec.Remove("storageMax");
        }

        // The former release saved no spec. A memory ceiling of the claim's size holds any store that fits the claim.
        spec["replicas"] ??= keys.Replicas;
        if (gibibytes > UsualStorageGibibytes)
        {
            spec["memory"] ??= $"{gibibytes}Gi";
        }

        return spec;
    }
}
