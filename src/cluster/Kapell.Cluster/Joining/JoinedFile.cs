using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;

namespace Kapell.Cluster.Joining;

/// <summary>The cluster's address, CAs and settings as a worker node saves them, so that it restarts without an invitation.</summary>
internal sealed class JoinedFile(ClusterLayout layout)
{
    private const string Earlier = ".earlier";

    public string Path => layout.JoinedFile;

    private string TokenIdFile => layout.ConfFile("joined-token-id");

    public static X509Certificate2Collection Authorities(string pem)
    {
        X509Certificate2Collection authorities = [];
        authorities.ImportFromPem(pem);
        return authorities;
    }

    /// <returns>Null if this machine has not joined, or its join was interrupted before discovery.</returns>
    public ClusterFacts? Read()
    {
        if (!File.Exists(Path) || !File.Exists(layout.PkiFile("ca.crt")))
        {
            return null;
        }

        try
        {
            using JsonDocument file = Open();
            string pem = File.ReadAllText(layout.PkiFile("ca.crt"));
            return Authorities(pem).Count > 0 && NodeSettings.Read(file.RootElement.Get("settings").ToString()) is { } settings
                ? new ClusterFacts(file.RootElement.Text("server"), pem, settings) { ServerName = file.RootElement.Text("serverName") }
                : null;
        }
        catch (Exception e) when (e is JsonException or CryptographicException)
        {
            throw Unreadable(e);
        }
    }

    /// <summary>The flags that the node was last started with, by name.</summary>
    public IReadOnlyDictionary<string, string> ReadFlags()
    {
        if (!File.Exists(Path))
        {
            return new Dictionary<string, string>();
        }

        try
        {
            using JsonDocument file = Open();
            Dictionary<string, string> flags = new(file.RootElement.TextMap("flags"));
            if (!flags.ContainsKey("node-name") && NodeKubeconfig.NodeName(layout) is { } node)
            {
                flags["node-name"] = node; // older releases saved only explicit flags
            }

            return flags;
        }
        catch (JsonException e)
        {
            throw Unreadable(e);
        }
    }

    /// <summary>True if the node was last started with this invitation, and the cluster accepted the node then.</summary>
    public bool HasUsed(JoinRequest invitation) => UsedTokenIds().Contains(invitation.TokenId);

    public void MarkUsed(JoinRequest invitation)
    {
        // Earlier releases compare the whole of the first file.
        if (UsedTokenIds().Except([invitation.TokenId]).ToArray() is [_, ..] earlier)
        {
            PrivateFile.WritePublic(TokenIdFile + Earlier, Encoding.UTF8.GetBytes(string.Join('\n', earlier)));
        }

        PrivateFile.WritePublic(TokenIdFile, Encoding.UTF8.GetBytes(invitation.TokenId));
    }

    public void Write(ClusterFacts cluster, IReadOnlyDictionary<string, string> flags)
    {
        Directory.CreateDirectory(layout.Pki);
        Directory.CreateDirectory(layout.Conf);
        PrivateFile.WritePublic(layout.PkiFile("ca.crt"), Encoding.ASCII.GetBytes(cluster.AuthorityPem));
        PrivateFile.WritePublic(Path, Encoding.UTF8.GetBytes(new JsonObject
        {
            ["server"] = cluster.Server, ["serverName"] = cluster.ServerName, ["settings"] = JsonNode.Parse(cluster.Settings.ToJson()),
            ["flags"] = new JsonObject(flags.Select(static f => KeyValuePair.Create(f.Key, (JsonNode?)f.Value))),
        }.ToJsonString()));
    }

    private JsonDocument Open() => JsonDocument.Parse(File.ReadAllText(Path));

    private UpException Unreadable(Exception e) => new(
        $"{Path} or {layout.PkiFile("ca.crt")} cannot be read: {e.Message}",
        "remove both, and join again: kapell invite, on a machine of the cluster, prints the command");

    private IEnumerable<string> UsedTokenIds() =>
        new[] { TokenIdFile + Earlier, TokenIdFile }.Where(File.Exists).SelectMany(File.ReadAllLines);
}
