using System.Net;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Kube.Tests.Server;
using Xunit;

namespace Kapell.Kube.Tests.Client;

public sealed class TrustAnchorsTests
{
    private static readonly DateTimeOffset Now = DateTimeOffset.UtcNow;
    private static readonly X509Certificate2 Root = Issue("root", null), Middle = Issue("middle", Root);
    private static readonly X509Certificate2 Leaf = Issue("leaf", Middle, TrustAnchors.ServerUsage);

    [Theory]
    [InlineData("root")]
    [InlineData("middle")]
    [InlineData("leaf")]
    public async Task Each_certificate_of_a_chain_can_be_the_bundle(string name)
    {
        X509Certificate2 anchor = new[] { Root, Middle, Leaf }.Single(c => c.Subject == "CN=" + name);
        Assert.Null(await FaultAsync(anchor, Leaf, Middle));
        Assert.Equal("x509: certificate is not valid for other", await FaultAsync(anchor, Leaf, Middle, "other"));
    }

    [Fact]
    public async Task A_chain_that_only_names_or_carries_an_anchor_is_refused()
    {
        const string Unknown = "x509: certificate signed by unknown authority";
        X509Certificate2 twin = Issue("middle", Issue("root", null)), forged = Issue("leaf", twin, TrustAnchors.ServerUsage);
        Assert.Equal(Unknown, await FaultAsync(Middle, forged, Middle));
        Assert.Equal(Unknown, await FaultAsync(Middle, forged, twin));
        Assert.Equal(Unknown, await FaultAsync(Leaf, Issue("sibling", Middle, TrustAnchors.ServerUsage), Middle));
        Assert.NotEqual(X509ChainStatusFlags.NoError, new TrustAnchors([Middle]).Verify(forged, [Middle, Root], ""));
        Assert.NotEqual(X509ChainStatusFlags.NoError, new TrustAnchors([Leaf]).Verify(Issue("child", Leaf), [Leaf], ""));
        Assert.NotEqual(X509ChainStatusFlags.NoError, new TrustAnchors([]).Verify(Root, null, ""));
    }

    [Fact]
    public void Time_and_usage_count_below_every_anchor() => Assert.All([Root, Middle, Leaf], static anchor =>
    {
        TrustAnchors trust = new([anchor]);
        Assert.Equal(X509ChainStatusFlags.NotTimeValid, trust.Verify(Leaf, [Middle], "", Now.AddDays(2).UtcDateTime));
        Assert.Equal(X509ChainStatusFlags.NotValidForUsage, trust.Verify(Leaf, [Middle], TrustAnchors.ClientUsage));
    });

    [Fact]
    public void An_expired_intermediate_is_no_anchor()
    {
        X509Certificate2 expired = Issue("middle", Root, days: -0.5);
        Assert.Equal(X509ChainStatusFlags.NotTimeValid,
            new TrustAnchors([expired]).Verify(Issue("leaf", expired, TrustAnchors.ServerUsage), [], ""));
    }

    private static async Task<string?> FaultAsync(X509Certificate2 anchor, X509Certificate2 shown, X509Certificate2 sent, string name = "")
    {
        (DuplexStream near, DuplexStream far) = DuplexStream.Pair();
        await using SslStream client = new(near), server = new(far);
        Task serving = server.AuthenticateAsServerAsync(
            new SslServerAuthenticationOptions
            {
                ServerCertificateContext = SslStreamCertificateContext.Create(shown, [sent], offline: true),
            },
            TestContext.Current.CancellationToken);
        Exception? fault = await Record.ExceptionAsync(() => client.AuthenticateAsClientAsync(
            new TrustAnchors([anchor]).Configure(new() { TargetHost = "127.0.0.1" }, name), TestContext.Current.CancellationToken));
        await near.DisposeAsync();
        await serving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        return fault is null ? null : Assert.IsType<AuthenticationException>(fault).GetBaseException().Message;
    }

    /// <param name="usage">Null for a CA.</param>
    private static X509Certificate2 Issue(string name, X509Certificate2? issuer, string? usage = null, double days = 1)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=" + name, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(usage is null, false, 0, true));
        if (usage is not null)
        {
            SubjectAlternativeNameBuilder names = new();
            names.AddIpAddress(IPAddress.Loopback);
            request.CertificateExtensions.Add(names.Build());
            request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension([new Oid(usage)], false));
        }

        using X509Certificate2 signed = request.Create(issuer?.SubjectName ?? request.SubjectName,
            X509SignatureGenerator.CreateForECDsa(issuer?.GetECDsaPrivateKey() ?? key), Now.AddDays(-1), Now.AddDays(days),
            RandomNumberGenerator.GetBytes(8));
        return signed.CopyWithPrivateKey(key);
    }
}
