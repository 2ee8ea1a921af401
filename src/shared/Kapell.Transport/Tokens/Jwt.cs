using System.Buffers;
using System.Buffers.Text;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Transport.Tokens;

/// <summary>A JSON Web Token in compact form (RFC 7515, 7519), limited in size.</summary>
internal sealed class Jwt
{
    public const int BytesMax = 64 * 1024; // OIDC tokens can carry long lists of groups

    private static readonly JsonDocumentOptions ParseOptions = new() { MaxDepth = 16 };
    private static readonly JsonWriterOptions Compact = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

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

    public string Issuer => TextOf(Claims, "iss");

    public string Algorithm => TextOf(_header, "alg");

    /// <summary>The <c>kid</c> header; empty if the token has none.</summary>
    public string KeyId => TextOf(_header, "kid");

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

    /// <param name="header">The header's fields beside <c>alg</c>. Null: the key's ID.</param>
    public static string Sign(JsonObject claims, TokenKey key, JsonObject? header = null)
    {
        header ??= new JsonObject { ["kid"] = key.Id };
        header.Insert(0, "alg", key.Algorithm);
        string body = Encode(header) + "." + Encode(claims);
        return body + "." + Base64Url.EncodeToString(key.Sign(Encoding.ASCII.GetBytes(body)));
    }

    /// <summary>True if one of the keys verifies the signature. <c>kid</c> narrows the keys.</summary>
    public bool IsSignedBy(IEnumerable<TokenKey> keys)
    {
        string id = KeyId;
        return keys.Any(key => (id.Length == 0 || id == key.Id) && IsSignedBy(key));
    }

    /// <summary>The key alone determines the algorithm, which rules out <c>alg: none</c> and HMAC key confusion.</summary>
    public bool IsSignedBy(TokenKey key) =>
        Algorithm == key.Algorithm && key.Verify(Encoding.ASCII.GetBytes(_text, 0, _text.LastIndexOf('.')), _signature);

    /// <summary>The <c>aud</c> claim, which may be a string or a list of strings.</summary>
    public IReadOnlyList<string> Audiences
    {
        get
        {
            Claims.TryGetProperty("aud", out JsonElement aud);
            return aud.ValueKind switch
            {
                JsonValueKind.String => [aud.GetString()!],
                JsonValueKind.Array => [.. aud.EnumerateArray().Where(a => a.ValueKind == JsonValueKind.String)
                    .Select(a => a.GetString()!)],
                _ => [],
            };
        }
    }

    private static string TextOf(JsonElement json, string name) =>
        json.TryGetProperty(name, out JsonElement value) && value.ValueKind == JsonValueKind.String ? value.GetString()! : "";

    private static string Encode(JsonObject json)
    {
        ArrayBufferWriter<byte> bytes = new();
        using (Utf8JsonWriter writer = new(bytes, Compact))
        {
            json.WriteTo(writer);
        }

        return Base64Url.EncodeToString(bytes.WrittenSpan);
    }

    private static JsonElement Parse(ReadOnlySpan<char> part) =>
        JsonDocument.Parse(Base64Url.DecodeFromChars(part), ParseOptions).RootElement;
}
