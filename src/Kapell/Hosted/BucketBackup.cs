using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Up;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Tenants;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.S3;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cli.Hosted;

/// <summary>The backup in a bucket from which <c>kapell cluster restore --from</c> brings a cluster back.</summary>
/// <param name="Spec">The newest spec in the bucket, so that an earlier moment brings no revoked kubeconfig back.</param>
/// <param name="Keys">The entries of <c>spec.from.secret</c> with the CA and the recovery phrase.</param>
internal sealed record BucketBackup(string Url, JsonObject Spec, IReadOnlyList<(string Name, string Text)> Keys)
{
    private static readonly string[] Variables = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_REGION"];

    public IReadOnlyList<(string Name, string Text)> Credentials { get; init; } = [];

    /// <summary>True if the bucket has copies of the cluster's volumes.</summary>
    public bool HasVolumes { get; init; }

    /// <summary>Searches with the credentials and the phrase of the environment.</summary>
    public static async Task<BucketBackup> FindAsync(string folder, DateTimeOffset? at)
    {
        Uri place = BackupSource.UrlOf(folder) ?? throw new FlagException($"--from={folder}: write https://HOST/BUCKET/FOLDER");
        string phrase = RecoveryPhrase.Parse(Environment.GetEnvironmentVariable(BackupSource.PhraseVariable) ?? "")
            ?? throw new UpException($"{BackupSource.PhraseVariable} is not set to a recovery phrase",
                $"set it to your copy of {TenantKeys.PhraseName}, from the Secret of the cluster's volume");
        using IBucket bucket = BackupSource.OpenBucket(BackupSource.SettingsOf(place));
        IEnumerable<(string Name, string Text)> set = Variables.Select(static v => (v, Environment.GetEnvironmentVariable(v) ?? ""));
        return await FindAsync(bucket, folder, phrase, at) with { Credentials = [.. set.Where(static v => v.Text.Length > 0)] };
    }

    /// <summary>Searches with the credentials of a tenant's Secret. Its other entries, such as a role, are ignored.</summary>
    public static async Task<BucketBackup> FindAsync(BucketOpener open, Uri place, KubeObject secret, TenantKeys keys)
    {
        (string Name, string Text)[] set = [.. Variables.Where(v => secret.Root.Get("data").Has(v))
            .Select(v => (v, TenantKeys.EntryOf(secret, v).Trim()))];
        using IBucket bucket = open(S3Settings.Collect(place, name => Array.Find(set, v => v.Name == name).Text));
        return await FindAsync(bucket, place.OriginalString, RecoveryPhrase.Show(keys.Phrase), at: null) with { Credentials = set };
    }

    public static async Task<BucketBackup> FindAsync(IBucket bucket, string folder, string phrase, DateTimeOffset? at)
    {
        string scratch = Directory.CreateTempSubdirectory("kapell-restore-").FullName;
        try
        {
            await DownloadCandidatesAsync(bucket, phrase, at, scratch);
            string chosen = ClusterBackup.Choose(scratch, phrase, at ?? Timeline.End);
            ClusterState state = ClusterBackup.ReadHead(chosen, phrase).State;
            FileInfo newest = ClusterBackup.List(scratch).MaxBy(static file => TimeOf(file.Name))!;
            JsonObject spec = ParseSpec(ClusterBackup.ReadHead(newest.FullName, phrase).State.HostedSpec ?? "");
            long rotation = await new RotationMarks(bucket, state.Files["pki/ca.key"]).ReadLastAsync(default);
            if (rotation > ((long?)spec["credentialsGeneration"] ?? 0))
            {
                spec["credentialsGeneration"] = rotation;
            }

            string repository = BackupCopies.PrefixOf("", VolumeRepository.NameOf(phrase));
            bool hasVolumes = (await bucket.ListAsync(default)).Any(copy => copy.Name.Contains(repository, StringComparison.Ordinal));
            if (spec.Text("storageMax") is { Length: > 0 } max
                && (hasVolumes || new FileInfo(chosen).Length > Quantity.Parse(spec.Text("storage")).Value / 64))
            {
                spec["storage"] = max; // The claim may have grown: the store is several times as large as its compressed backup.
            }

            return new BucketBackup($"{folder.TrimEnd('/')}/{Path.GetFileName(chosen)}", spec,
            [
                (TenantKeys.CertificateName, state.Files["pki/ca.crt"]),
                (TenantKeys.KeyName, state.Files["pki/ca.key"]),
                (TenantKeys.BackupPhraseName, phrase.Replace("-", "", StringComparison.Ordinal)),
            ])
            {
                HasVolumes = hasVolumes,
            };
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            throw new UpException($"{folder} cannot be restored with this phrase: {e.Message}",
                "check the URL, the credentials and the phrase");
        }
        finally
        {
            FolderTree.Delete(scratch);
        }
    }

    /// <param name="text">See <see cref="TenantKeys.Spec"/>.</param>
    public static JsonObject ParseSpec(string text)
    {
        try
        {
            return text.Length > 0 && JsonNode.Parse(text) is JsonObject spec ? spec : [];
        }
        catch (JsonException e)
        {
            throw new UpException($"the cluster's saved spec is damaged: {e.Message}", "create the Cluster in YAML, with spec.volume");
        }
    }

    private static DateTimeOffset? TimeOf(string copy) => ClusterBackup.TimeOf(copy.Split('-')[^1]);

    /// <summary>
    /// Downloads, with their logs, each replica's newest backup and its last one before the moment. Other clusters may share the folder:
    /// the phrase opens none of theirs.
    /// </summary>
    private static async Task DownloadCandidatesAsync(IBucket bucket, string phrase, DateTimeOffset? at, string scratch)
    {
        string[] names = [.. (await bucket.ListAsync(default)).Where(static c => c.Bytes > 0).Select(static c => c.Name)
            .Where(static name => name == Path.GetFileName(name))];
        IEnumerable<string> backups = names.Where(static name =>
            name.EndsWith(ClusterBackup.Ending, StringComparison.Ordinal) && name.Contains('-') && TimeOf(name) is not null);
        List<string> own = [];
        foreach (IGrouping<string, string> replica in backups.GroupBy(static name => name[..name.LastIndexOf('-')]))
        {
            if (SealedFile.Opens(await bucket.HeadAsync(replica.MaxBy(TimeOf)!, SealedFile.HeadBytes, default), phrase))
            {
                string?[] wanted = [replica.MaxBy(TimeOf), replica.Where(name => TimeOf(name) <= at).MaxBy(TimeOf)];
                own.AddRange(wanted.OfType<string>());
            }
        }

        foreach (string name in names.Intersect(own.SelectMany(static name => (string[])[name, name + BackupLog.Ending])))
        {
            await using FileStream target = UnsyncedFile.Create(Path.Combine(scratch, name), DurableFile.Private);
            await bucket.GetAsync(name, target, default);
        }
    }
}
