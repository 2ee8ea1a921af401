using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Cluster.DataFolder;
using Kapell.Component.Pki;
using Kapell.Lifecycle;
using Kapell.Storage;
using Kapell.Transport.Tokens;

namespace Kapell.Cluster.Pki;

/// <summary>
/// The new keys of a rotation: CAs, service account key, encryption key for secrets, and recovery phrase. They stay in <c>DIR/pki/next</c>
/// until the rotation is complete. Every change of <c>DIR/pki</c> is idempotent, so it can be repeated after a crash.
/// </summary>
internal sealed partial class NextKeys(ClusterLayout layout, TimeProvider time, bool durable = true)
{
    private const string IdFile = "id", EncryptionKey = "encryption-key", LinkEnding = "-link.crt";
    private static readonly string[] Authorities = ["ca", "etcd-ca", "front-proxy-ca"];

    private string Folder => layout.PkiFile("next");

    /// <summary>The id of the rotation that the keys belong to; null without new keys.</summary>
    public string? Id => File.Exists(PathOf(IdFile)) ? File.ReadAllText(PathOf(IdFile)).Trim() : null;

    /// <summary>True if a step with the new keys has been applied.</summary>
    public bool AreTrusted =>
        Id is not null && File.ReadAllText(layout.PkiFile("ca.crt")).Contains(Read("ca.crt"), StringComparison.Ordinal);

    /// <summary>True if the new CA signs.</summary>
    public bool AreUsed =>
        Id is not null && File.ReadAllText(layout.PkiFile("ca.crt")).StartsWith(Read("ca.crt"), StringComparison.Ordinal);

    /// <summary>See <see cref="Facts.Authorities"/>.</summary>
    public IReadOnlyList<string> TrustedAuthorities =>
        [.. BlocksOf("ca.crt").Select(static pem => Convert.ToHexStringLower(SHA256.HashData(Encoding.ASCII.GetBytes(pem))))];

    /// <summary>The file with the current CA cross-signed by the previous one, for clients that trust only the previous CA.</summary>
    public static string LinkFile(string authority) => authority + LinkEnding;

    /// <param name="phrase">The new recovery phrase; empty: the present one stays.</param>
    public void Make(string id, string phrase)
    {
        Dictionary<string, string> files = new() { [IdFile] = id };
        foreach (string name in Authorities)
        {
            X509Certificate2Collection present = [];
            present.ImportFromPemFile(layout.PkiFile(name + ".crt"));
            AsymmetricAlgorithm formerKey = PemKey.Read(File.ReadAllText(layout.PkiFile(name + ".key")));
            X509Certificate2 issuer = present.First(c => CertificateAuthority.HasKey(c, formerKey)); // ensured by ClusterPki
            using CertificateAuthority former = CertificateAuthority.Load(issuer, formerKey, time);
            using CertificateAuthority next = CertificateAuthority.Create(
                former.Certificate.GetNameInfo(X509NameType.SimpleName, forIssuer: false),
                ECDsa.Create(ECCurve.NamedCurves.nistP256), time, former.Certificate);
            files[name + ".crt"] = next.Certificate.ExportCertificatePem() + "\n";
            files[name + ".key"] = next.KeyPem;
            files[LinkFile(name)] = former.LinkTo(next);
        }

        using RSA tokens = RSA.Create(2048);
        files["sa.key"] = tokens.ExportPkcs8PrivateKeyPem() + "\n";
        files["sa.pub"] = tokens.ExportSubjectPublicKeyInfoPem() + "\n";
        files[EncryptionKey] = ClusterPki.NewEncryptionKey();
        if (phrase.Length > 0)
        {
            files[ClusterLayout.PhraseName] = phrase + "\n";
        }

        Write(files);
    }

    public byte[] ToJson() => Encoding.UTF8.GetBytes(new JsonObject(Directory.GetFiles(Folder).Select(
        static f => KeyValuePair.Create(Path.GetFileName(f), (JsonNode?)File.ReadAllText(f)))).ToJsonString());

    /// <summary>Saves the new keys that another server has generated.</summary>
    /// <exception cref="JsonException">The text is not valid JSON.</exception>
    public void Take(ReadOnlyMemory<byte> json)
    {
        using JsonDocument document = JsonDocument.Parse(json);
        string[] known = [IdFile, EncryptionKey, "sa.key", "sa.pub", ClusterLayout.PhraseName,
            .. Authorities.SelectMany(static a => (string[])[a + ".crt", a + ".key", LinkFile(a)])];
        Write(document.RootElement.EnumerateObject().Where(f => known.Contains(f.Name))
            .ToDictionary(static f => f.Name, static f => f.Value.ToString()));
    }

    /// <summary>Deletes the new keys, once their rotation is complete or superseded.</summary>
    public void Delete()
    {
        if (Id is not null)
        {
            File.Delete(PathOf(IdFile)); // first, so that an interruption leaves no incomplete set with an id
        }

        FolderTree.Delete(Folder);
    }

