using System.Text.Json.Nodes;

namespace Kapell.Node.Named;

/// <summary>Collects the flags that a kind file stands for.</summary>
internal sealed class KindFlags
{
    /// <summary>Placeholders for the server's address, alone and in a URL. The cluster gets it after the file is read.</summary>
    public const string ServerAddress = "{server-address}", ServerHost = "{server-host}";

    /// <summary>The flags that begin empty, so that a line which has left the file does not live on as a saved flag.</summary>
    private static readonly string[] Replaced =
    [
        "port", "mount", "node-label", "worker-label", "worker-arg", "tls-san", "disable", "runtime-config", "enable-admission-plugins",
        "etcd-arg", "apiserver-arg", "controller-manager-arg", "scheduler-arg", "kubelet-arg", "proxy-arg",
    ];

    private readonly List<string> _added = [];

    public int Workers { get; set; }

    public IReadOnlyList<string> ServerTaints { get; set; } = [];

    /// <summary>The pods' ranges; empty leaves them to the cluster.</summary>
    public string PodRanges { get; set; } = "";

    public IEnumerable<string> All(string server) =>
    [
        .. Replaced.Select(static name => $"--{name}="), $"--workers={Workers}", $"--node-taint={string.Join(',', ServerTaints)}",
        .. _added.Distinct().Select(flag => flag.Replace(ServerAddress, server, StringComparison.Ordinal)
            .Replace(ServerHost, server.Contains(':') ? $"[{server}]" : server, StringComparison.Ordinal)),
    ];

    /// <summary>Reads a map, or kubeadm's list of names and values, as <c>NAME=VALUE</c>.</summary>
    public static IEnumerable<string> Pairs(JsonNode? map) => map switch
    {
        JsonObject fields => fields.Select(static f => $"{f.Key}={f.Value}"),
        JsonArray list => list.OfType<JsonObject>().Select(static item => $"{item["name"]}={item["value"]}"),
        _ => [],
    };

    /// <summary>Adds a flag, unless its value is empty.</summary>
    public void Add(string name, string value)
    {
        if (value.Length > 0)
        {
            _added.Add($"--{name}={value}");
        }
    }

    public void AddLabel(int node, string label) => _added.Add(node == 0 ? $"--node-label={label}" : $"--worker-label={label}@{node}");
}
