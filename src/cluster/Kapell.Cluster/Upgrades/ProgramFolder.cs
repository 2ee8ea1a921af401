using System.Security.Cryptography;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cluster.Upgrades;

/// <summary>The folder of programs for an upgrade, named by their SHA-256. The API server serves them to the other machines.</summary>
internal sealed class ProgramFolder(ClusterLayout layout, TimeProvider time)
{
    /// <summary>The key in cluster-info with the <see cref="Lifecycle.UpgradeOrder"/>.</summary>
    public const string OrderKey = "program";

    private static readonly TimeSpan KeptFor = TimeSpan.FromDays(1);

    /// <exception cref="UpException">The text is not a SHA-256 digest, and so could be used for path traversal.</exception>
    public string PathOf(string digest) =>
        digest.Length == 64 && digest.All(char.IsAsciiHexDigitLower) ? Path.Combine(layout.Programs, digest)
        : throw new UpException("the upgrade in cluster-info names no SHA-256", "kapell upgrade, on a server, begins again");

    public static async Task<string> DigestOfAsync(string file, CancellationToken stopping)
    {
        await using FileStream program = File.OpenRead(file);
        return Convert.ToHexStringLower(await SHA256.HashDataAsync(program, stopping));
    }

    /// <returns>The digest.</returns>
    public async Task<string> AddAsync(string file, CancellationToken stopping)
    {
        string digest = await DigestOfAsync(file, stopping);
        Directory.CreateDirectory(layout.Programs);
        await using (FileStream from = File.OpenRead(file))
        {
            await WriteAsync(digest, from.CopyToAsync, stopping);
        }

        return digest;
    }

    /// <summary>Downloads a program from an API server, and keeps it only if its digest matches.</summary>
    /// <param name="servers">The API servers to try, in order.</param>
    /// <exception cref="UpException">No server delivers a program with this digest.</exception>
    public async Task FetchAsync(string digest, IEnumerable<RestConfig> servers, CancellationToken stopping)
    {
        if (File.Exists(PathOf(digest)))
        {
            return;
        }

        Directory.CreateDirectory(layout.Programs);
        string fault = "no server is known";
        foreach (RestConfig server in servers)
        {
            try
            {
                using HttpClient http = new(KubeClient.OpenTransport(server)) { BaseAddress = server.Server };
                await WriteAsync(digest, async (to, t) =>
                {
                    for (long from = 0; ;)
                    {
                        byte[] piece = await http.GetByteArrayAsync(new Uri($"/kapell/programs/{digest}?from={from}", UriKind.Relative), t);
                        if (piece.Length == 0)
                        {
                            return;
                        }

                        await to.WriteAsync(piece, t);
                        from += piece.Length;
                    }
                }, stopping);
                return;
            }
            catch (Exception e) when (e is UpException || Polling.IsTransient(e, stopping))
            {
                fault = $"{server.Server.Authority}: {e.GetBaseException().Message}";
            }
        }

        throw new UpException($"the program {digest[..12]} could not be fetched: {fault}", "kapell upgrade, on a server, begins again");
    }

    /// <summary>Deletes programs of earlier upgrades that are older than a day.</summary>
    public void DeleteOld()
    {
        foreach (FileInfo file in Directory.Exists(layout.Programs) ? new DirectoryInfo(layout.Programs).GetFiles() : [])
        {
            if (time.GetUtcNow() - file.LastWriteTimeUtc > KeptFor)
            {
                file.Delete();
            }
        }
    }

    private async Task WriteAsync(string digest, Func<Stream, CancellationToken, Task> write, CancellationToken stopping)
    {
        using FileDraft draft = new(PathOf(digest), DurableFile.Private | UnixFileMode.UserExecute);
        await write(draft.Stream, stopping);
        draft.Stream.Position = 0;
        if (Convert.ToHexStringLower(await SHA256.HashDataAsync(draft.Stream, stopping)) != digest)
        {
            throw new UpException("the downloaded program has another SHA-256 than the upgrade names", "try again");
        }

        draft.Commit();
    }
}
