using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using Google.Protobuf;
using Kapell.ApiServer.Authentication.Signing;
using Microsoft.AspNetCore.Builder;

namespace Kapell.Kube.Tests.Server;

/// <summary>An external signer of service account tokens on a real socket. Key 0 is RSA, the others are ECDSA.</summary>
internal sealed class TestSigner : IAsyncDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-signer");
    private readonly RSA _rsa = RSA.Create(2048);
    private readonly ECDsa[] _curves = [ECDsa.Create(ECCurve.NamedCurves.nistP256), ECDsa.Create(ECCurve.NamedCurves.nistP256)];
    private readonly WebApplication _app;

    private TestSigner() => _app = TestPlugin.Create(Socket, Answer);

    public string Socket => Path.Combine(_folder.FullName, "s");

    /// <summary>The number of the key that signs.</summary>
    public int Signing { get; set; }

    /// <summary>The numbers of the keys that FetchKeys returns.</summary>
    public IReadOnlyList<int> Listed { get; set; } = [0];

    /// <summary>The number of the key that is excluded from OIDC discovery.</summary>
    public int Excluded { get; set; } = -1;

    /// <summary>The header to send instead of the correct one.</summary>
    public string? Header { get; set; }

    public long SecondsMax { get; set; } = 7200;

    public bool IsBroken { get; set; }

    public static async Task<TestSigner> StartAsync()
    {
        TestSigner signer = new();
        await signer._app.StartAsync();
        return signer;
    }

    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync();
        _rsa.Dispose();
        Array.ForEach(_curves, static key => key.Dispose());
        _folder.Delete(recursive: true);
    }

    private IMessage Answer(string method, byte[] body) => method switch
    {
        _ when IsBroken => throw new CryptographicException("the key store is locked"),
        "/v1.ExternalJWTSigner/Metadata" => new MetadataResponse { MaxTokenExpirationSeconds = SecondsMax },
        "/v1.ExternalJWTSigner/FetchKeys" => new FetchKeysResponse { Keys = { Listed.Select(PublicKey) }, RefreshHintSeconds = 600 },
        "/v1.ExternalJWTSigner/Sign" => Sign(SignJWTRequest.Parser.ParseFrom(body).Claims),
        _ => throw new InvalidOperationException(method),
    };

    private Key PublicKey(int number) => new()
    {
        KeyId = $"key-{number}", ExcludeFromOidcDiscovery = number == Excluded,
        Key_ = ByteString.CopyFrom(number == 0 ? _rsa.ExportSubjectPublicKeyInfo() : _curves[number - 1].ExportSubjectPublicKeyInfo()),
    };

    private SignJWTResponse Sign(string claims)
    {
        string header = Base64Url.EncodeToString(
            Encoding.UTF8.GetBytes(Header ?? $$"""{"alg":"{{(Signing == 0 ? "RS256" : "ES256")}}","kid":"key-{{Signing}}","typ":"JWT"}"""));
        byte[] input = Encoding.ASCII.GetBytes($"{header}.{claims}");
        byte[] signature = Signing == 0 ? _rsa.SignData(input, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1)
            : _curves[Signing - 1].SignData(input, HashAlgorithmName.SHA256);
        return new SignJWTResponse { Header = header, Signature = Base64Url.EncodeToString(signature) };
    }
}
