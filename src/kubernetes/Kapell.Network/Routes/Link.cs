using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Network.Routes;

/// <summary>A network device of the machine, as <c>ip -json -details address show</c> describes it.</summary>
internal sealed record Link(string Name, string Kind, string Mac, int Mtu, bool IsUp, bool IsLoopback)
{
    /// <summary>The addresses, without IPv6's link-local ones, which the kernel manages.</summary>
    public IReadOnlyList<(string Address, int PrefixLength)> Addresses { get; init; } = [];

    public VxlanSettings? Vxlan { get; init; }

    public static Link Of(JsonElement json)
    {
        string[] flags = [.. json.Items("flags").Select(static f => f.ToString())];
        JsonElement about = json.Get("linkinfo"), data = about.Get("info_data");
        return new Link(json.Text("ifname"), about.Text("info_kind"), json.Text("address"), (int)json.Long("mtu"), flags.Contains("UP"),
            flags.Contains("LOOPBACK"))
        {
            Addresses = [.. json.Items("addr_info").Where(static a => a.Text("family") == "inet" || a.Text("scope") != "link")
                .Select(static a => (a.Text("local"), (int)a.Long("prefixlen")))],
            Vxlan = about.Text("info_kind") == "vxlan"
                ? new VxlanSettings((int)data.Long("id"), (int)data.Long("port"), data.Text(data.Has("local6") ? "local6" : "local"),
                    data.Bool("learning")) : null,
        };
    }
}

/// <summary>The settings of a VXLAN device that are fixed when it is created.</summary>
internal sealed record VxlanSettings(int Id, int Port, string Local, bool Learns);
