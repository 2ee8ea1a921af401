using System.Formats.Asn1;
using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Component.Pki;
using Kapell.Transport.Tokens;

namespace Kapell.Cluster.Pki;

/// <summary>
/// The certificates of one cluster, in <c>DIR/pki</c>. A certificate is reissued when a third of its lifetime is left, when it is not
/// valid yet, or when a name or a file is missing. etcd has its own CA, so that certificates of the cluster's CA give no access to it.
/// </summary>
internal sealed class ClusterPki(ClusterLayout layout, TimeProvider time, bool durable = true)
{
    /// <summary>The file with the API server's EncryptionConfiguration.</summary>
    public const string EncryptionFile = "encryption.yaml";

    private const int NamesMax = 50;
    private static readonly TimeSpan RenewBefore = TimeSpan.FromDays(120);
    private static readonly TimeSpan RenewAuthorityBefore = TimeSpan.FromDays(730); // longer than any certificate it issues

    /// <summary>
    /// The token key of all test clusters of this process, because generating one is a large part of a start. A token is still valid in
    /// one cluster only: it names its account's UID.
    /// </summary>
    private static readonly Lazy<RSAParameters> SharedTokenKey = new(static () =>
    {
        using RSA key = RSA.Create(2048);
        return key.ExportParameters(includePrivateParameters: true);
    });

    /// <summary>The virtual IP to add to the API server's certificate; empty for none.</summary>
    public string VirtualIp { get; init; } = "";

    /// <summary>The user's further names and addresses of the API server.</summary>
    public IReadOnlyList<string> MoreNames { get; init; } = [];

    /// <summary>
    /// True for a control plane whose start a client waits for. It gets no certificates for a node's components. Leaf certificates get
    /// no fsync, because each start reissues damaged ones. A new token key is P-256: RSA, which more verifiers accept, is slow to generate.
    /// </summary>
    public bool IsHosted { get; init; }

    /// <summary>True if other servers share the CAs and the token key. They would refuse all that a new one signs.</summary>
    private bool HasPeers => layout.Record.Read().Servers.Count > 1;

