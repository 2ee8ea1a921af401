using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Core.Tokens;
using Kapell.Hosting;
using Kapell.Machinery;

namespace Kapell.Cli.Hosted;

/// <summary>The verbs of <c>kapell cluster</c>, in one namespace of the managing cluster.</summary>
internal sealed class ClusterActions(KubeClient client, string space, TimeProvider time, TextWriter output)
{
    private static readonly CancellationToken Never = CancellationToken.None;
    private readonly Polling _polling = new(time, TimeSpan.FromMinutes(2)) { Interval = TimeSpan.FromMilliseconds(50) };

    private string InSpace => space == client.Config.Namespace ? "" : " -n " + space;

    public async Task CreateAsync(string name, JsonObject spec)
    {
        long began = time.GetTimestamp();
        await client.CreateAsync(HostedCluster.Resource, space, new JsonObject
        {
            ["apiVersion"] = HostedCluster.Resource.ApiVersion,
            ["kind"] = "Cluster",
            ["metadata"] = new JsonObject { ["name"] = name },
            ["spec"] = spec,
        }, Never);
        string next = $"the manager keeps trying; see kubectl describe cluster {name}{InSpace}, or kapell cluster delete {name}{InSpace}";
        await _polling.UntilAsync($"cluster {name} is not ready", next,
            async () => await GetAsync(name) is var cluster && cluster.Status.Text("phase") is var phase
            && phase == Tenant.Failed ? throw new UpException($"cluster {name} has failed: {MessageOf(cluster)}", next)
            : cluster.Status.Has("version") ? null : phase.Length == 0 ? "no manager has seen it" : MessageOf(cluster), Never);
        output.WriteLine($"cluster {name} is ready after {time.GetElapsedTime(began).TotalSeconds:0.0} s\n"
            + $"  next: kapell cluster kubeconfig {name}{InSpace} >{name}.yaml; kubectl --kubeconfig {name}.yaml get nodes");
        string fault = MessageOf(await GetAsync(name), "Degraded");
        output.Write(fault.Length > 0 ? $"warning: {VisibleText.Line(fault)}\n" : "");
    }

    public async Task ListAsync(ReportFormat format)
    {
        IReadOnlyList<KubeObject> clusters = (await client.ListAsync(HostedCluster.Resource, space, Never)).Items;
        static (string, string, string, string, string) Of(KubeObject c) =>
            (c.Name, c.Status.Text("phase") is { Length: > 0 } phase ? phase : "New",
            c.Status.Text("version"), new HostedCluster(c).Volume, c.Status.Text("phase") switch
            {
                Tenant.Ready => MessageOf(c, "Degraded"),
                Tenant.Sleeping => "",
                _ => MessageOf(c),
            });
        (string Name, string Phase, string Version, string Volume, string Note)[] rows =
        [
            .. clusters.Select(Of),
            .. (await VolumesAsync(HostedCluster.Label)).Where(v => clusters.All(c => new HostedCluster(c).Volume != VolumeOf(v)))
                .Select(static v => (v.Labels[HostedCluster.Label], "Deleted", "", VolumeOf(v), "")).Distinct(),
        ];
        int width = rows.Select(static r => r.Name.Length).Append(4).Max();
        output.Write(format.IsJson ? "" : rows.Length == 0 ? $"no clusters in the namespace {space}\n"
            : $"{"NAME".PadRight(width)}  {"PHASE",-8}  {"VERSION",-8}  VOLUME\n");
        format.Print(output, rows,
            r => VisibleText.Line($"{r.Name.PadRight(width)}  {r.Phase,-8}  {r.Version,-8}  {r.Volume}  {r.Note}".TrimEnd()),
            static r => new JsonObject
            {
                ["name"] = r.Name,
                ["phase"] = r.Phase,
                ["version"] = r.Version,
                ["volume"] = r.Volume,
                ["message"] = r.Note
            });
    }

    public async Task PrintKubeconfigAsync(string name) => output.Write(await KubeconfigAsync(await GetAsync(name)));

