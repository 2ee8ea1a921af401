using System.Buffers.Text;
using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>Keys of transcripts, made once for each run. They are called <c>rsa</c>, <c>256</c>, <c>384</c> and <c>521</c>.</summary>
internal static class TestKeys
{
    private static readonly ConcurrentDictionary<string, AsymmetricAlgorithm> Keys = new(StringComparer.Ordinal);

    /// <summary>The certificate of all back ends. It is valid by the real clock, which the TLS stack uses.</summary>
    public static X509Certificate2 Server { get; } =
        Request("CN=backend/hook.example/hook.default.svc/192.0.2.7").CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1),
            DateTimeOffset.UtcNow.AddDays(1));

    /// <summary>A certificate that is valid from a day before the start of a transcript until two days after it.</summary>
    public static X509Certificate2 Client(string subject) => Request(subject).CreateSelfSigned(
        new DateTimeOffset(2026, 1, 1, 0, 0, 0, TimeSpan.Zero), new DateTimeOffset(2026, 1, 4, 0, 0, 0, TimeSpan.Zero));

    /// <summary>Returns a PEM certificate signing request.</summary>
    /// <param name="subject">The subject, followed by alternative names, each after a slash.</param>
    public static string SigningRequest(string subject) => Request(subject).CreateSigningRequestPem();

    public static byte[] BinarySigningRequest(string subject) => Request(subject).CreateSigningRequest();

    /// <summary>Returns a key or certificate as PEM.</summary>
    /// <param name="name">A key, alone or with <c>,public</c> or <c>,own</c> (its algorithm's own format); <c>certificate</c>; or
    /// <c>authority</c>, a CA certificate.</param>
    public static string Pem(string name) => name.Split(',') switch
    {
        ["certificate"] => Server.ExportCertificatePem(),
        ["authority"] => AuthorityPem(),
        [var key, "public"] => Key(key).ExportSubjectPublicKeyInfoPem(),
        [var key, "own"] => Key(key) is RSA rsa ? rsa.ExportRSAPrivateKeyPem() : ((ECDsa)Key(key)).ExportECPrivateKeyPem(),
        _ => Key(name).ExportPkcs8PrivateKeyPem(),
    };

    public static JsonObject Jwk(string name)
    {
        if (Key(name) is RSA rsa)
        {
            RSAParameters open = rsa.ExportParameters(false);
            return new JsonObject { ["kty"] = "RSA", ["kid"] = name, ["n"] = Url(open.Modulus!), ["e"] = Url(open.Exponent!) };
        }

        ECPoint point = ((ECDsa)Key(name)).ExportParameters(false).Q;
        return new JsonObject { ["kty"] = "EC", ["kid"] = name, ["crv"] = "P-" + name, ["x"] = Url(point.X!), ["y"] = Url(point.Y!) };
    }

    /// <summary>Signs a JWT with these claims. <c>alg</c> (ES256 by default) and <c>kid</c> go into its header.</summary>
    public static string Sign(JsonObject claims)
    {
        string algorithm = (string?)claims["alg"] ?? "ES256";
        JsonObject header = new() { ["alg"] = algorithm, ["kid"] = claims["kid"]?.DeepClone() };
        claims.Remove("alg");
        claims.Remove("kid");
        string body = $"{Url(Encoding.UTF8.GetBytes(header.ToJsonString()))}.{Url(Encoding.UTF8.GetBytes(claims.ToJsonString()))}";
        HashAlgorithmName hash = new("SHA" + algorithm[2..]);
        byte[] signed = Encoding.ASCII.GetBytes(body);
        return body + "." + Url(algorithm[0] == 'E' ? ((ECDsa)Key(algorithm == "ES512" ? "521" : algorithm[2..])).SignData(signed, hash)
            : ((RSA)Key("rsa")).SignData(signed, hash, algorithm[0] == 'P' ? RSASignaturePadding.Pss : RSASignaturePadding.Pkcs1));
    }

    private static string Url(byte[] bytes) => Base64Url.EncodeToString(bytes);

    private static AsymmetricAlgorithm Key(string name) => Keys.GetOrAdd(name, static name =>
        name == "rsa" ? RSA.Create(2048) : ECDsa.Create(ECCurve.CreateFromFriendlyName("nistP" + name)));

    private static string AuthorityPem()
    {
        CertificateRequest request = Request("CN=authority");
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        using X509Certificate2 certificate = request.CreateSelfSigned(Server.NotBefore, Server.NotAfter);
        return certificate.ExportCertificatePem();
    }

    private static CertificateRequest Request(string subject)
    {
        string[] parts = subject.Split('/');
        CertificateRequest request = new(parts[0], (ECDsa)Key("256"), HashAlgorithmName.SHA256);
        if (parts.Length > 1)
        {
            SubjectAlternativeNameBuilder names = new();
            foreach (string name in parts[1..])
            {
                if (IPAddress.TryParse(name, out IPAddress? address))
                {
                    names.AddIpAddress(address);
                }
                else
                {
                    names.AddDnsName(name);
                }
            }

            request.CertificateExtensions.Add(names.Build());
        }

        return request;
    }
}
