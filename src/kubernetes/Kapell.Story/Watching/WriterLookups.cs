using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;

namespace Kapell.Story.Watching;

/// <summary>
/// Asks all API servers of a cluster for the users behind writes, because each knows only its own. A server that fails is skipped for 30
/// seconds. Not safe for concurrent use.
/// </summary>
/// <param name="own">A client of this machine's API server.</param>
/// <param name="serversFile">A file with one ADDRESS:PORT per line. Empty or missing: there is only one server.</param>
internal sealed class WriterLookups(KubeClient own, string serversFile, TimeProvider time) : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan RestAfterFailure = TimeSpan.FromSeconds(30);
    private readonly WriterLookup _own = new(own);
    private readonly Dictionary<string, Other> _others = new(StringComparer.Ordinal); // by address

    public Writer? Find(long revision) =>
        _own.Find(revision) ?? _others.Values.Select(o => o.Book.Find(revision)).FirstOrDefault(static w => w is not null);

    public async Task ReadAsync(long first, CancellationToken cancellation)
    {
        await _own.ReadAsync(first, cancellation);
        string[] servers = File.Exists(serversFile) ? await File.ReadAllLinesAsync(serversFile, cancellation) : [];
        foreach (string server in servers.Length > 1 ? servers.Where(static s => s.Length > 0) : [])
        {
            if (!_others.TryGetValue(server, out Other? other))
            {
                KubeClient client = new(
                    own.Config with { Server = new Uri("https://" + server), TlsServerName = "kubernetes", Timeout = Patience },
                    time);
                _others[server] = other = new Other(client, new WriterLookup(client));
            }

            await ReadAsync(other, first, cancellation);
        }
    }

    public void Dispose()
    {
        foreach (Other other in _others.Values)
        {
            other.Client.Dispose();
        }
    }

    private async Task ReadAsync(Other other, long first, CancellationToken cancellation)
    {
        if (other.FailedAt is { } at && time.GetElapsedTime(at) < RestAfterFailure)
        {
            return;
        }

        try
        {
            await other.Book.ReadAsync(first, cancellation);
            other.FailedAt = null;
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
        {
            other.FailedAt = time.GetTimestamp();
        }
    }

    private sealed record Other(KubeClient Client, WriterLookup Book)
    {
        public long? FailedAt { get; set; }
    }
}
