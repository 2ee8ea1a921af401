using Kapell.Etcd.Server.Logging;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Peers;

/// <summary>Peer URLs from a file that another program keeps (<c>--peer-addresses-file</c>), one in each line.</summary>
internal sealed class PeerAddressFile(string path, ILogger logger)
{
    private const int UrlsMax = 64;
    private string? _lastTrouble;

    /// <summary>Reads the current URLs; empty while the file is missing or unreadable.</summary>
    public IReadOnlyList<string> Read()
    {
        try
        {
            string[] urls = !File.Exists(path) ? []
                : [.. File.ReadLines(path).Select(static l => l.Trim()).Where(static l => Uri.TryCreate(l, UriKind.Absolute, out _))
                    .Take(UrlsMax)];
            _lastTrouble = null;
            return urls;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            if (Interlocked.Exchange(ref _lastTrouble, e.Message) != e.Message)
            {
                ServerLog.PeerAddressesUnreadable(logger, path, e.Message);
            }

            return [];
        }
    }
}
