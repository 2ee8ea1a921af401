using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Settings;
using Kapell.Core.Tokens;
using Kapell.Etcd.Client;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Tenants;

/// <summary>
/// Fills a hosted cluster's volume from the backups of another, before its first start. The data folder appears whole or not at all.
/// </summary>
internal sealed class TenantSeed(TenantSettings settings, TimeProvider time, TextWriter output)
{
    public const string CopyLabel = "kapell.io/copy";

    /// <summary>The objects that make an API server call other servers, which a fork cannot reach.</summary>
    private static readonly string[] Webhooks = ["/registry/validatingwebhookconfigurations/", "/registry/mutatingwebhookconfigurations/"];
    private static readonly GroupVersionResource ApiServices = new("apiregistration.k8s.io", "v1", "apiservices");

    /// <summary>The original's policies must not prevent the deletion of its tokens. They apply again once the fork serves.</summary>
    private static readonly ComponentFlag WithoutPolicies =
        new("apiserver", "disable-admission-plugins", "ValidatingAdmissionPolicy,MutatingAdmissionPolicy");

    private JsonElement From => settings.Spec.Get("from");

    /// <param name="source">The folder at which the other cluster's claim is mounted.</param>
    public async Task RunAsync(string source, string sourcePhrase, CancellationToken stopping)
    {
        // A cluster that has served and lost its files must not fall back to its source's objects.
        if (settings.Keys.HasData || Directory.Exists(settings.Layout.DataDir))
        {
            return;
        }

        ClusterLayout draft = new(Path.Combine(settings.Volume, "draft"));
        FolderTree.Delete(draft.DataDir); // left by an interrupted start
        MachineCheck.Prepare(draft);
        ClusterOptions options = settings.Closed with
        {
            ApiServerOnly = true,
            HasNoNode = false,
            KubeletPort = 0,
            ComponentFlags = [.. settings.Closed.ComponentFlags, WithoutPolicies],
        };
        string phrase = RecoveryPhrase.Parse(settings.SecretOf("from", TenantKeys.BackupPhraseName) ?? sourcePhrase)
            ?? throw new UpException("the source's Secret has no recovery phrase", "see kubectl explain cluster.spec.from");
        bool isFork = !From.Bool("keepKeys");
        DateTimeOffset? at = isFork && From.Has("backup") ? null : Timeline.End;
        if (KubeTime.TryParse(From.Text("at"), out DateTimeOffset past))
        {
            at = past;
        }

        // One listener serves both downloads: the manager's next offer may already be on its way.
        using TenantEgress? egress = From.Has("backup") ? new(settings, time) : null;
        using IBucket? bucket = egress?.OpenBucket(new Uri(new Uri(From.Text("backup")), "."), "from");
        string download = Path.Combine(draft.Backups, "download");
        try
        {
            string backup = bucket is not null ? await DownloadAsync(bucket, download, stopping)
                : ClusterBackup.Choose(TenantSettings.LayoutIn(source).Backups, phrase, at!.Value);
            ClusterBackup reader = new(draft, time);
            BackupFacts facts = await reader.RestoreAsync(backup, phrase, at, new Dictionary<string, string>(),
                async (snapshot, changes) =>
                {
                    BackupReplay.Run(snapshot, changes, dropped: isFork ? [Lifecycle.Notes.Prefix, .. Webhooks] : []);
                    if (!isFork && bucket is not null)
                    {
                        await DownloadVolumesAsync(bucket, new RestoredVolumes(draft, phrase, time), snapshot, at!.Value, stopping);
                    }

                    await StoreRestore.RunAsync(snapshot, draft.Etcd, options.NodeName, $"https://127.0.0.1:{options.EtcdPeerPort}");
                });
            output.WriteLine($"copied the objects as of {KubeTime.Format(facts.Time)}");
        }
        catch (InvalidDataException e)
        {
            throw new UpException($"the source's backups cannot be used: {e.Message}", "delete this Cluster, and choose another moment");
        }

        FolderTree.Delete(download);
        options = TenantSettings.In(draft, options);
        if (settings.IsReplicated && (options.ClusterCidr, options.ServiceCidr) != (TenantSettings.PodRange, TenantSettings.ServiceRange))
        {
            throw new UpException("a fork with an ordinary cluster's address ranges has one replica", "create it again without replicas");
        }

        if (isFork || From.Has("backup"))
        {
            // A tenant can write its own backup, and these files can name other files and servers.
            File.Delete(ClusterAdmission.SettingsFile(draft));
            File.Delete(ClusterAudit.PolicyFile(draft));
        }

        if (!isFork && (await File.ReadAllTextAsync(draft.PkiFile("ca.key"), stopping)).Trim() != settings.Keys.Key.Trim())
        {
            throw new UpException("the backup has another CA than the Secret", "delete this Cluster, and use kapell cluster restore");
        }

        File.Delete(draft.ConfFile(ClusterState.HostedSpecName));
        if (isFork)
        {
            // Only the key of the stored Secrets stays. It opens nothing but a disk.
            byte[] encryption = await File.ReadAllBytesAsync(draft.PkiFile(ClusterPki.EncryptionFile), stopping);
            FolderTree.Delete(draft.Pki);
            settings.WriteKeys(draft);
            PrivateFile.Write(draft.PkiFile(ClusterPki.EncryptionFile), encryption);
            await using ClusterHost host = new(options, new NoNodes(), time, TextWriter.Null);
            await host.StartAsync(stopping);
            await DetachAsync(draft, stopping);
        }

        if (isFork || File.Exists(TenantSettings.ForkFile(TenantSettings.LayoutIn(source))))
        {
            PrivateFile.Write(TenantSettings.ForkFile(draft), []);
        }

        if (settings.IsReplicated)
        {
            PrivateFile.Write(TenantSettings.FounderFile(draft), "unopened"u8.ToArray());
        }

        DurableFile.Rename(draft.DataDir, settings.Layout.DataDir);
    }

