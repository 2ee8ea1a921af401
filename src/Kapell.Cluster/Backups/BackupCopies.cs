using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>Copies this server's backups to an S3 bucket, where they survive the loss of all machines.</summary>
internal sealed class BackupCopies(ClusterLayout layout, TimeProvider time, Func<HttpMessageHandler>? connect = null)
{
    private const string KeyIdVariable = "AWS_ACCESS_KEY_ID", SecretVariable = "AWS_SECRET_ACCESS_KEY", RegionVariable = "AWS_REGION";

    private string File => layout.ConfFile("backup-copies");

    /// <summary>The bucket that gets a copy of each backup. Null: backups are not copied.</summary>
    public Uri? Place => System.IO.File.Exists(File) ? Read().Place : null;

    /// <summary>Saves the bucket's URL and credentials, after a small probe file was written to it, read and deleted.</summary>
    /// <exception cref="UpException">The probe failed.</exception>
    public async Task SetAsync(Uri place, CancellationToken stopping)
    {
        S3Credentials credentials = FromEnvironment();
        using S3Bucket bucket = Open(place, credentials);
        string probe = $"kapell-probe-{Guid.NewGuid():n}";
        try
        {
            await bucket.PutAsync(probe, new MemoryStream("kapell"u8.ToArray()), stopping);
            using MemoryStream back = new();
            await bucket.GetAsync(probe, back, stopping);
            await bucket.DeleteAsync(probe, stopping);
        }
        catch (Exception e) when (e is IOException or HttpRequestException)
        {
            throw new UpException($"{place} cannot be used: {e.Message}",
                $"check that the bucket exists, and that the key in {KeyIdVariable} may write, read and delete in it");
        }

        PrivateFile.Write(File, Encoding.UTF8.GetBytes(new JsonObject
        {
            ["place"] = place.ToString(), ["keyId"] = credentials.KeyId, ["secret"] = credentials.Secret, ["region"] = credentials.Region,
        }.ToJsonString()));
    }

    public void End() => System.IO.File.Delete(File);

    /// <summary>
    /// Uploads the backups that the bucket lacks, and their logs if those have grown. After a new backup it deletes this server's expired
    /// copies (<see cref="BackupExpiry"/>), whatever the local folder holds.
    /// </summary>
    /// <exception cref="IOException">The S3 server returns an error, or another cluster's copy has the name of a backup.</exception>
    /// <exception cref="HttpRequestException">The S3 server is unreachable.</exception>
    public async Task CopyAsync(IReadOnlyList<FileInfo> backups, string server, CancellationToken stopping)
    {
        (Uri place, S3Credentials credentials) = Read();
        using S3Bucket bucket = Open(place, credentials);
        BackupExpiry expiry = new(layout, time);
        string prefix = server + "-";

        // Another server's name can begin with the same prefix. Its copies do not expire here, since no timestamp follows the prefix.
        Dictionary<string, long> there = (await bucket.ListAsync(stopping)).Where(c => c.Name.StartsWith(prefix, StringComparison.Ordinal))
            .ToDictionary(c => c.Name[prefix.Length..], static c => c.Bytes);
        async Task<byte[]> HeadAsync(string name, int bytes) =>
            there[name] == 0 ? [] : await bucket.HeadAsync(prefix + name, bytes, stopping);
        async Task PutAsync(FileInfo file)
        {
            await using FileStream source = new(file.FullName, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
            await using FixedLengthStream content = new(source.SafeFileHandle, source.Length); // a log can grow during the upload
            await bucket.PutAsync(prefix + file.Name, content, stopping);
            there[file.Name] = content.Length;
        }

        bool hasNew = false;
        foreach (FileInfo backup in backups)
        {
            bool isThere = there.TryGetValue(backup.Name, out long bytes) && bytes == backup.Length
                && SealedFile.IdOf(await HeadAsync(backup.Name, SealedFile.HeaderBytes))
                    == SealedFile.IdOf(SealedFile.HeadOf(backup.FullName));
            if (!isThere)
            {
                if (bytes > 0 && !expiry.IsOurs(await HeadAsync(backup.Name, SealedFile.HeadBytes)))
                {
                    throw new IOException($"{prefix}{backup.Name} in {place} is not of this cluster and is not overwritten; "
                        + "give each cluster a folder of its own with kapell backup copy-to");
                }

                await PutAsync(backup);
                hasNew = true;
            }

            // A log only grows. A longer copy has changes that this server has lost.
            if (new FileInfo(backup.FullName + BackupLog.Ending) is { Exists: true } log
                && (!isThere || log.Length > there.GetValueOrDefault(log.Name)))
            {
                await PutAsync(log);
            }
        }

        foreach (string old in hasNew ? await expiry.ExpiredAsync(there.Keys, name => HeadAsync(name, SealedFile.HeadBytes)) : [])
        {
            // The log goes first: without its backup it could never be proven ours.
            foreach (string name in ((string[])[old + BackupLog.Ending, old]).Where(there.ContainsKey))
            {
                await bucket.DeleteAsync(prefix + name, stopping);
            }
        }
    }

    /// <summary>Lists all copies in the bucket, including those of other servers.</summary>
    /// <inheritdoc cref="CopyAsync"/>
    public async Task<IReadOnlyList<(string Name, long Bytes)>> ListAsync(CancellationToken stopping)
    {
        (Uri place, S3Credentials credentials) = Read();
        using S3Bucket bucket = Open(place, credentials);
        return await bucket.ListAsync(stopping);
    }

    /// <summary>Downloads a backup with the credentials from the environment, so this machine needs no cluster state.</summary>
    /// <param name="copy">The bucket's address with the name of the backup.</param>
    /// <exception cref="UpException">The copy does not exist, or access is denied.</exception>
    public async Task FetchAsync(Uri copy, string file, CancellationToken stopping)
    {
        using S3Bucket bucket = Open(new Uri(copy, "."), FromEnvironment());
        try
        {
            await using FileStream target = UnsyncedFile.Create(file, DurableFile.Private);
            await bucket.GetAsync(copy.Segments[^1], target, stopping);
        }
        catch (Exception e) when (e is IOException or HttpRequestException)
        {
            throw new UpException($"{copy} cannot be read: {e.Message}",
                $"set {KeyIdVariable} and {SecretVariable} to credentials that may read it");
        }
    }

    private S3Bucket Open(Uri place, S3Credentials credentials) =>
        new(place, credentials, connect?.Invoke() ?? new SocketsHttpHandler(), time);

    private static S3Credentials FromEnvironment() => Variable(KeyIdVariable) is { } id && Variable(SecretVariable) is { } secret
        ? new S3Credentials(id, secret, Variable(RegionVariable) ?? "us-east-1")
        : throw new UpException($"{KeyIdVariable} and {SecretVariable} are not set",
            "export both, and run the same command again (sudo -E)");

    private static string? Variable(string name) => Environment.GetEnvironmentVariable(name) is { Length: > 0 } value ? value : null;

    private (Uri Place, S3Credentials Credentials) Read()
    {
        using JsonDocument document = JsonDocument.Parse(System.IO.File.ReadAllBytes(File));
        JsonElement root = document.RootElement;
        return (new Uri(root.Text("place")), new S3Credentials(root.Text("keyId"), root.Text("secret"), root.Text("region")));
    }
}
