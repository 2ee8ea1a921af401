using System.Security.Cryptography.X509Certificates;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class RenewedCertificateTests
{
    [Fact]
    public async Task The_renewed_files_of_a_mounted_Secret_are_served_and_damaged_ones_are_not()
    {
        using TestFolder secret = new();
        TestAuthority authority = new("ca", DateTimeOffset.UtcNow);
        void Mount(int version, bool isDamaged = false)
        {
            using X509Certificate2 made = authority.Sign($"CN={version}", TestAuthority.ForServers);
            string key = isDamaged ? "" : made.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem();
            string written = secret.Write($"{version}/tls.pem", $"{made.ExportCertificatePem()}\n{key}");
            File.SetLastWriteTimeUtc(written, DateTime.UnixEpoch.AddDays(version));
            File.Delete(secret.PathOf("..data"));
            Directory.CreateSymbolicLink(secret.PathOf("..data"), $"{version}");
        }

        Mount(1);
        string file = File.CreateSymbolicLink(secret.PathOf("tls.pem"), "..data/tls.pem").FullName;
        await using TestPort port = await TestPort.StartAsync(options => options with { TlsCertFile = file, TlsPrivateKeyFile = file });
        async Task AssertServesAsync(string subject)
        {
            using HttpClient client = port.Client(null, change: tls =>
                (tls.AllowTlsResume, tls.RemoteCertificateValidationCallback) = (false, (_, shown, _, _) => shown?.Subject == subject));
            Assert.Equal("ok", await client.GetStringAsync(new Uri(port.Address, "/livez"), TestContext.Current.CancellationToken));
        }

        await AssertServesAsync("CN=1");
        Mount(2);
        await AssertServesAsync("CN=2");
        Mount(3, isDamaged: true);
        await AssertServesAsync("CN=2");
    }
}
