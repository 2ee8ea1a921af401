using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>Copies this server's backups to an S3 bucket, where they survive the loss of all machines.</summary>
internal sealed class BackupCopies(ClusterLayout layout, TimeProvider time)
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
        const string Probe = "kapell-probe";
        try
        {
            await bucket.PutAsync(Probe, new MemoryStream("kapell"u8.ToArray()), stopping);
            using MemoryStream back = new();
            await bucket.GetAsync(Probe, back, stopping);
            await bucket.DeleteAsync(Probe, stopping);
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

    /// <summary>Uploads backups and logs that the bucket lacks or has with another size, and deletes the copies of expired ones.</summary>
    /// <param name="kept">Names of the backups and logs that this server has.</param>
    /// <exception cref="IOException">The S3 server returns an error.</exception>
    /// <exception cref="HttpRequestException">The S3 server is unreachable.</exception>
    public async Task CopyAsync(IReadOnlyList<FileInfo> files, string server, IReadOnlyList<string> kept, CancellationToken stopping)
    {
        (Uri place, S3Credentials credentials) = Read();
        using S3Bucket bucket = Open(place, credentials);
        string prefix = server + "-";
        IReadOnlyList<(string Name, long Bytes)> there = await bucket.ListAsync(stopping);
        foreach (FileInfo file in files.Where(f => !there.Contains((prefix + f.Name, f.Length))))
        {
            await using FileStream source = new(file.FullName, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
            await using FixedLengthStream content = new(source.SafeFileHandle, source.Length); // a log can grow during the upload
            await bucket.PutAsync(prefix + file.Name, content, stopping);
        }

        // Only a timestamp may follow the prefix: another server's name can begin with the same prefix.
        foreach (string old in there.Where(c => c.Name.StartsWith(prefix, StringComparison.Ordinal)).Select(c => c.Name[prefix.Length..])
            .Where(name => ClusterBackup.TimeOf(name.Replace(BackupLog.Ending, "", StringComparison.Ordinal)) is not null).Except(kept))
        {
            await bucket.DeleteAsync(prefix + old, stopping);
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

    private S3Bucket Open(Uri place, S3Credentials credentials) => new(place, credentials, new SocketsHttpHandler(), time);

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
