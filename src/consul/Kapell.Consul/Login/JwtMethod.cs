using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Kapell.Transport.Tokens;

namespace Kapell.Consul.Login;

/// <summary>The <c>Config</c> of an auth method of type jwt: whose tokens it accepts, and which claims its binding rules see.</summary>
internal sealed class JwtMethod : IMethodConfig
{
    private static readonly TimeSpan LeewayDefault = TimeSpan.FromSeconds(150), SkewDefault = TimeSpan.FromSeconds(60);

    private readonly string? _issuer;
    private readonly string[] _audiences, _algorithms, _publicKeys;
    private readonly Dictionary<string, string> _values, _lists;
    private readonly double _expirationLeeway, _notBeforeLeeway, _skew; // seconds

    /// <exception cref="FormatException">A setting is unknown or invalid.</exception>
    public JwtMethod(AuthMethod method)
    {
        Fields config = new([method.Config], isConfiguration: false, "Config.");
        _publicKeys = config.Texts("JWTValidationPubKeys");
        KeysUrl = config.OptionalText("JWKSURL");
        DiscoveryUrl = config.OptionalText("OIDCDiscoveryURL");
        CaCertificate = config.OptionalText(DiscoveryUrl is null ? "JWKSCACert" : "OIDCDiscoveryCACert");
        _issuer = config.OptionalText("BoundIssuer") ?? DiscoveryUrl;
        _audiences = config.Texts("BoundAudiences");
        _values = config.Map("ClaimMappings") ?? [];
        _lists = config.Map("ListClaimMappings") ?? [];
        _expirationLeeway = Seconds(config, "ExpirationLeeway", LeewayDefault);
        _notBeforeLeeway = Seconds(config, "NotBeforeLeeway", LeewayDefault);
        _skew = Seconds(config, "ClockSkewLeeway", SkewDefault);
        _algorithms = config.Texts("JWTSupportedAlgs");
        config.RefuseUnread();
    }

    public string? KeysUrl { get; }

    public string? DiscoveryUrl { get; }

    /// <summary>The CA bundle for the URL, as PEM; null for the system's.</summary>
    public string? CaCertificate { get; }

    public string[] Variables => [.. _values.Values.Select(static name => "value." + name)];

    public string[] Selectors => [.. Variables, .. _lists.Values.Select(static name => "list." + name)];

    public static bool IsHttpUrl(string? text) => Uri.TryCreate(text, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https";

    public void Validate()
    {
        string[] urls = [.. new[] { KeysUrl, DiscoveryUrl }.OfType<string>()];
        ConsulException.ThrowIf(urls.Length + Math.Sign(_publicKeys.Length) != 1,
            "Invalid Auth Method: exactly one of 'JWTValidationPubKeys', 'JWKSURL', or 'OIDCDiscoveryURL' must be set");
        ConsulException.ThrowIf(!urls.All(IsHttpUrl), "Invalid Auth Method: the URL must begin with http:// or https://");
        ConsulException.ThrowIf(_algorithms.Except(IssuerKey.Algorithms).Any(),
            $"Invalid Auth Method: JWTSupportedAlgs may name {string.Join(", ", IssuerKey.Algorithms)}");
        ConsulException.ThrowIf(Selectors.Distinct().Count() < Selectors.Length, "Invalid Auth Method: two claims map to one name");
        try
        {
            _ = ConfiguredKeys();
            using X509Certificate2? authority = CaCertificate is null ? null : X509Certificate2.CreateFromPem(CaCertificate);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw new ConsulException($"Invalid Auth Method: a public key or CA certificate cannot be read: {e.Message}");
        }
    }

    public TokenKey[] ConfiguredKeys() => [.. _publicKeys.Select(PemKey.Read)
        .SelectMany(static key => TokenKey.AlgorithmsOf(key).Select(algorithm => new TokenKey(key, algorithm: algorithm)))];

    /// <summary>Checks a token whose signature has been verified, and returns its mapped claims as the maps value and list.</summary>
    /// <exception cref="ConsulException">The method does not accept the token.</exception>
    public JsonObject Accept(Jwt token, DateTimeOffset now)
    {
        Demand(_algorithms.Length == 0 || _algorithms.Contains(token.Algorithm), "its algorithm is not in JWTSupportedAlgs");
        Demand(_issuer is null || token.Issuer == _issuer, "its issuer is not BoundIssuer");
        Demand(_audiences.Length + token.Audiences.Count == 0 || token.Audiences.Intersect(_audiences).Any(),
            "its audience is not in BoundAudiences");
        CheckTimes(token, now.ToUnixTimeSeconds());

        JsonObject values = [], lists = [];
        foreach ((string claim, string name) in _values)
        {
            if (Find(token.Claims, claim) is { } value)
            {
                values[name] = Scalar(value, claim);
            }
        }

        foreach ((string claim, string name) in _lists)
        {
            if (Find(token.Claims, claim) is { } value)
            {
                lists[name] = Json.Array(Fields.Flat(value).Select(item => Scalar(item, claim)));
            }
        }

        return new JsonObject { ["value"] = values, ["list"] = lists };
    }

    public static void Demand([DoesNotReturnIf(false)] bool isValid, string reason) =>
        ConsulException.ThrowIf(!isValid, $"Permission denied: the bearer token is refused: {reason}", 403);

    // A leeway of zero means the default, and a negative one means none.
    private static double Seconds(Fields config, string name, TimeSpan otherwise)
    {
        TimeSpan leeway = config.Duration(name);
        return leeway == TimeSpan.Zero ? otherwise.TotalSeconds : Math.Max(0, leeway.TotalSeconds);
    }

    private static string Scalar(JsonElement value, string claim)
    {
        Demand(value.ValueKind is not (JsonValueKind.Array or JsonValueKind.Object), $"its claim {claim} is no string, number or boolean");
        return value.ValueKind == JsonValueKind.String ? value.GetString()! : value.GetRawText();
    }

    /// <param name="claim">A claim's name, or a JSON pointer (RFC 6901).</param>
    private static JsonElement? Find(JsonElement json, string claim)
    {
        static string Unescape(string step) =>
            step.Replace("~1", "/", StringComparison.Ordinal).Replace("~0", "~", StringComparison.Ordinal);

        foreach (string step in claim.StartsWith('/') ? claim[1..].Split('/').Select(Unescape) : [claim])
        {
            if (json.ValueKind == JsonValueKind.Array && int.TryParse(step, CultureInfo.InvariantCulture, out int position))
            {
                json = json.EnumerateArray().ElementAtOrDefault(position);
            }
            else if (json.ValueKind != JsonValueKind.Object || !json.TryGetProperty(step, out json))
            {
                return null;
            }
        }

        return json.ValueKind is JsonValueKind.Null or JsonValueKind.Undefined ? null : json;
    }

    private static double? TimeOf(Jwt token, string claim)
    {
        JsonElement? value = Find(token.Claims, claim);
        Demand(value is null or { ValueKind: JsonValueKind.Number }, $"its claim {claim} is no number");
        return value?.GetDouble();
    }

    // The leeways stand in for missing claims, so that no token is valid forever.
    private void CheckTimes(Jwt token, long now)
    {
        double? begins = TimeOf(token, "nbf") ?? TimeOf(token, "iat");
        double? ends = TimeOf(token, "exp") ?? begins + _expirationLeeway;
        Demand(ends is not null, "it has none of the claims exp, nbf and iat");
        Demand(now - _skew < ends, "it has expired");
        Demand(now + _skew >= (begins ?? ends - _notBeforeLeeway), "it is not valid yet");
    }
}
