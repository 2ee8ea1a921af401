using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using Kapell.ApiServer.Http;

namespace Kapell.Kube.Tests.Server;

/// <summary>The key that signs service account tokens, as a file for a test's server.</summary>
internal sealed class TestTokenKey : IDisposable
{
    private readonly RSA _key = RSA.Create(2048);
    private readonly string _file = Path.GetTempFileName();

    public TestTokenKey() => File.WriteAllText(_file, _key.ExportPkcs8PrivateKeyPem());

    /// <summary>Returns options with which a server issues and accepts tokens signed by this key.</summary>
    public ServerOptions Use(ServerOptions options) => options with
    {
        ServiceAccountKeyFiles = [_file], ServiceAccountSigningKeyFile = _file, ServiceAccountIssuers = ["https://kubernetes.default.svc"],
    };

    /// <summary>Signs a token with the given claims.</summary>
    public string Sign(string claims)
    {
        string body = $"{Url("""{"alg":"RS256"}""")}.{Url(claims)}";
        byte[] signature = _key.SignData(Encoding.ASCII.GetBytes(body), HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        return $"{body}.{Base64Url.EncodeToString(signature)}";
    }

    public void Dispose()
    {
        _key.Dispose();
        File.Delete(_file);
    }

    private static string Url(string text) => Base64Url.EncodeToString(Encoding.UTF8.GetBytes(text));
}
