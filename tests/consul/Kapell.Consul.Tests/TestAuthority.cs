using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.Consul.Tests;

/// <summary>An operator's CA. Its methods write files into an agent's folder, and return the settings that name them.</summary>
internal sealed class TestAuthority : IDisposable
{
    private readonly X509Certificate2 _ca;

    public TestAuthority()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        _ca = ServingCertificate.Request("CN=ca", ["ca"], key, isAuthority: true)
            .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
    }

    public string Trust(TestAgent agent) => Write(agent, "ca", _ca.ExportCertificatePem());

    public string Issue(TestAgent agent, string role)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 own = ServingCertificate.Request("CN=" + role, [role + ".dc1.consul"], key, isAuthority: false)
            .Create(_ca, _ca.NotBefore, _ca.NotAfter, [1]);
        return Trust(agent) + Write(agent, "cert", own.ExportCertificatePem()) + Write(agent, "key", key.ExportPkcs8PrivateKeyPem());
    }

    public string Pem => _ca.ExportCertificatePem();

    public X509Certificate2 Serving(params string[] names)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 own = ServingCertificate.Request("CN=target", names, key, isAuthority: false)
            .Create(_ca, _ca.NotBefore, _ca.NotAfter, [2]);
        return own.CopyWithPrivateKey(key);
    }

    public void Dispose() => _ca.Dispose();

    private static string Write(TestAgent agent, string name, string pem)
    {
        File.WriteAllText(Path.Combine(agent.Folder, name), pem);
        return $"{name}_file = \"{agent.Folder}/{name}\"\n";
    }
}