    /// <summary>Applies a step to this server's key files. Components that cache the keys must be restarted.</summary>
    /// <param name="step">The step after the last completed one, or that one again.</param>
    public void Apply(KeyStep step)
    {
        foreach (string name in Authorities)
        {
            string file = name + ".crt", next = Read(file), present = File.ReadAllText(layout.PkiFile(file));
            // The first CA in the file is the one that signs.
            WritePublic(file, step switch
            {
                KeyStep.Trust => present.Contains(next, StringComparison.Ordinal) ? present : present + next,
                KeyStep.Use => next + present.Replace(next, "", StringComparison.Ordinal),
                _ => next,
            });
            if (step >= KeyStep.Use)
            {
                WritePublic(LinkFile(name), Read(LinkFile(name)));
                WritePrivate(name + ".key", Read(name + ".key"));
            }
        }

        string tokens = File.ReadAllText(layout.PkiFile("sa.pub")), nextTokens = Read("sa.pub");
        WritePublic("sa.pub", step switch
        {
            KeyStep.Trust => tokens.Contains(nextTokens, StringComparison.Ordinal) ? tokens : tokens + nextTokens,
            KeyStep.Use => nextTokens + tokens.Replace(nextTokens, "", StringComparison.Ordinal),
            _ => nextTokens,
        });
        if (step >= KeyStep.Use)
        {
            WritePrivate("sa.key", Read("sa.key"));
            if (File.Exists(PathOf(ClusterLayout.PhraseName)))
            {
                ReplacePhrase(Read(ClusterLayout.PhraseName).Trim());
            }
        }

        WritePrivate(ClusterPki.EncryptionFile, Encrypted(File.ReadAllText(layout.PkiFile(ClusterPki.EncryptionFile)), Read(EncryptionKey),
            step));
    }

    /// <summary>
    /// Keeps only the first key in each file of trusted keys. The cluster's CA comes last, because it shows that this is due.
    /// </summary>
    public void RetireFormer()
    {
        foreach (string file in Enumerable.Reverse(Authorities).Select(static name => name + ".crt").Prepend("sa.pub"))
        {
            WritePublic(file, BlocksOf(file)[0] + "\n");
        }
    }

    /// <summary>
    /// Adds the new key to an EncryptionConfiguration: last for Trust, first afterwards. Old keys stay for reading, because dropping one
    /// could lose secrets and a stolen one decrypts no new writes. A hand-written configuration is not changed.
    /// </summary>
    internal static string Encrypted(string settings, string next, KeyStep step)
    {
        MatchCollection lines = KeyLines().Matches(settings);
        if (lines.Count == 0)
        {
            return settings;
        }

        string indent = lines[0].Groups[1].Value, own = $"{indent}- {next}\n";
        IEnumerable<string> others = lines.Select(static l => l.Value).Where(l => l != own);
        string all = string.Concat(step == KeyStep.Trust ? others.Append(own) : others.Prepend(own));
        string without = KeyLines().Replace(settings, "");
        return without.Insert(lines[0].Index, all);
    }

    /// <summary>Keeps the replaced phrase, because nobody may have written it down, and only it opens the existing backups.</summary>
    private void ReplacePhrase(string phrase)
    {
        string[] LinesOf(string name) => File.Exists(layout.PkiFile(name)) ? File.ReadAllLines(layout.PkiFile(name)) : [];
        string[] present = LinesOf(ClusterLayout.PhraseName);
        if (present.Contains(phrase))
        {
            return;
        }

        WritePrivate(ClusterLayout.FormerPhrasesName, string.Join('\n', present.Union(LinesOf(ClusterLayout.FormerPhrasesName))));
        File.Delete(layout.PhraseShownFile); // first, because a repetition after a kill returns above
        DurableFile.SyncName(layout.PhraseShownFile);
        WritePrivate(ClusterLayout.PhraseName, phrase + "\n");
    }

    private string[] BlocksOf(string name) => File.Exists(layout.PkiFile(name))
        ? [.. PemBlocks().Matches(File.ReadAllText(layout.PkiFile(name))).Select(static block => block.Value)] : [];

    private string PathOf(string name) => Path.Combine(Folder, name);

    private string Read(string name) => File.ReadAllText(PathOf(name));

    /// <summary>Writes the new keys into a folder of their own and renames it, so that two writers never mix their keys.</summary>
    private void Write(Dictionary<string, string> files)
    {
        string draft = $"{Folder}.{RandomNumberGenerator.GetHexString(8, lowercase: true)}";
        Directory.CreateDirectory(draft);
        PrivateFile.SetMode(draft, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        foreach ((string name, string text) in files)
        {
            PrivateFile.Write(Path.Combine(draft, name), Encoding.ASCII.GetBytes(text), durable);
        }

        Delete();
        DurableFile.Rename(draft, Folder);
    }

    private void WritePublic(string name, string text) =>
        PrivateFile.WritePublic(layout.PkiFile(name), Encoding.ASCII.GetBytes(text), durable);

    private void WritePrivate(string name, string text) => PrivateFile.Write(layout.PkiFile(name), Encoding.ASCII.GetBytes(text), durable);

    [GeneratedRegex("-----BEGIN [A-Z ]+-----[^-]+-----END [A-Z ]+-----")]
    private static partial Regex PemBlocks();

    /// <summary>Matches the key lines of an EncryptionConfiguration in the form that <see cref="ClusterPki"/> writes.</summary>
    [GeneratedRegex(@"^( *)- \{name: key-[0-9a-f]{8}, secret: [^}]+\}\n", RegexOptions.Multiline)]
    private static partial Regex KeyLines();
}
