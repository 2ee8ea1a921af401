using System.Buffers.Text;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;

namespace Kapell.Kube.Tests.Server;

/// <summary>A fake OpenID issuer that serves its discovery documents to a test server and signs tokens.</summary>
internal sealed class TestIssuer : IDisposable
{
    public const string Url = "https://hook.default.svc:10443";
    private readonly TestServer _server;
    private readonly string _path;
    private AsymmetricAlgorithm _key = RSA.Create(2048);
    private int _number;

    public TestIssuer(TestServer server, string path = "")
    {
        (_server, _path) = (server, path);
        server.Backends.Names["hook.default.svc"] = [IPAddress.Loopback];
        server.Backends.Documents[path + "/.well-known/openid-configuration"] = new JsonObject { ["issuer"] = Url + path,
            ["jwks_uri"] = $"{Url}{path}/keys" };
        ChangeKey(_key);
    }

    /// <summary>Rotates the signing key. Only the new key is published.</summary>
    public void ChangeKey(AsymmetricAlgorithm key)
    {
        _key = key;
        _number++;
        JsonObject jwk = new() { ["kid"] = "key" + _number, ["use"] = "sig" };
        if (key is RSA rsa)
        {
            RSAParameters parts = rsa.ExportParameters(false);
            (jwk["kty"], jwk["n"], jwk["e"]) = ("RSA", Base64Url.EncodeToString(parts.Modulus), Base64Url.EncodeToString(parts.Exponent));
        }
        else
        {
            ECParameters parts = ((ECDsa)key).ExportParameters(false);
            (jwk["kty"], jwk["crv"], jwk["x"], jwk["y"]) = ("EC", "P-" + key.KeySize, Base64Url.EncodeToString(parts.Q.X),
                Base64Url.EncodeToString(parts.Q.Y));
        }

        _server.Backends.Documents[_path + "/keys"] = new JsonObject { ["keys"] = new JsonArray((JsonNode)jwk) };
        _server.Time.Advance(TimeSpan.FromSeconds(11)); // past the minimum interval between key fetches
    }

    /// <summary>
    /// Returns an Authorization header with a one-hour token for the client <c>kubectl</c>. The claims extend or override these.
    /// </summary>
    public (string, string) Token(string claims, string algorithm = "RS256", string header = "{}")
    {
        JsonObject all = new()
        {
            ["iss"] = Url + _path, ["aud"] = "kubectl", ["exp"] = _server.Time.GetUtcNow().AddHours(1).ToUnixTimeSeconds(),
        };
        foreach ((string name, JsonNode? value) in JsonNode.Parse(claims)!.AsObject())
        {
            all[name] = value?.DeepClone();
        }

        JsonNode head = JsonNode.Parse(header)!;
        (head["alg"], head["kid"]) = (algorithm, "key" + _number);
        string body = $"{Encoded(head.ToJsonString())}.{Encoded(all.ToJsonString())}";
        byte[] signed = Encoding.ASCII.GetBytes(body);
        HashAlgorithmName hash = new("SHA" + algorithm[2..]);
        byte[] signature = _key is RSA rsa
            ? rsa.SignData(signed, hash, algorithm[0] == 'P' ? RSASignaturePadding.Pss : RSASignaturePadding.Pkcs1)
            : ((ECDsa)_key).SignData(signed, hash);
        return ("Authorization", $"Bearer {body}.{Base64Url.EncodeToString(signature)}");
    }

    public void Dispose() => _key.Dispose();

    private static string Encoded(string text) => Base64Url.EncodeToString(Encoding.UTF8.GetBytes(text));
}