    public async Task InviteAsync(string name, TimeSpan life)
    {
        // Only the certificates are taken from the Secret: whoever may edit it must not make this machine run a command or read a file.
        KubeObject cluster = await GetAsync(name);
        JsonElement file = KubeObject.From(
            Machinery.Yaml.YamlToJson.Convert(System.Text.Encoding.UTF8.GetBytes(await KubeconfigAsync(cluster)), out _)!).Root;
        string Pem(string list, string field) => System.Text.Encoding.ASCII.GetString(
            Convert.FromBase64String(file.Items(list + "s").FirstOrDefault().Get(list).Text(field)));
        RestConfig config = new()
        {
            Server = new Uri(cluster.Status.Text("endpoint")),
            TlsServerName = new HostedCluster(cluster).ServerName,
            Authorities = JoinedFile.Authorities(Pem("cluster", "certificate-authority-data")),
            ClientCertificate = TlsCertificate.FromPem(Pem("user", "client-certificate-data"), Pem("user", "client-key-data")),
        };
        using KubeClient hosted = new(config, time);
        BootstrapToken token = Invitation.NewToken();
        (string secret, string hash) = ($"{token.Id}.{token.Secret}", AuthorityHash.Of(config.Authorities[0]));
        await hosted.CreateAsync(Resources.Secrets, BootstrapToken.Namespace, Invitation.SecretOf(token, time.GetUtcNow() + life, false),
            Never);
        await _polling.UntilAsync($"cluster {name} does not accept the new token", $"see kubectl describe cluster {name}{InSpace}",
            async () =>
            ClusterInfo.IsSigned(await hosted.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, Never), token) == true ? null : "", Never);
        output.WriteLine($"kapell join https://{config.Server.Host}:{config.Server.Port} --server-name {config.TlsServerName} --token "
            + $"{secret} --ca-hash {hash}");
    }

    public async Task SleepAsync(string name)
    {
        string request = KubeTime.FormatMicro(time.GetUtcNow());
        await client.AnnotateAsync(HostedCluster.Resource, new ObjectKey(space, name), HostedCluster.SleepAnnotation, request, Never);
        await _polling.UntilAsync($"cluster {name} does not sleep", $"see kubectl describe cluster {name}{InSpace}", async () =>
        {
            KubeObject cluster = await GetAsync(name);
            return cluster.Status.Text("sleepRequest") != request ? "the manager has not obeyed: " + MessageOf(cluster)
                : cluster.Status.Text("phase") != Tenant.Sleeping
                    ? throw new UpException($"cluster {name} was woken again at once",
                        "stop its clients and nodes, and suspend CronJobs that are due")
                : (await client.ListAsync(Resources.Pods, space, OfVolume(new HostedCluster(cluster).Volume), Never)).Items is [] ? null
                : "its pods stop";
        }, Never);
        output.WriteLine($"cluster {name} sleeps; the next connection wakes it");
    }

    public async Task ForkAsync(string source, string name, JsonObject spec, DateTimeOffset? at)
    {
        KubeObject? original = await client.FindAsync(HostedCluster.Resource, new ObjectKey(space, source), Never);
        foreach (string field in ((string[])["version", "cpu", "memory"]).Where(f => original?.Spec.Has(f) == true))
        {
            spec[field] = JsonNode.Parse(original!.Spec.Get(field).GetRawText());
        }

        if (original is not null && !spec.Has("nodeGroups") && new HostedCluster(original).NodeGroups is [{ IsSimulated: true }])
        {
            spec["nodeGroups"] = JsonNode.Parse(original.Spec.Get("nodeGroups").GetRawText());
        }

        string volume = original is null ? await NewestVolumeAsync(source) : new HostedCluster(original).Volume;
        (spec["from"], spec["storage"]) = (From(volume, at), await SizeOfAsync(volume));
        await CreateAsync(name, spec);
    }

    public async Task RestoreAsync(string name, string volume, JsonObject spec, DateTimeOffset? at)
    {
        if (await client.FindAsync(HostedCluster.Resource, new ObjectKey(space, name), Never) is not null)
        {
            throw new UpException($"cluster {name} exists",
                $"kapell cluster delete {name}{InSpace}, which keeps its volume; or look at the past in a fork");
        }

        volume = volume.Length > 0 ? volume : await NewestVolumeAsync(name);
        spec["storage"] = await SizeOfAsync(volume);
        spec["replicas"] ??= TenantKeys.Read(await client.GetAsync(Resources.Secrets, new ObjectKey(space, volume), Never)).Replicas;
        if (at is null)
        {
            spec["volume"] = volume;
        }
        else
        {
            spec["from"] = From(volume, at);
            spec["from"]!["keepKeys"] = true;
        }

        await CreateAsync(name, spec);
    }

    public async Task DeleteAsync(string name, bool purges)
    {
        KubeObject? cluster = purges ? await client.FindAsync(HostedCluster.Resource, new ObjectKey(space, name), Never)
            : await GetAsync(name);

        // The original of a copy that has never served may have the same name, and must survive the clean-up. The volume of such a restore
        // always goes, because it would hide the original from the next attempt.
        bool isUnusedCopy = cluster is not null && cluster.Spec.Has("from") && !cluster.Status.Has("version");
        if (cluster is not null)
        {
            bool hides = !purges && isUnusedCopy && (await VolumesAsync($"{HostedCluster.Label}={name}"))
                .Any(v => v.Name == new HostedCluster(cluster).Source);
            DeleteOptions same = new() { PreconditionUid = cluster.Uid };
            try
            {
                await client.DeleteAsync(HostedCluster.Resource, cluster.Key,
                    hides ? same with { PreconditionResourceVersion = cluster.ResourceVersion } : same, Never);
            }
            catch (StatusException e) when (e.IsConflict)
            {
                throw new UpException($"cluster {name} has just changed, and is not deleted", $"kapell cluster list{InSpace}, then again");
            }

            purges |= hides;
            output.WriteLine($"cluster {name} is deleted" + (purges ? "" : $"; its volume {new HostedCluster(cluster).Volume} stays\n"
                + $"  next: kapell cluster restore {name}{InSpace} brings it back, and kapell cluster delete {name}{InSpace} --purge frees "
                + $"the disk"));
        }

        if (!purges)
        {
            return;
        }

        // Another Cluster may have taken a volume of this name over, or may not have copied it yet.
        HostedCluster[] others = [.. (await client.ListAsync(HostedCluster.Resource, space, Never)).Items.Where(c => c.Uid != cluster?.Uid)
            .Select(static c => new HostedCluster(c))];
        string[] used = [.. others.SelectMany(static c => c.Object.Status.Has("version") ? [c.Volume] : (string[])[c.Volume, c.Source])];
        KubeObject[] volumes = [.. (await VolumesAsync(HostedCluster.Label))
            .Where(v => (!isUnusedCopy && v.Labels[HostedCluster.Label] == name)
                || (cluster is not null && VolumeOf(v) == new HostedCluster(cluster).Volume))];
        foreach (KubeObject claim in volumes)
        {
            if (used.Contains(VolumeOf(claim)))
            {
                output.WriteLine($"the volume {claim.Name} stays, because another cluster needs it");
                continue;
            }

            if (await client.FindAsync(Resources.Secrets, new ObjectKey(space, VolumeOf(claim)), Never) is { } keys
                && keys.Labels.ContainsKey(HostedCluster.Label))
            {
                await client.DeleteAsync(Resources.Secrets, keys.Key, new DeleteOptions { PreconditionUid = keys.Uid }, Never);
            }

            await client.DeleteAsync(Resources.PersistentVolumeClaims, claim.Key, new DeleteOptions { PreconditionUid = claim.Uid }, Never);
            output.WriteLine($"the volume {claim.Name} is deleted, with its backups and keys"
                + (Array.Find(others, c => c.Source == claim.Name && c.Object.Status.Text("phase") != Tenant.Sleeping) is { } fork
                    ? $"; its disk is freed once the fork {fork.Name} has slept or restarted" : ""));
        }

        if (cluster is null && volumes.Length == 0)
        {
            throw NoSuch(name);
        }
    }

    private static string MessageOf(KubeObject cluster, string condition = "Ready") =>
        cluster.Status.Items("conditions").FirstOrDefault(c => c.Text("type") == condition).Text("message");

    private static string VolumeOf(KubeObject claim) => claim.Labels.GetValueOrDefault(TenantObjects.VolumeLabel, claim.Name);

    private static ListOptions OfVolume(string volume) => new() { LabelSelector = $"{TenantObjects.VolumeLabel}={volume}" };

    private static JsonObject From(string volume, DateTimeOffset? at) =>
        at is { } past ? new() { ["volume"] = volume, ["at"] = KubeTime.Format(past) } : new() { ["volume"] = volume };

    private UpException NoSuch(string name) =>
        new($"the namespace {space} has no cluster and no volume named {name}", $"kapell cluster list{InSpace}");

    private Task<KubeObject> GetAsync(string name) => client.GetAsync(HostedCluster.Resource, new ObjectKey(space, name), Never);

    private async Task<string> KubeconfigAsync(KubeObject cluster) =>
        await client.FindAsync(Resources.Secrets, new ObjectKey(space, HostedCluster.KubeconfigOf(cluster.Name)), Never) is { } secret
            && new HostedCluster(cluster).Owns(secret) ? TenantKeys.EntryOf(secret, HostedCluster.KubeconfigKey)
            : throw new UpException($"cluster {cluster.Name} has no kubeconfig yet: {MessageOf(cluster)}", $"kapell cluster list{InSpace}");

    /// <summary>The claims of hosted clusters, the oldest first.</summary>
    private async Task<IEnumerable<KubeObject>> VolumesAsync(string selector) =>
        (await client.ListAsync(Resources.PersistentVolumeClaims, space, new ListOptions { LabelSelector = selector }, Never)).Items
            .Where(static claim => !claim.IsDeleting).OrderBy(static claim => claim.Metadata.Text("creationTimestamp"),
                StringComparer.Ordinal);

    /// <summary>A volume's size as <c>spec.storage</c>, which is immutable and limits the store.</summary>
    private async Task<string> SizeOfAsync(string volume)
    {
        KubeObject claim = (await VolumesAsync(HostedCluster.Label)).FirstOrDefault(v => VolumeOf(v) == volume) ?? throw NoSuch(volume);
        return $"{Math.Max(1, Quantity.Parse(claim.Spec.Get("resources", "requests").Text("storage")).Value >> 30)}Gi";
    }

    private async Task<string> NewestVolumeAsync(string name) =>
        (await VolumesAsync($"{HostedCluster.Label}={name}")).Select(VolumeOf).LastOrDefault() ?? throw NoSuch(name);
}
