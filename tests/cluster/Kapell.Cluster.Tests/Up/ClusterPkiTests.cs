using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Component.Pki;
using Kapell.Lifecycle;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ClusterPkiTests : IDisposable
{
    private const string Address = "192.0.2.7", Service = "10.96.0.1";
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-pki-");
    private readonly FakeTimeProvider _time = new(DateTimeOffset.UtcNow);
    private readonly ClusterLayout _layout;

    public ClusterPkiTests() => _layout = new ClusterLayout(_folder.FullName);

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void A_second_start_creates_no_certificates()
    {
        Assert.NotEmpty(Ensure());
        Assert.Empty(Ensure());
    }

    [Theory]
    [InlineData("ca.key")]
    [InlineData("ca.crt")]
    [InlineData("etcd-ca.key")]
    [InlineData("sa.key")]
    public void One_of_several_servers_makes_no_key_of_its_own(string name)
    {
        Ensure();
        Directory.CreateDirectory(_layout.Conf);
        _layout.Record.Write(new MachineRecord { Servers = [new("https://a:2379", "a"), new("https://b:2379", "b")] });
        string file = _layout.PkiFile(name), intact = File.ReadAllText(file);

        File.WriteAllText(file, "damaged");
        Assert.Matches($"^copy .*{name}.* of another server", Assert.Throws<UpException>(() => Ensure()).NextStep);
        File.Delete(file);
        Assert.Matches($"^copy .*{name}.* of another server", Assert.Throws<UpException>(() => Ensure()).NextStep);

        File.WriteAllText(file, intact);
        Assert.Empty(Ensure());

        Array.ForEach(Directory.GetFiles(_layout.Pki, name.Split('.')[0] + ".*"), File.Delete);
        Assert.Matches($"^copy .*{name}.* of another server", Assert.Throws<UpException>(() => Ensure()).NextStep);
    }

    [Fact]
    public void A_certificate_with_a_flipped_bit_in_its_signature_is_issued_again()
    {
        Ensure();
        byte[] damaged = Leaf("apiserver").RawData;
        damaged[^3] ^= 1;
        File.WriteAllText(_layout.PkiFile("apiserver.crt"), PemEncoding.WriteString("CERTIFICATE", damaged));

        Assert.Equal(["apiserver"], Ensure());
    }

    [Fact]
    public void A_flipped_bit_in_the_certificate_inside_a_keys_file_is_mended()
    {
        Ensure();
        byte[] damaged = Leaf("scheduler").RawData;
        damaged[^3] ^= 1;
        string key = KeyPairFiles.Read(_layout, "scheduler").Key;
        File.WriteAllText(_layout.PkiFile("scheduler.key"), key + PemEncoding.WriteString("CERTIFICATE", damaged));

        Assert.Equal(["scheduler"], Ensure());
        Assert.Empty(Ensure());
    }

    [Theory]
    [InlineData(3000, true)]
    [InlineData(3000, false)]
    [InlineData(100, true)]
    public void Clients_of_an_existing_RSA_CA_keep_their_trust_through_renewal_and_rotation(int daysLeft, bool hasKeyId)
    {
        using RSA key = RSA.Create(2048);
        CertificateRequest request = new("CN=kubernetes", key, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        if (hasKeyId)
        {
            request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension("0102", false));
        }

        using X509Certificate2 authority = request.CreateSelfSigned(_time.GetUtcNow().AddDays(-1), _time.GetUtcNow().AddDays(daysLeft));
        Directory.CreateDirectory(_layout.Pki);
        File.WriteAllText(_layout.PkiFile("ca.crt"), authority.ExportCertificatePem() + "\n");
        File.WriteAllText(_layout.PkiFile("ca.key"), key.ExportRSAPrivateKeyPem());
        Ensure();
        Assert.Empty(Ensure());
        Assert.True(Verifies(Leaf("apiserver"), [authority]));

        new NextKeys(_layout, _time).Make("1", "");
        Assert.True(Verifies(Leaf("next/ca-link"), [authority]));
    }

    [Fact]
    public void For_twenty_years_everything_is_renewed_long_before_it_expires()
    {
        Ensure();
        X509Certificate2Collection firstAuthority = Trusted("ca");
        string tokens = File.ReadAllText(_layout.PkiFile("sa.pub"));
        for (int day = 100; day < 365 * 20; day += 100)
        {
            _time.Advance(TimeSpan.FromDays(100));
            Ensure();
            foreach (string name in (string[])["apiserver", "kubelet", "admin", "scheduler"])
            {
                X509Certificate2 leaf = Leaf(name);
                Assert.True(leaf.NotAfter.ToUniversalTime() > _time.GetUtcNow().AddDays(100).UtcDateTime, $"{name} after {day} days");
                Assert.True(Verifies(leaf, Trusted("ca")), $"{name} after {day} days");
                // A kubeconfig copied on the first day trusts only the first CA, which is valid for ten years.
                Assert.True(day >= 3650 || Verifies(leaf, firstAuthority), $"{name} after {day} days by the first authority");
            }
        }

        Assert.Equal(tokens, File.ReadAllText(_layout.PkiFile("sa.pub")));
    }

    [Fact]
    public void Tokens_stay_valid_when_the_public_key_file_is_lost()
    {
        Ensure();
        string before = File.ReadAllText(_layout.PkiFile("sa.pub"));
        File.Delete(_layout.PkiFile("sa.pub"));
        Assert.Equal(["sa.pub"], Ensure());
        Assert.Equal(before, File.ReadAllText(_layout.PkiFile("sa.pub")));
        File.Delete(_layout.PkiFile("sa.key"));
        Assert.Equal(["sa.key"], Ensure());
        string both = File.ReadAllText(_layout.PkiFile("sa.pub"));
        Assert.EndsWith(before, both, StringComparison.Ordinal);
        Assert.Equal(2 * before.Length, both.Length);
        Assert.Empty(Ensure());
    }

    [Fact]
    public void A_hosted_cluster_reissues_the_files_that_a_power_loss_has_emptied()
    {
        ClusterPki pki = new(_layout, _time) { IsHosted = true };
        pki.Ensure("n1", Address, Service);
        File.WriteAllBytes(_layout.PkiFile("apiserver.key"), []);
        File.WriteAllBytes(_layout.PkiFile("scheduler.crt"), new byte[600]);
        Assert.Equal(["apiserver (it was damaged)", "scheduler (it was damaged)"], pki.Ensure("n1", Address, Service));
    }

    [Fact]
    public void The_lost_public_key_of_an_ECDSA_token_key_is_written_again()
    {
        ClusterPki pki = new(_layout, _time) { IsHosted = true };
        pki.Ensure("n1", Address, Service);
        File.Delete(_layout.PkiFile("sa.pub"));
        Assert.Equal(["sa.pub"], pki.Ensure("n1", Address, Service));
        using ECDsa key = ECDsa.Create();
        key.ImportFromPem(File.ReadAllText(_layout.PkiFile("sa.key")));
        Assert.Equal(key.ExportSubjectPublicKeyInfoPem() + "\n", File.ReadAllText(_layout.PkiFile("sa.pub")));
    }

    [Fact]
    public void A_new_name_or_address_is_added_and_the_earlier_ones_stay()
    {
        Ensure();
        Assert.NotEmpty(new ClusterPki(_layout, _time).Ensure("other", "192.0.2.8", Service));
        foreach (string name in (string[])["n1", "other", Address, "192.0.2.8", Service, "kubernetes.default.svc", "localhost"])
        {
            Assert.True(Leaf("apiserver").MatchesHostname(name), name);
        }

        Assert.Equal("system:node:other", CertificateSubject.Of(Leaf("kubelet-client")).CommonName);
    }

    [Theory]
    [InlineData("apiserver.crt")]
    [InlineData("apiserver.key")]
    [InlineData("admin.key")]
    [InlineData("ca.crt")]
    public void A_missing_file_is_recreated_and_existing_clients_keep_working(string file)
    {
        Ensure();
        X509Certificate2Collection before = Trusted("ca");
        X509Certificate2 client = Leaf("scheduler");
        File.Delete(_layout.PkiFile(file));
        Assert.NotEmpty(Ensure());
        Assert.True(Verifies(Leaf("apiserver"), before));
        Assert.True(Verifies(client, Trusted("ca")));
        Assert.Empty(Ensure());
    }

    [Fact]
    public void Without_the_CA_key_a_new_CA_is_trusted_beside_the_old_one()
    {
        Ensure();
        X509Certificate2Collection before = Trusted("ca");
        X509Certificate2 client = Leaf("admin");
        File.Delete(_layout.PkiFile("ca.key"));
        Ensure();
        Assert.Equal(2, Trusted("ca").Count);
        Assert.True(Verifies(client, Trusted("ca"))); // old kubeconfigs still authenticate
        Assert.True(Verifies(Leaf("apiserver"), before)); // old kubeconfigs still trust the server
        _time.Advance(TimeSpan.FromDays(300));
        Assert.Contains(Ensure(), m => m.StartsWith("apiserver ", StringComparison.Ordinal));
        Assert.True(Verifies(Leaf("apiserver"), Trusted("ca")));
    }

    [Fact]
    public void A_node_that_was_removed_and_invited_again_has_a_certificate_of_a_later_time()
    {
        Ensure();
        _time.Advance(TimeSpan.FromHours(1));
        DateTime removed = _time.GetUtcNow().UtcDateTime;
        _time.Advance(TimeSpan.FromSeconds(2));
        File.Delete(_layout.PkiFile("kubelet-client.crt")); // simulates an empty data folder
        Ensure();
        Assert.True(Leaf("kubelet-client").NotBefore.ToUniversalTime() > removed);
        Assert.True(Leaf("scheduler").NotBefore.ToUniversalTime() < removed);
    }

    [Fact]
    public void A_nodes_certificate_gets_its_date_back_after_a_clock_was_behind()
    {
        Ensure();
        (DateTime joined, DateTimeOffset right) = (Leaf("kubelet-client").NotBefore, _time.GetUtcNow().AddHours(1));
        _time.AdjustTime(right.AddDays(-100));
        Ensure();
        Assert.True(Leaf("kubelet-client").NotBefore < joined.AddDays(-99));

        _time.AdjustTime(right);
        Ensure();

        Assert.Equal(joined, Leaf("kubelet-client").NotBefore);
        Assert.Empty(Ensure());
    }

    [Fact]
    public void A_key_that_does_not_match_its_certificate_is_detected()
    {
        Ensure();
        File.Copy(_layout.PkiFile("admin.key"), _layout.PkiFile("kubelet.key"), overwrite: true);
        Assert.Equal(["kubelet"], Ensure());
    }

    [Fact]
    public void A_damaged_authority_is_an_error_that_says_what_to_do()
    {
        Ensure();
        File.WriteAllText(_layout.PkiFile("ca.key"), "no key");
        UpException e = Assert.Throws<UpException>(() => { Ensure(); });
        Assert.Contains("ca.key cannot be read", e.Message, StringComparison.Ordinal);
        Assert.Contains("next: put it back", e.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("apiserver", CertificateUse.Server, "")]
    [InlineData("kubelet", CertificateUse.Server, "system:nodes")]
    [InlineData("kubelet-client", CertificateUse.Client, "system:nodes")]
    [InlineData("apiserver-kubelet-client", CertificateUse.Client, "")]
    [InlineData("admin", CertificateUse.Client, "kapell:cluster-admins")]
    internal void Each_certificate_has_one_purpose_and_the_smallest_group(string name, CertificateUse use, string group)
    {
        Ensure();
        Assert.Equal(use, CertificateAuthority.UseOf(Leaf(name)));
        Assert.Equal(group, string.Join(',', CertificateSubject.Of(Leaf(name)).Organizations));
    }

    [Fact]
    public void Certificates_are_world_readable_and_keys_are_private()
    {
        Ensure();
        foreach (string file in Directory.GetFiles(_layout.Pki))
        {
            bool open = Path.GetExtension(file) is ".crt" or ".pub"; // all other files are keys, including the encryption key
            Assert.Equal(open, File.GetUnixFileMode(file).HasFlag(UnixFileMode.OtherRead));
        }
    }

    [Fact]
    public void An_expired_certificate_is_named_with_its_date()
    {
        Ensure();
        DateTimeOffset end = _time.GetUtcNow().AddDays(365);
        _time.Advance(TimeSpan.FromDays(400));
        (bool good, IReadOnlyList<string> lines) = CertificateDates.Read(_layout, _time);
        Assert.False(good);
        Assert.Contains(lines, l => l.StartsWith($"{_layout.PkiFile("admin.crt")} expired on {end:yyyy-MM-dd}", StringComparison.Ordinal));
        Assert.Contains(Ensure(), m => m == $"admin (expired on {end:yyyy-MM-dd})");
        Assert.True(CertificateDates.Read(_layout, _time).Good);
    }

    [Theory]
    [InlineData(365)]
    [InlineData(-3650)]
    public void A_first_start_or_a_rotation_under_a_wrong_clock_leaves_valid_certificates(int days)
    {
        WrongClock wrong = new(_time) { Offset = TimeSpan.FromDays(days) };
        new ClusterPki(_layout, wrong).Ensure("n1", Address, Service);
        Ensure();
        Assert.All((string[])["apiserver", "kubelet-client"], name => Assert.True(Verifies(Leaf(name), Trusted("ca")), name));

        NextKeys next = new(_layout, wrong);
        next.Make("e1", "");
        next.Apply(Lifecycle.KeyStep.Retire);
        X509Certificate2Collection published = Trusted("ca");
        Ensure();
        Assert.All((string[])["apiserver", "kubelet-client"], name => Assert.True(Verifies(Leaf(name), published), name));
    }

    [Fact]
    public void A_pair_can_be_read_between_the_writes_of_its_two_files()
    {
        Ensure();
        string former = File.ReadAllText(_layout.PkiFile("admin.crt"));
        _time.Advance(TimeSpan.FromDays(300));
        Ensure();
        X509Certificate2 renewed = Leaf("admin");
        File.WriteAllText(_layout.PkiFile("admin.crt"), former);

        (string certificate, string key) = KeyPairFiles.Read(_layout, "admin");
        Assert.Equal(renewed, TlsCertificate.FromPem(certificate, key));
        Assert.Equal(renewed, TlsCertificate.FromPemFile(_layout.PkiFile("admin.crt"), _layout.PkiFile("admin.key")));
    }

    private IReadOnlyList<string> Ensure() => new ClusterPki(_layout, _time).Ensure("n1", Address, Service);

    private X509Certificate2 Leaf(string name) => X509Certificate2.CreateFromPem(File.ReadAllText(_layout.PkiFile(name + ".crt")));

    private X509Certificate2Collection Trusted(string name)
    {
        X509Certificate2Collection all = [];
        all.ImportFromPemFile(_layout.PkiFile(name + ".crt"));
        return all;
    }

    private bool Verifies(X509Certificate2 leaf, X509Certificate2Collection trusted)
    {
        using X509Chain chain = new();
        chain.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust;
        chain.ChainPolicy.CustomTrustStore.AddRange(trusted);
        chain.ChainPolicy.RevocationMode = X509RevocationMode.NoCheck;
        chain.ChainPolicy.VerificationTime = _time.GetUtcNow().UtcDateTime;
        return chain.Build(leaf);
    }
}
