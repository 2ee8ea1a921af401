using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Kubelet;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Each request goes through a new cache, as the first one after a reboot does.</summary>
public sealed class SavedTokenTests : IDisposable
{
    private const string Issued = "the-issued-token";
    private readonly ScratchFolder _folder = new();
    private readonly X509Certificate2 _node = NewCertificate();

    [Fact]
    public async Task A_pod_gets_its_last_token_while_a_dead_webhook_blocks_the_request()
    {
        await Assert.ThrowsAsync<VolumeException>(() => RequestAsync(_node, refusal: 500));
        await RequestAsync(_node);
        Assert.Equal(Issued, await RequestAsync(_node, refusal: 500));
        Assert.DoesNotContain(Issued, File.ReadAllText(Assert.Single(SavedFiles())), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_denial_and_another_key_get_no_saved_token()
    {
        await RequestAsync(_node);
        using X509Certificate2 other = NewCertificate();
        await Assert.ThrowsAsync<VolumeException>(() => RequestAsync(_node, refusal: 403));
        await Assert.ThrowsAsync<VolumeException>(() => RequestAsync(other, refusal: 500));
    }

    [Fact]
    public async Task A_token_for_another_audience_is_not_saved()
    {
        await RequestAsync(_node, audience: "vault");
        Assert.Empty(SavedFiles());
    }

    public void Dispose()
    {
        _node.Dispose();
        _folder.Dispose();
    }

    private static X509Certificate2 NewCertificate()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=node", key, HashAlgorithmName.SHA256);
        return request.CreateSelfSigned(PodFixtures.Now, PodFixtures.Now.AddDays(1));
    }

    private string[] SavedFiles() => Directory.GetFiles(_folder.Path, "*", SearchOption.AllDirectories);

    private Task<string> RequestAsync(X509Certificate2 node, int? refusal = null, string audience = "")
    {
        TestObjects server = new() { Token = _ => new JsonObject { ["status"] = new JsonObject { ["token"] = Issued } } };
        if (refusal is { } code)
        {
            server.Token = _ => throw new StatusException(Status.InternalError("refused") with { Code = code });
        }

        KubeletOptions options = new() { NodeName = "n", RootDir = _folder.Path, PodLogsDir = "", RuntimeEndpoint = "" };
        TokenCache tokens = new(server, new SavedTokens(options, node, new TestLog()), new FakeTimeProvider(), new TestLog());
        return tokens.GetAsync(PodFixtures.Simple(), audience, 3600, TestContext.Current.CancellationToken);
    }
}
