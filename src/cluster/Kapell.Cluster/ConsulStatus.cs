using System.Net;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Consul.Settings;

namespace Kapell.Cluster;

/// <summary>The state of the Consul server of <c>up --consul</c>.</summary>
/// <param name="Address">Null if its settings name no plain HTTP port, or cannot be read.</param>
/// <param name="Fault">Why no leader is known; null if one is.</param>
internal sealed record ConsulStatus(string? Address, string? Fault)
{
    /// <summary>The commands by which this server goes on alone; null unless it has peers and no leader.</summary>
    [JsonIgnore]
    public string? Recovery { get; init; }

    public static async Task<ConsulStatus> AskAsync(ClusterLayout layout, TimeSpan limit)
    {
        string? address = null;
        try
        {
            AgentFlags flags = new(["-server", "-data-dir=" + layout.Consul,
                "-config-file=" + layout.ConfFile("consul.hcl"), "-config-dir=" + layout.ConfFile("consul.d")]);
            AgentSettings settings = flags.Load();
            if (settings.HttpListeners.OfType<IPEndPoint>().FirstOrDefault() is not { } listener)
            {
                return new(null, "it has no plain HTTP port");
            }

            bool isAny = listener.Address.Equals(IPAddress.Any) || listener.Address.Equals(IPAddress.IPv6Any);
            address = $"http://{(isAny ? new IPEndPoint(IPAddress.Loopback, listener.Port) : listener)}";
            using HttpClient http = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false }) { Timeout = limit };
            string leader = await http.GetStringAsync(new Uri(address + "/v1/status/leader")); // needs no ACL token
            if (leader.Trim() != "\"\"")
            {
                return new(address, null);
            }

            string peers = await http.GetStringAsync(new Uri(address + "/v1/status/peers"));
            bool hasPeers = JsonNode.Parse(peers) is JsonArray { Count: > 1 };
            return new(address, "it has no leader") { Recovery = hasPeers ? RecoveryOf(layout, settings) : null };
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return new(address, VisibleText.Line(e.GetBaseException().Message));
        }
    }

    private static string RecoveryOf(ClusterLayout layout, AgentSettings settings)
    {
        JsonArray peers = new(JsonValue.Create(new IPEndPoint(settings.Advertise, settings.AdvertisedStorePort).ToString()));
        string file = ShellText.Quote(Path.Combine(layout.Consul, "raft", "peers.json")), folder = ShellText.Quote(layout.DataDir);
        return $"echo {ShellText.Quote(peers.ToJsonString())} >{file} && kapell down --keep-containers --data-dir {folder} && "
            + $"kapell up --detach --data-dir {folder}";
    }
}