    /// <summary>Clears the status of Services and Ingresses, whose addresses lead to the original's applications.</summary>
    private static async Task ForgetAddressesAsync(KubeClient client, CancellationToken stopping)
    {
        foreach (GroupVersionResource resource in (GroupVersionResource[])[Resources.Services, new("networking.k8s.io", "v1", "ingresses")])
        {
            KubeList all = await client.ListAsync(resource, "", stopping);
            foreach (KubeObject exposed in all.Items.Where(static item => item.Status.Get("loadBalancer").Has("ingress")))
            {
                JsonObject cleared = exposed.ToNode();
                cleared["status"] = new JsonObject();
                await client.UpdateStatusAsync(resource, exposed.Key, cleared, stopping);
            }
        }
    }

    private bool StaysReal(KubeObject node) => From.Bool("withVolumes") && node.Labels.ContainsKey(TenantObjects.NodeLabel)
        && NodePods.Wanted(HostedCluster.GroupsOf(settings.Spec), [node.Name]).Any();

    /// <returns>The path of the backup, beside which is its log for a moment or a restore.</returns>
    private async Task<string> DownloadAsync(IBucket bucket, string folder, CancellationToken stopping)
    {
        Uri url = new(From.Text("backup"));
        string file = Path.Combine(Directory.CreateDirectory(folder).FullName, "copy" + ClusterBackup.Ending);
        string log = url.Segments[^1] + BackupLog.Ending;
        try
        {
            bool wantsLog = From.Bool("keepKeys") ? (await bucket.ListAsync(stopping)).Any(copy => copy.Name == log) : From.Has("at");
            foreach (string ending in wantsLog ? (string[])["", BackupLog.Ending] : [""])
            {
                await using FileStream target = UnsyncedFile.Create(file + ending, DurableFile.Private);
                await bucket.GetAsync(url.Segments[^1] + ending, target, stopping);
            }
        }
        catch (IOException e)
        {
            throw new UpException($"{url} cannot be read: {e.Message}", "check the name, its log, and that the Secret may read them");
        }

        return file;
    }

    private async Task DownloadVolumesAsync(
        IBucket bucket, RestoredVolumes volumes, string store, DateTimeOffset at, CancellationToken stopping)
    {
        try
        {
            string backup = new Uri(From.Text("backup")).Segments[^1];
            (await volumes.DownloadAsync(bucket, store, backup, at, stopping)).ForEach(output.WriteLine);
        }
        catch (IOException e)
        {
            throw new UpException($"the volumes cannot be downloaded: {e.Message}", "check the bucket, and the claim's room");
        }
    }

    /// <summary>Deletes the tokens that the original accepts and its aggregated APIs, and marks its nodes as copies.</summary>
    private async Task DetachAsync(ClusterLayout draft, CancellationToken stopping)
    {
        using KubeClient client = ClusterRequests.AsAdministrator(draft, settings.Ports.Api, time);
        async Task DeleteAsync(GroupVersionResource resource, ListOptions which, Func<KubeObject, bool> isWanted)
        {
            foreach (KubeObject item in (await client.ListAsync(resource, "", which, stopping)).Items.Where(isWanted))
            {
                if (item.Metadata.Has("finalizers"))
                {
                    JsonObject released = new() { ["metadata"] = new JsonObject { ["finalizers"] = null } };
                    await client.MergeAsync(resource, item.Key, released, stopping);
                }

                if (!item.IsDeleting)
                {
                    await client.DeleteAsync(resource, item.Key, DeleteOptions.None, stopping);
                }
            }
        }

        await DeleteAsync(ApiServices, ListOptions.None, static api => api.Spec.Has("service"));
        foreach (string type in (string[])[BootstrapToken.SecretType, "kubernetes.io/service-account-token"])
        {
            await DeleteAsync(Resources.Secrets, new ListOptions { FieldSelector = "type=" + type }, static _ => true);
        }

        await ForgetAddressesAsync(client, stopping);

        // A simulated group of the fork takes the original's simulated nodes over.
        ListOptions copied = new() { LabelSelector = settings.Simulated is null ? "" : "!kapell.io/simulated" };
        foreach (KubeObject node in (await client.ListAsync(Resources.Nodes, "", copied, stopping)).Items.Where(n => !StaysReal(n)))
        {
            JsonObject labels = new() { [CopyLabel] = "true", ["kapell.io/simulated"] = null };
            await client.MergeAsync(Resources.Nodes, node.Key, new JsonObject { ["metadata"] = new JsonObject { ["labels"] = labels } },
                stopping);
        }

        // A watch from an earlier revision would still show the deleted tokens.
        StoreMembers members = new(draft, settings.Ports.Store, time);
        await using EtcdClient store = new(members.Options([members.LocalUrl]), time);
        await store.CompactAsync(await store.PutAsync("/kapell/fork", KubeTime.Format(time.GetUtcNow()), stopping), stopping);
    }
}
