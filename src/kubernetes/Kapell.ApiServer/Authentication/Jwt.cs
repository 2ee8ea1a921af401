using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// A JSON Web Token in compact form (RFC 7515, 7519), limited in size. For service account tokens the key determines the algorithm; for
/// other tokens the issuer's settings list the allowed ones.
/// </summary>
internal sealed class Jwt
{
    public const int BytesMax = 64 * 1024; // OIDC tokens can carry long lists of groups

    private static readonly JsonDocumentOptions ParseOptions = new() { MaxDepth = 16 };

    private readonly string _text;
    private readonly byte[] _signature;
    private readonly JsonElement _header;

    private Jwt(string text, JsonElement header, JsonElement claims, byte[] signature)
    {
        _text = text;
        _header = header;
        Claims = claims;
        _signature = signature;
    }

    /// <summary>The encoded token, as received.</summary>
    public string Text => _text;

    /// <summary>The claims, which must not be trusted before the signature is verified.</summary>
    public JsonElement Claims { get; }

    public string Issuer => Claims.Text("iss");

    public string Algorithm => _header.Text("alg");

    /// <summary>The <c>kid</c> header; empty if the token has none.</summary>
    public string KeyId => _header.Text("kid");

    /// <summary>The JOSE header, which must not be trusted before the signature is verified.</summary>
    public JsonElement Header => _header;

    /// <summary>Null when the text is not a JWT at all.</summary>
    public static Jwt? TryParse(string text)
    {
        if (text.Length is 0 or > BytesMax || text.Count(c => c == '.') != 2)
        {
            return null;
        }

        int first = text.IndexOf('.', StringComparison.Ordinal);
        int last = text.LastIndexOf('.');
        try
        {
            JsonElement header = Parse(text.AsSpan(0, first));
            JsonElement claims = Parse(text.AsSpan(first + 1, last - first - 1));
            return header.ValueKind == JsonValueKind.Object && claims.ValueKind == JsonValueKind.Object
                ? new Jwt(text, header, claims, Base64Url.DecodeFromChars(text.AsSpan(last + 1)))
                : null;
        }
        catch (Exception e) when (e is FormatException or JsonException)
        {
            return null;
        }
    }

    public static string Sign(JsonObject claims, TokenKey key)
    {
        JsonObject header = new() { ["alg"] = key.Algorithm, ["kid"] = key.Id };
        string body = Base64Url.EncodeToString(JsonBytes.Of(header)) + "." + Base64Url.EncodeToString(JsonBytes.Of(claims));
        return body + "." + Base64Url.EncodeToString(key.Sign(Encoding.ASCII.GetBytes(body)));
    }

    /// <summary>
    /// True if one of the keys verifies the signature. <c>kid</c> narrows the keys, and the key alone determines the algorithm, which rules
    /// out <c>alg: none</c> and HMAC key confusion.
    /// </summary>
    public bool IsSignedBy(IReadOnlyList<TokenKey> keys)
    {
        string id = _header.Text("kid");
        string algorithm = _header.Text("alg");
        byte[] signed = Encoding.ASCII.GetBytes(_text, 0, _text.LastIndexOf('.'));
        foreach (TokenKey key in keys)
        {
            if ((id.Length == 0 || id == key.Id) && algorithm == key.Algorithm && key.Verify(signed, _signature))
            {
                return true;
            }
        }

        return false;
    }

    /// <param name="verify">Called with the signing input and the signature.</param>
    public bool IsSigned(Func<byte[], byte[], bool> verify) =>
        verify(Encoding.ASCII.GetBytes(_text, 0, _text.LastIndexOf('.')), _signature);

    /// <summary>The <c>aud</c> claim, which may be a string or a list of strings.</summary>
    public IReadOnlyList<string> Audiences
    {
        get
        {
            JsonElement aud = Claims.Get("aud");
            return aud.ValueKind switch
            {
                JsonValueKind.String => [aud.GetString()!],
                JsonValueKind.Array => [.. aud.EnumerateArray().Where(a => a.ValueKind == JsonValueKind.String)
                    .Select(a => a.GetString()!)],
                _ => [],
            };
        }
    }

    private static JsonElement Parse(ReadOnlySpan<char> part) =>
        JsonDocument.Parse(Base64Url.DecodeFromChars(part), ParseOptions).RootElement;
}
