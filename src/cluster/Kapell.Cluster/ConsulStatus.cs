using System.Net;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Consul.Settings;

namespace Kapell.Cluster;

/// <summary>The state of the Consul server of <c>up --consul</c>.</summary>
/// <param name="Address">Null if its settings name no plain HTTP port, or cannot be read.</param>
/// <param name="Fault">Why no leader is known; null if one is.</param>
internal sealed record ConsulStatus(string? Address, string? Fault)
{
    public static async Task<ConsulStatus> AskAsync(ClusterLayout layout, TimeSpan limit)
    {
        string? address = null;
        try
        {
            if (SettingsOf(layout).HttpListeners.OfType<IPEndPoint>().FirstOrDefault() is not { } listener)
            {
                return new(null, "it has no plain HTTP port");
            }

            bool isAny = listener.Address.Equals(IPAddress.Any) || listener.Address.Equals(IPAddress.IPv6Any);
            address = $"http://{(isAny ? new IPEndPoint(IPAddress.Loopback, listener.Port) : listener)}";
            using HttpClient http = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false }) { Timeout = limit };
            string leader = await http.GetStringAsync(new Uri(address + "/v1/status/leader")); // needs no ACL token
            return new(address, leader.Trim() == "\"\"" ? "it has no leader" : null);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return new(address, VisibleText.Line(e.GetBaseException().Message.Split('\n')[0]));
        }
    }

    public static AgentSettings SettingsOf(ClusterLayout layout) => new AgentFlags(["-server", "-data-dir=" + layout.Consul,
        "-config-file=" + layout.ConfFile("consul.hcl"), "-config-dir=" + layout.ConfFile("consul.d")]).Load();
}
