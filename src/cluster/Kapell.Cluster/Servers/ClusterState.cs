using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Servers;

/// <summary>
/// A cluster's state outside etcd: the CAs with their keys, the service account and encryption keys, and the settings that all servers
/// share. A joining server receives it, and a backup holds it.
/// </summary>
/// <param name="Files">The files' contents, by path relative to the data folder.</param>
/// <param name="Flags">The shared flags of <c>kapell up</c>, by name.</param>
internal sealed record ClusterState(IReadOnlyDictionary<string, string> Files, IReadOnlyDictionary<string, string> Flags)
{
    public static readonly string[] KeyFiles =
        ["ca.crt", "ca.key", "etcd-ca.crt", "etcd-ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "sa.key", "sa.pub",
            NextKeys.LinkFile("ca"), NextKeys.LinkFile("etcd-ca"), NextKeys.LinkFile("front-proxy-ca"),
            ClusterPki.EncryptionFile, ClusterLayout.PhraseName];

    /// <summary>A hosted cluster's files with its spec, and with the mark of a fork.</summary>
    public const string HostedSpecName = "hosted-spec.json", HostedForkName = "fork";

    private static readonly string[] SettingFiles = ["admission.yaml", "audit-policy.yaml", "cluster-cidr", "service-cidr",
        "simulated-cidr", HostedSpecName, HostedForkName];

    /// <summary>The entries with the parts of the machine's record that all servers share.</summary>
    private const string EpochPath = "conf/" + RecordFile.EpochName, ServersPath = "conf/" + RecordFile.ServersName;

    /// <summary>Flags that must be the same on all servers. All other flags are per machine.</summary>
    private static readonly string[] SharedFlags =
        ["disable", "enable-admission-plugins", "runtime-config", "seccomp-default", "secure-port", "etcd-port", "etcd-peer-port",
            "voters", "virtual-ip", "backup-volumes", "tls-san", "etcd-arg", "apiserver-arg", "controller-manager-arg", "scheduler-arg",
            "ingress-class", "ingress-trusted-proxies", "ingress-publish-addresses", "failover-after", "backup-every", "backup-keep",
            "hosting", "hosting-image", "hosting-port", "hosting-domain"];

    public ClusterEpoch Epoch => ClusterEpoch.Parse(Files.GetValueOrDefault(EpochPath));

    public IReadOnlyList<KnownServer> Servers => KnownServer.Parse(Files.GetValueOrDefault(ServersPath));

    /// <summary>The spec of a hosted cluster with a bucket, as JSON; null for any other cluster.</summary>
    public string? HostedSpec => Files.GetValueOrDefault("conf/" + HostedSpecName);

    public static ClusterState Read(ClusterLayout layout)
    {
        MachineRecord record = layout.Record.Read();
        Dictionary<string, string> files = new() { [EpochPath] = record.Epoch + "\n", [ServersPath] = KnownServer.Format(record.Servers) };
        foreach (string path in KeyFiles.Select(layout.PkiFile).Concat(SettingFiles.Select(layout.ConfFile)))
        {
            if (SpareKeys.ReadText(path) is { } text)
            {
                files[Path.GetRelativePath(layout.DataDir, path)] = text;
            }
        }

        // A flag such as etcd's listen-metrics-urls has this server's own address.
        return new ClusterState(files, new KeptFlags(layout).ReadInForce().Where(static s => SharedFlags.Contains(s.Name)).ToDictionary(
            static s => s.Name, static s => string.Join('\n',
                s.Text.Split('\n').Where(static l => !l.Contains("-urls=", StringComparison.Ordinal)))));
    }

    /// <summary>The files that the components read because of the shared flags.</summary>
    public IEnumerable<string> NamedFiles() => Flags.Values.SelectMany(static v => v.Split('\n')).Select(static l => l.Split('=', 2))
        .Where(static p => p is [var name, ['/', ..]] && name.Split('-')[^1] is "file" or "config").Select(static p => p[1]);

    /// <summary>Writes keys and settings into a data folder without a store. Keys are readable by their owner only.</summary>
    /// <param name="own">Flags of this machine, which are kept beside the shared ones.</param>
    public void Write(ClusterLayout layout, IReadOnlyDictionary<string, string> own)
    {
        WriteFiles(layout, Files);
        new KeptFlags(layout).Write(own.UnionBy(Flags, static f => f.Key).ToDictionary());
    }

    /// <summary>Returns the flags that a former server of this cluster had for itself; none for any other folder.</summary>
    public Dictionary<string, string> OwnFlagsIn(ClusterLayout layout)
    {
        // A rotation replaces the CAs, but keeps each key for Secrets.
        static IEnumerable<string> KeysIn(string? settings) =>
            (settings ?? "").Split('\n').Where(static line => line.Contains("secret:", StringComparison.Ordinal));
        bool isOfCluster = KeysIn(SpareKeys.ReadText(layout.PkiFile(ClusterPki.EncryptionFile)))
            .Intersect(KeysIn(Files.GetValueOrDefault("pki/" + ClusterPki.EncryptionFile))).Any();
        return isOfCluster ? new KeptFlags(layout).Read().ExceptBy(SharedFlags, static flag => flag.Key).ToDictionary() : [];
    }