    /// <param name="nodeAddress">The node's address, or one of each IP family with a comma between.</param>
    /// <param name="moreNodes">The names of the nodes after the first.</param>
    /// <returns>The names of the certificates and keys that were issued; renewals have their reason in parentheses.</returns>
    /// <exception cref="UpException">A CA or key file is damaged.</exception>
    public IReadOnlyList<string> Ensure(string nodeName, string nodeAddress, string serviceAddress, params IEnumerable<string> moreNodes)
    {
        Directory.CreateDirectory(layout.Pki);
        List<string> made = [];
        using AuthorityFiles cluster = EnsureAuthority("ca", "kapell-ca", made);
        using AuthorityFiles store = EnsureAuthority("etcd-ca", "kapell-etcd-ca", made);
        using AuthorityFiles frontProxy = EnsureAuthority("front-proxy-ca", "kapell-front-proxy-ca", made);
        EnsureLeaf(frontProxy, "front-proxy-client", new("front-proxy-client", [], CertificateUse.Client, []), made);
        string[] local = ["localhost", nodeName, "127.0.0.1", "::1", .. nodeAddress.Split(',')];
        string[] service = ["kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local",
            serviceAddress];
        EnsureLeaf(store, "etcd-server", new("etcd", [], CertificateUse.Server, local), made);
        EnsureLeaf(store, "etcd-peer", new("etcd", [], CertificateUse.Peer, local), made);
        EnsureStoreClient(store, made);
        string[] outside = VirtualIp.Length > 0 ? [VirtualIp, .. MoreNames] : [.. MoreNames];
        EnsureLeaf(cluster, "apiserver", new("kube-apiserver", [], CertificateUse.Server, [.. local, .. service, .. outside]), made);
        EnsureLeaf(cluster, "apiserver-kubelet-client", new(ClusterUsers.KubeletClient, [], CertificateUse.Client, []), made);
        if (!IsHosted)
        {
            EnsureNode(cluster, nodeName, local, moreNodes, made);
        }

        EnsureLeaf(cluster, "scheduler", new("system:kube-scheduler", [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "controller-manager", new("system:kube-controller-manager", [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "simulated-nodes", new(ClusterUsers.SimulatedNodes, [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "cluster-autoscaler", new(ClusterUsers.Autoscaler, [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "admin", new("kubernetes-admin", [ClusterUsers.Administrators], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "super-admin", new("kapell-up", ["system:masters"], CertificateUse.Client, []), made);
        EnsureTokenKey(made);
        made.AddRange(SpareKeys.Repair(layout, durable).Select(static name => $"{name} ({SpareKeys.Repaired})"));
        if (!File.Exists(layout.PkiFile(EncryptionFile)))
        {
            PrivateFile.Write(layout.PkiFile(EncryptionFile), Encoding.UTF8.GetBytes(EncryptionConfig()), durable);
            made.Add($"{EncryptionFile} (the key that encrypts the secrets in the store: a snapshot's secrets are unreadable without it)");
        }

        if (!IsHosted)
        {
            SpareKeys.Save(layout, isStart: true, durable);
        }

        foreach (string file in Directory.GetFiles(layout.Pki, "*.crt"))
        {
            PrivateFile.Publish(file); // older releases wrote mode 0600, but kapell status must read them
        }

        return made;
    }

    /// <summary>Issues only the client certificate for the store.</summary>
    public void EnsureStoreClient()
    {
        using AuthorityFiles store = EnsureAuthority("etcd-ca", "kapell-etcd-ca", []);
        EnsureStoreClient(store, []);
    }

    private void EnsureNode(AuthorityFiles cluster, string nodeName, string[] local, IEnumerable<string> moreNodes, List<string> made)
    {
        string node = "system:node:" + nodeName;
        EnsureLeaf(cluster, "kubelet", new(node, ["system:nodes"], CertificateUse.Server, local), made);
        EnsureLeaf(cluster, "kubelet-client", new(node, ["system:nodes"], CertificateUse.Client, []), made);
        foreach (string other in moreNodes)
        {
            EnsureLeaf(cluster, "kubelet-client-" + other, new("system:node:" + other, ["system:nodes"], CertificateUse.Client, []), made);
        }

        EnsureLeaf(cluster, "proxy", new("system:kube-proxy", [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "dns", new(ClusterUsers.Dns, [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "ingress", new(ClusterUsers.Ingress, [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "loadbalancer", new(ClusterUsers.LoadBalancer, [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "local-path", new(ClusterUsers.LocalPath, [], CertificateUse.Client, []), made);
        EnsureLeaf(cluster, "story", new(ClusterUsers.Story, [], CertificateUse.Client, []), made);
    }

    private void EnsureStoreClient(AuthorityFiles store, List<string> made) =>
        EnsureLeaf(store, "apiserver-etcd-client", new("kube-apiserver-etcd-client", [], CertificateUse.Client, []), made);

    /// <summary>
    /// Creates the service account signing key. If the key was lost, its public key stays in <c>sa.pub</c>, so old tokens stay valid.
    /// </summary>
    private void EnsureTokenKey(List<string> made)
    {
        string keyFile = layout.PkiFile("sa.key"), publicFile = layout.PkiFile("sa.pub");
        bool isNew = !File.Exists(keyFile);
        string earlier = File.Exists(publicFile) ? File.ReadAllText(publicFile) : "";
        earlier = PemEncoding.TryFind(earlier, out _) ? earlier : ""; // A damaged file is made again from the private key.
        if (!isNew && earlier.Length > 0)
        {
            ReadTokenKey(keyFile).Dispose(); // the API server's own error names no file
            return;
        }

        if (isNew && HasPeers)
        {
            throw new UpException($"{keyFile} is missing", CopyFromPeer("sa.key"));
        }

        using AsymmetricAlgorithm key = !isNew ? ReadTokenKey(keyFile)
            : IsHosted ? ECDsa.Create(ECCurve.NamedCurves.nistP256)
            : durable ? RSA.Create(2048) : RSA.Create(SharedTokenKey.Value);

        // Write the public key first, so that tokens signed by the private key can always be verified.
        WritePublic("sa.pub", key.ExportSubjectPublicKeyInfoPem() + "\n" + earlier);
        if (isNew)
        {
            PrivateFile.Write(keyFile, Encoding.ASCII.GetBytes(key.ExportPkcs8PrivateKeyPem() + "\n"), durable);
        }

        made.Add(isNew ? "sa.key" : "sa.pub");
    }

    private AsymmetricAlgorithm ReadTokenKey(string file)
    {
        try
        {
            return PemKey.Read(File.ReadAllText(file));
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw new UpException($"{file} cannot be read: {e.Message}",
                HasPeers ? CopyFromPeer("sa.key") : "put it back from a copy, or remove it: a new one is made, and pods get new tokens");
        }
    }

    private string CopyFromPeer(string files) => $"copy {files} from the pki folder of another server into {layout.Pki}, and start again";

    /// <summary>
    /// A configuration that encrypts new secrets and still reads unencrypted ones. The key has a random name, so that errors can identify a
    /// lost key.
    /// </summary>
    private static string EncryptionConfig() => $$"""
        apiVersion: apiserver.config.k8s.io/v1
        kind: EncryptionConfiguration
        resources:
        - resources: [secrets]
          providers:
          - aesgcm:
              keys:
              - {{NewEncryptionKey()}}
          - identity: {}

        """;

    internal static string NewEncryptionKey() =>
        $"{{name: key-{RandomNumberGenerator.GetHexString(8, lowercase: true)}, "
            + $"secret: {Convert.ToBase64String(RandomNumberGenerator.GetBytes(32))}}}";

    /// <summary>Builds a self-contained kubeconfig from a certificate and key in <c>DIR/pki</c>.</summary>
    public string Kubeconfig(string user, string certificate, string server)
    {
        (string pem, string key) = KeyPairFiles.Read(layout, certificate);
        return Kubeconfig(user, server, pem, key);
    }

    /// <summary>Issues a client certificate that is not saved, and returns a kubeconfig with it.</summary>
    public string KubeconfigOf(string user, IReadOnlyList<string> groups, string server)
    {
        using AuthorityFiles cluster = EnsureAuthority("ca", "kapell-ca", []);
        (string certificate, string key) = cluster.Issuer.Issue(new(user, groups, CertificateUse.Client, []));
        return Kubeconfig(user, server, certificate, key);
    }

    /// <summary>Issues a client certificate with the given lifetime, and returns a kubeconfig for use on other machines.</summary>
    /// <param name="servers">See <see cref="KubeconfigText"/>.</param>
    public string KubeconfigOf(string user, IReadOnlyList<string> groups, TimeSpan life, IReadOnlyList<(string Name, string Url)> servers)
    {
        using AuthorityFiles cluster = EnsureAuthority("ca", "kapell-ca", []);
        (string certificate, string key) = cluster.Issuer.Issue(new(user, groups, CertificateUse.Client, []), life);
        return KubeconfigText.Of(user, servers, File.ReadAllText(layout.PkiFile("ca.crt")), certificate, key);
    }

    private string Kubeconfig(string user, string server, string certificate, string key) =>
        KubeconfigText.Of(user, server, File.ReadAllText(layout.PkiFile("ca.crt")), certificate, key);

    /// <summary>
    /// Loads, creates or renews a CA. The issuing CA is first in its file; earlier ones stay trusted until they expire. If the key is lost,
    /// a new CA is added, and the certificates and kubeconfigs of the old one keep working.
    /// </summary>
    private AuthorityFiles EnsureAuthority(string name, string commonName, List<string> made)
    {
        string certificateFile = layout.PkiFile(name + ".crt"), keyFile = layout.PkiFile(name + ".key");
        X509Certificate2Collection trusted = [];
        AsymmetricAlgorithm key;
        string reading = certificateFile;
        try
        {
            if (File.Exists(certificateFile))
            {
                trusted.ImportFromPemFile(certificateFile);
            }

            reading = keyFile;
            key = File.Exists(keyFile) ? PemKey.Read(File.ReadAllText(keyFile)) : ECDsa.Create(ECCurve.NamedCurves.nistP256);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw new UpException($"{reading} cannot be read: {e.Message}", HasPeers ? CopyFromPeer(Path.GetFileName(reading))
                : $"put it back from a copy, or remove it: a new CA is created, and certificates of the old one stay valid while "
                    + $"{name}.crt is there");
        }

        X509Certificate2? own = trusted.FirstOrDefault(c => CertificateAuthority.HasKey(c, key));
        if (own is not null && !IsEarly(own) && own.NotAfter.ToUniversalTime() > (time.GetUtcNow() + RenewAuthorityBefore).UtcDateTime)
        {
            return new AuthorityFiles(CertificateAuthority.Load(own, key, time), trusted, LinkTo(name, own));
        }

        if (own is null && HasPeers && (name is "ca" or "etcd-ca" || File.Exists(certificateFile) || File.Exists(keyFile)))
        {
            key.Dispose();
            throw new UpException($"{certificateFile} or its key is missing or damaged", CopyFromPeer($"{name}.crt and {name}.key"));
        }

        CertificateAuthority fresh = CertificateAuthority.Create(commonName, key, time, own);
        X509Certificate2Collection all = [fresh.Certificate,
            .. trusted.Where(c => c != own && c.NotAfter.ToUniversalTime() > time.GetUtcNow().UtcDateTime)];
        PrivateFile.Write(keyFile, Encoding.ASCII.GetBytes(fresh.KeyPem), durable);
        WritePublic(name + ".crt", string.Concat(all.Select(c => c.ExportCertificatePem() + "\n")));
        made.Add(name + (own is null ? "" : " " + Until(own)));
        return new AuthorityFiles(fresh, all, LinkTo(name, fresh.Certificate));
    }

    /// <summary>The cross-signed certificate of a CA (see <see cref="NextKeys.LinkFile"/>); empty if the CA was never rotated.</summary>
    private string LinkTo(string name, X509Certificate2 authority)
    {
        string file = layout.PkiFile(NextKeys.LinkFile(name));
        if (!File.Exists(file))
        {
            return "";
        }

        try
        {
            using X509Certificate2 link = X509Certificate2.CreateFromPem(File.ReadAllText(file));
            return link.PublicKey.ExportSubjectPublicKeyInfo().AsSpan().SequenceEqual(authority.PublicKey.ExportSubjectPublicKeyInfo())
                ? link.ExportCertificatePem() + "\n" : "";
        }
        catch (CryptographicException e)
        {
            throw new UpException($"{file} cannot be read: {e.Message}",
                "put it back from another server, or remove it: only clients that lack the current CA need it");
        }
    }

    private void EnsureLeaf(AuthorityFiles authority, string name, CertificateRequestFacts facts, List<string> made)
    {
        string file = layout.PkiFile(name + ".crt");
        string why = "";
        DateTimeOffset? since = null;
        bool isNode = facts.Use == CertificateUse.Client && facts.CommonName.StartsWith("system:node:", StringComparison.Ordinal);
        FormerStart? former = isNode ? new(layout, name) : null;
        if (File.Exists(file) && File.Exists(layout.PkiFile(name + ".key")))
        {
            try
            {
                // Components read the certificate's copy in the key's file.
                string pem = File.ReadAllText(file);
                (string copy, string keyPem) = KeyPairFiles.Read(layout, name);
                using X509Certificate2 leaf = X509Certificate2.CreateFromPem(pem);
                string[] have = CertificateNames.Of(leaf);
                CertificateSubject subject = CertificateSubject.Of(leaf);
                bool sameSubject = subject.CommonName == facts.CommonName && subject.Organizations.SequenceEqual(facts.Groups)
                    && CertificateAuthority.UseOf(leaf) == facts.Use;
                bool soon = IsEarly(leaf) || leaf.NotAfter.ToUniversalTime() <= (time.GetUtcNow() + RenewBefore).UtcDateTime;
                DateTimeOffset? reached = former?.Reached(time.GetUtcNow());
                bool isBackdated = reached > leaf.NotBefore;
                if (sameSubject && !soon && !isBackdated && copy == pem && HasKey(leaf, keyPem) && authority.Accepts(leaf)
                    && facts.AlternativeNames.All(have.Contains))
                {
                    return;
                }

                why = soon ? " " + Until(leaf) : "";
                DateTimeOffset start = isBackdated ? reached!.Value : leaf.NotBefore;
                since = sameSubject ? start : null;
                if (sameSubject && IsEarly(leaf))
                {
                    former?.Keep(leaf.NotBefore);
                }

                // Keep the earlier names and addresses, which clients may still use.
                facts = sameSubject ? facts with { AlternativeNames = [.. facts.AlternativeNames.Union(have.Take(NamesMax))] } : facts;
            }
            catch (Exception e) when (e is CryptographicException or ArgumentException or AsnContentException)
            {
                why = " (it was damaged)"; // a leaf certificate can simply be reissued
            }
        }

        (string certificate, string key) = authority.Issuer.Issue(facts, since: since);
        certificate += facts.Use.HasFlag(CertificateUse.Server) ? authority.Link : "";
        KeyPairFiles.Write(layout, name, certificate, key, durable && !IsHosted);
        made.Add(name + why);
    }

    // An interrupted start may have written only one of key and certificate.
    private static bool HasKey(X509Certificate2 leaf, string keyPem)
    {
        using ECDsa key = ECDsa.Create();
        key.ImportFromPem(keyPem);
        return CertificateAuthority.HasKey(leaf, key);
    }

    /// <summary>True if a clock that was ahead has issued the certificate. Less than a minute passes by itself.</summary>
    private bool IsEarly(X509Certificate2 certificate) => certificate.NotBefore > time.GetUtcNow().AddMinutes(1);

    private string Until(X509Certificate2 certificate)
    {
        if (IsEarly(certificate))
        {
            return "(it was not valid yet)";
        }

        DateTime end = certificate.NotAfter.ToUniversalTime();
        return string.Create(CultureInfo.InvariantCulture,
            $"({(end <= time.GetUtcNow().UtcDateTime ? "expired" : "would expire")} on {end:yyyy-MM-dd})");
    }

    private void WritePublic(string name, string content) =>
        PrivateFile.WritePublic(layout.PkiFile(name), Encoding.ASCII.GetBytes(content), durable);

    /// <param name="Link">The cross-signed certificate that servers add to their chain, for clients that trust only the previous
    /// CA.</param>
    private sealed record AuthorityFiles(CertificateAuthority Issuer, X509Certificate2Collection Trusted, string Link) : IDisposable
    {
        /// <summary>True if a trusted CA issued the certificate. After a CA rotation only the current CA is accepted.</summary>
        public bool Accepts(X509Certificate2 leaf)
        {
            byte[]? signer = leaf.Extensions.OfType<X509AuthorityKeyIdentifierExtension>().FirstOrDefault()?.KeyIdentifier?.ToArray();
            return signer is not null && (Link.Length > 0 ? [Issuer.Certificate] : Trusted).Any(
                c => CertificateAuthority.IdOf(c).SubjectKeyIdentifierBytes.Span.SequenceEqual(signer) && HasSigned(c, leaf));
        }

        public void Dispose() => Issuer.Dispose();

        /// <summary>Finds a flipped bit. Only the two kinds of signature that Kapell makes are checked.</summary>
        private static bool HasSigned(X509Certificate2 authority, X509Certificate2 leaf)
        {
            const string EcdsaSha256 = "1.2.840.10045.4.3.2", RsaSha256 = "1.2.840.113549.1.1.11";
            AsnReader parts = new AsnReader(leaf.RawDataMemory, AsnEncodingRules.BER).ReadSequence();
            byte[] signed = parts.ReadEncodedValue().ToArray();
            _ = parts.ReadEncodedValue(); // the algorithm
            byte[] signature = parts.ReadBitString(out _);
            using ECDsa? curve = authority.GetECDsaPublicKey();
            using RSA? rsa = authority.GetRSAPublicKey();
            return leaf.SignatureAlgorithm.Value switch
            {
                EcdsaSha256 =>
                    curve?.VerifyData(signed, signature, HashAlgorithmName.SHA256, DSASignatureFormat.Rfc3279DerSequence) == true,
                RsaSha256 => rsa?.VerifyData(signed, signature, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1) == true,
                _ => true,
            };
        }
    }
}
