using System.Net;
using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>The guards and headers of the ports for clients.</summary>
internal sealed class HttpSettings
{
    public HttpSettings(Fields fields, Fields limits)
    {
        Fields http = fields.Block("http_config");
        BlockedPaths = http.Texts("block_endpoints");
        Writers = http.Convert("allow_write_http_from", () => Array.ConvertAll(http.Texts("allow_write_http_from"), IPNetwork.Parse), []);
        Headers = [.. (http.Map("response_headers") ?? []).Select(static header => (header.Key, header.Value))];
        foreach ((string name, string value) in Headers)
        {
            bool isName = name.Length > 0 && name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_');
            fields.RefuseIf(!isName || value.Any(static c => c is < ' ' or > '~'), $"the response header {name} has an invalid character");
        }

        // Go allows 4 KiB more than the setting says.
        HeaderBytesMax = http.Number("max_header_bytes") is > 0 and int bytes ? (int)Math.Min(bytes + 4096L, 1 << 20) : null;
        DiscoveryStaleMax = fields.OptionalDuration("discovery_max_stale") is { Ticks: > 0 } stale ? stale : null;
        WaitDefault = fields.OptionalDuration("default_query_time") is { Ticks: > 0 } usual ? usual : TimeSpan.MaxValue;
        WaitMax = fields.OptionalDuration("max_query_time") is { Ticks: > 0 } most ? most : TimeSpan.MaxValue;
        ConnectionsPerClient = limits.Number("http_max_conns_per_client");
        if (fields.Block("unix_sockets").Text("mode") is { Length: > 0 } mode)
        {
            bool isOctal = mode.Length <= 4 && mode.All(static c => c is >= '0' and <= '7');
            fields.RefuseIf(!isOctal, "unix_sockets.mode must be octal, such as \"0660\"");
            SocketMode = isOctal ? (UnixFileMode)Convert.ToInt32(mode, 8) : null;
        }
    }

    /// <summary>The beginnings of the paths that get 403.</summary>
    public string[] BlockedPaths { get; }

    /// <summary>The networks from which writes are taken; empty for all.</summary>
    public IPNetwork[] Writers { get; }
    public (string Name, string Value)[] Headers { get; }

    /// <summary>The most connections from one address; 0 or less for no limit.</summary>
    public int ConnectionsPerClient { get; }
    public UnixFileMode? SocketMode { get; }
    public int? HeaderBytesMax { get; }

    /// <summary>How stale a read of the catalog may be if it names no consistency; null if it needs the leader.</summary>
    public TimeSpan? DiscoveryStaleMax { get; }

    /// <summary>Shortens the blocking queries that name no time. Other agents' timeouts forbid making them longer.</summary>
    public TimeSpan WaitDefault { get; }

    /// <summary>Shortens all blocking queries.</summary>
    public TimeSpan WaitMax { get; }
}