    /// <summary>Says why a folder of the same cluster cannot keep its keys for this state's store.</summary>
    /// <returns>Null if they are equal, or only finished rotations lie between them. Those drop no key for Secrets.</returns>
    public string? WhyNotKeysOf(ClusterLayout layout)
    {
        string Own(string name) => Files.GetValueOrDefault("pki/" + name, "");
        string Present(string name) => File.Exists(layout.PkiFile(name)) ? File.ReadAllText(layout.PkiFile(name)) : Own(name);
        static bool IsRotating(string authorities) => authorities.AsSpan().Count("BEGIN CERTIFICATE") > 1;
        if (Present("ca.crt") != Own("ca.crt") && (IsRotating(Present("ca.crt")) || IsRotating(Own("ca.crt"))))
        {
            return "one of them is from the middle of a key rotation";
        }

        string? missing = Array.Find(KeyFiles, name => Own(name).Length > 0 && !File.Exists(layout.PkiFile(name)));
        if (missing is not null && KeyFiles.Any(name => Present(name) != Own(name)))
        {
            return $"{missing} is missing, and the backup's may not match the others";
        }

        bool lacksKey = Own(ClusterPki.EncryptionFile).Split('\n').Except(["", .. Present(ClusterPki.EncryptionFile).Split('\n')]).Any();
        return lacksKey ? $"{ClusterPki.EncryptionFile} lacks a line of the backup's, and so may not open its Secrets" : null;
    }

    /// <summary>Adds the missing files to a folder of the same cluster. Its settings stay.</summary>
    /// <param name="own">Flags that replace the saved ones of their names.</param>
    public void Complete(ClusterLayout layout, IReadOnlyDictionary<string, string> own, bool replacesKeys)
    {
        // The keys for Secrets come last, because they tell a repeated restore whether the others are written.
        string[] replaced = replacesKeys ? KeyFiles : [];
        WriteFiles(layout, Files.Where(f => replaced.Contains(Path.GetFileName(f.Key)) || !File.Exists(Path.Combine(layout.DataDir, f.Key)))
            .OrderBy(static f => Path.GetFileName(f.Key) == ClusterPki.EncryptionFile));
        KeptFlags kept = new(layout);
        SettingValue[] inForce = [.. own.Select(f => new SettingValue(f.Key, f.Value, kept.Path)).UnionBy(kept.ReadInForce(), s => s.Name)];
        kept.Write(own.UnionBy(kept.Read(), static f => f.Key).ToDictionary(), inForce);
    }

    /// <summary>True if both states have the same CAs, encryption keys, recovery phrase and epoch.</summary>
    public bool HasKeysAndEpochOf(ClusterState other) => Epoch == other.Epoch && HasKeysOf(other);

    public bool HasKeysOf(ClusterState other) => Files.Keys.Union(other.Files.Keys)
        .Where(static path => KeyFiles.Contains(Path.GetFileName(path)))
        .All(path => Files.GetValueOrDefault(path) == other.Files.GetValueOrDefault(path));

    /// <summary>The port that all servers use, as the shared flags say.</summary>
    public int PortOf(string flag, int usual) =>
        Flags.TryGetValue(flag, out string? text) ? int.Parse(text, System.Globalization.CultureInfo.InvariantCulture) : usual;

    public byte[] ToJson() => Encoding.UTF8.GetBytes(new JsonObject { ["files"] = Map(Files), ["flags"] = Map(Flags) }.ToJsonString());

    /// <exception cref="JsonException">The text is not valid JSON.</exception>
    public static ClusterState FromJson(ReadOnlyMemory<byte> json)
    {
        using JsonDocument document = JsonDocument.Parse(json);
        return new ClusterState(document.RootElement.TextMap("files"), document.RootElement.TextMap("flags"));
    }

    private static void WriteFiles(ClusterLayout layout, IEnumerable<KeyValuePair<string, string>> files)
    {
        Directory.CreateDirectory(layout.Pki);
        Directory.CreateDirectory(layout.Conf);
        foreach ((string path, string text) in files.Where(f => IsKnown(layout, f.Key)))
        {
            string file = Path.Combine(layout.DataDir, path);
            if (path.EndsWith(".crt", StringComparison.Ordinal) || path.EndsWith(".pub", StringComparison.Ordinal))
            {
                PrivateFile.WritePublic(file, Encoding.UTF8.GetBytes(text));
            }
            else
            {
                new SpareCopy(file).Delete(); // or the new content might be taken for damage
                PrivateFile.Write(file, Encoding.UTF8.GetBytes(text));
            }
        }
    }

    private static JsonObject Map(IReadOnlyDictionary<string, string> map) =>
        new(map.Select(static m => KeyValuePair.Create(m.Key, (JsonNode?)m.Value)));

    /// <summary>True if a received path names one of the known files. This prevents path traversal.</summary>
    private static bool IsKnown(ClusterLayout layout, string path) =>
        KeyFiles.Select(layout.PkiFile).Concat(SettingFiles.Select(layout.ConfFile)).Contains(Path.Combine(layout.DataDir, path));
}
