using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Controllers.BootstrapTokens;
using Kapell.Core.Tokens;
using Kapell.Kube.Tests.Server;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Joining;

/// <summary>
/// Tests invitations against a real API server, with a data folder that has its CA. The test acts as the bootstrap signer.
/// </summary>
public sealed class InvitationTests : IAsyncLifetime
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private static readonly TimeSpan Life = TimeSpan.FromHours(1);
    private static readonly NodeSettings Settings = new() { ClusterCidr = "10.244.0.0/16", ServiceCidr = "10.96.0.0/12", Disabled = [],
        SeccompDefault = false };
    private readonly ClusterLayout _layout = new(Directory.CreateTempSubdirectory("kapell-invite-").FullName);
    private readonly CancellationTokenSource _stopping = new();
    private TestPort? _port;
    private KubeClient? _client;
    private Task _signing = Task.CompletedTask;

    private TestPort Port => _port!; // set before each test

    private KubeClient Client => _client!; // set before each test

    public async ValueTask InitializeAsync()
    {
        _port = await TestPort.StartAsync(static o => o with { EnableBootstrapTokenAuth = true });
        Directory.CreateDirectory(_layout.Pki);
        await File.WriteAllTextAsync(_layout.PkiFile("ca.crt"), Port.Authority.Pem, None);
        await WriteAsync("super-admin", "O=system:masters, CN=kapell-up", TestAuthority.ForClients);
        await WriteAsync("apiserver", "CN=kube-apiserver", TestAuthority.ForServers);
        _client = new KubeClient(
            new RestConfig { Server = Port.Address, Authorities = [X509Certificate2.CreateFromPem(Port.Authority.Pem)],
                BearerToken = "admin" }, TimeProvider.System);
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _signing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stopping.Dispose();
        _client?.Dispose();
        await Port.DisposeAsync();
        Directory.Delete(_layout.DataDir, recursive: true);
    }

    [Fact]
    public async Task The_printed_join_command_finds_the_cluster()
    {
        _signing = SignAsync();
        JoinCommandLine first = await InviteAsync(Settings);
        Assert.Equal($"kapell join https://127.0.0.1:{Port.Address.Port} --token {first.Token} --ca-hash {first.AuthorityHash}",
            first.Reveal());

        // After a restart with other settings, the next invitation publishes them, and the first invitation stays valid.
        JoinCommandLine second = await InviteAsync(Settings with { SeccompDefault = true });
        Assert.NotEqual(first.Token, second.Token);
        await SignedByAsync(first.Token);
        ClusterFacts facts = await ClusterFinder.FindAsync(new Uri(first.Server), first.Token, first.AuthorityHash, TimeProvider.System,
            None);
        Assert.True(facts.Settings.SeccompDefault);

        // The bootstrap token may request a node certificate, but may not list nodes.
        using KubeClient newcomer = new(
            new RestConfig { Server = Port.Address, Authorities = Client.Config.Authorities, BearerToken = first.Token },
            TimeProvider.System);
        Assert.Empty((await newcomer.ListAsync(Resources.CertificateSigningRequests, "", None)).Items);
        Assert.Equal(403, (await Assert.ThrowsAsync<StatusException>(() => newcomer.ListAsync(Resources.Nodes, "", None))).Code);
    }

    [Fact]
    public async Task An_address_that_the_certificate_does_not_name_is_refused_before_anything_is_made()
    {
        UpException e = await Assert.ThrowsAsync<UpException>(() => InviteAsync(Settings, new Uri("https://cluster.example:6443")));
        Assert.Contains("does not name cluster.example", e.Message, StringComparison.Ordinal);
        Assert.Empty((await Client.ListAsync(Resources.Secrets, "kube-system", None)).Items);
    }

    [Fact]
    public async Task A_missing_bootstrap_signer_is_reported()
    {
        UpException e = await Assert.ThrowsAsync<UpException>(() => InviteAsync(Settings));
        Assert.Contains("does not accept the new token", e.Message, StringComparison.Ordinal);
        Assert.Contains("does not know token", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Nodes_get_rights_only_for_parts_that_the_cluster_has()
    {
        Assert.Equal(["read core nodes", "get /kapell/programs/*", "get /kapell/tunnel"],
            Grant.Workers(["proxy", "local-path", "dns"]).Rules);
        Assert.Contains("read networking.k8s.io networkpolicies", Grant.Workers(["local-path"]).Rules);
        Assert.DoesNotContain("read networking.k8s.io networkpolicies", Grant.Workers(["network-policies"]).Rules);
    }

    private Task<JoinCommandLine> InviteAsync(NodeSettings settings, Uri? server = null) =>
        new Invitation(_layout, Port.Address.Port, settings,
            TimeProvider.System) { PatienceMax = _signing.IsCompleted ? TimeSpan.FromSeconds(1) : TimeSpan.FromSeconds(30) }
            .MakeAsync(server, Life, None);

    private async Task WriteAsync(string name, string subject, string usage)
    {
        using X509Certificate2 certificate = Port.Authority.Sign(subject, usage);
        using ECDsa key = certificate.GetECDsaPrivateKey()!; // the test CA has an ECDSA key
        await File.WriteAllTextAsync(_layout.PkiFile(name + ".crt"), certificate.ExportCertificatePem(), None);
        await File.WriteAllTextAsync(_layout.PkiFile(name + ".key"), key.ExportPkcs8PrivateKeyPem(), None);
    }

    private async Task SignedByAsync(string token)
    {
        await Wait.UntilAsync(async () =>
            ClusterInfo.IsSigned(await Client.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, None), BootstrapToken.Parse(token)!) == true);
    }

    private async Task SignAsync()
    {
        while (true)
        {
            try
            {
                KubeObject info = await Client.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, _stopping.Token);
                KubeList secrets = await Client.ListAsync(Resources.Secrets, BootstrapToken.Namespace, _stopping.Token);
                if (ClusterInfoSigner.Signed(info, secrets.Items.Select(BootstrapToken.Of).OfType<BootstrapToken>(),
                    TimeProvider.System.GetUtcNow()) is JsonObject signed)
                {
                    await Client.UpdateAsync(Resources.ConfigMaps, ClusterInfo.Key, signed, _stopping.Token);
                }
            }
            catch (StatusException e) when (e.IsNotFound || e.IsConflict)
            {
                // cluster-info does not exist yet, or the invitation updated it concurrently.
            }

            await Task.Delay(10, _stopping.Token);
        }
    }
}
