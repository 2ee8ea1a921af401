using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Cel;
using Kapell.Cel.Values;
using Kapell.Machinery;
using Kapell.Transport.Tokens;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Authentication;

/// <summary>Verifies the JWTs of one OIDC issuer, and maps their claims to users.</summary>
/// <remarks>Kubernetes: apiserver/plugin/pkg/authenticator/token/oidc</remarks>
internal sealed class JwtAuthenticator
{
    private const long CostMax = 10_000_000;

    // The allowed clock skew for the nbf claim.
    private static readonly TimeSpan Leeway = TimeSpan.FromMinutes(1);

    private readonly JwtSettings _settings;
    private readonly DistributedClaims _elsewhere;
    private readonly TimeProvider _time;

    public JwtAuthenticator(JwtSettings settings, RemoteServer remote, TimeProvider time, ILogger log)
    {
        (_settings, _time) = (settings, time);
        Keys = new IssuerKeys(_settings.Issuer, _settings.DiscoveryUrl, remote, time, log);
        _elsewhere = new DistributedClaims(remote, FaultAsync, time, log);
    }

    public string Issuer => _settings.Issuer;

    public IssuerKeys Keys { get; }

    public async ValueTask<AuthenticationResult> AuthenticateAsync(Jwt token, CancellationToken cancellation)
    {
        if (await FaultAsync(token, Keys, cancellation) is { } fault)
        {
            return AuthenticationResult.Fail(fault);
        }

        try
        {
            JsonObject claims = JsonObject.Create(token.Claims)!;
            if (_settings.Groups is { Claim: { Length: > 0 } groups } && !claims.ContainsKey(groups)
                && await _elsewhere.FindAsync(claims, groups, cancellation) is { } found)
            {
                claims[groups] = found;
            }

            UserInfo user = UserOf(claims);
            Demand(claims, user);
            return AuthenticationResult.Of(user);
        }
        catch (Exception e) when (e is CelException or FormatException or ArgumentException) // ArgumentException: duplicate claim
        {
            return AuthenticationResult.Fail("oidc: " + e.Message);
        }
    }

    private async ValueTask<string?> FaultAsync(Jwt token, IssuerKeys keys, CancellationToken cancellation) =>
        !_settings.Algorithms.Contains(token.Algorithm)
        ? $"oidc: verify token: oidc: id token signed with unsupported algorithm, expected [{string.Join(' ', _settings.Algorithms)}] got "
            + $"\"{token.Algorithm}\""
        : await keys.FaultAsync(token, cancellation) ?? Fault(token);

    private string? Fault(Jwt token)
    {
        foreach (string claim in (string[])["exp", "nbf", "iat"])
        {
            bool isGiven = token.Claims.Get(claim).ValueKind is not (JsonValueKind.Undefined or JsonValueKind.Null);
            if (isGiven && Seconds(token.Claims, claim) is null)
            {
                return $"oidc: verify token: oidc: failed to unmarshal claims: {claim} is not a number";
            }
        }

        double now = _time.GetUtcNow().ToUnixTimeMilliseconds() / 1000.0;
        return Seconds(token.Claims, "exp") is not { } expires || now > expires ? "oidc: verify token: oidc: token is expired"
            : Seconds(token.Claims, "nbf") is { } from && now + Leeway.TotalSeconds < from
            ? "oidc: verify token: oidc: current time before the nbf (not before) time"
            : !token.Audiences.Any(_settings.Audiences.Contains)
                ? $"oidc: verify token: oidc: expected audience in [{string.Join(' ', _settings.Audiences)}] got "
                    + $"[{string.Join(' ', token.Audiences)}]" : null;
    }

    // Upstream reads times as Go's json.Number, which may be quoted.
    private static double? Seconds(JsonElement claims, string name)
    {
        const NumberStyles Style = NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;
        bool isNumber = double.TryParse(claims.Get(name).ToString(), Style, CultureInfo.InvariantCulture, out double seconds);
        return isNumber && double.IsFinite(seconds) ? seconds : null;
    }

    private UserInfo UserOf(JsonObject claims)
    {
        if (_settings.Username.Claim == "email" && claims.ContainsKey("email_verified") && claims["email_verified"].AsBool() != true)
        {
            throw new FormatException("email not verified");
        }

        Dictionary<string, IReadOnlyList<string>> extra = new(StringComparer.Ordinal);
        foreach ((string key, CelProgram value) in _settings.Extra)
        {
            if (Texts(Run(value, "claims", JsonValues.Of(claims)), key) is { Length: > 0 } texts)
            {
                extra[key] = texts;
            }
        }

        string name = One(_settings.Username, claims, "username");
        return new UserInfo
        {
            Name = name.Length > 0 ? _settings.Username.Prefix + name : throw new FormatException("the username is empty"),
            Uid = _settings.Uid is { } uid ? One(uid, claims, "uid") : "", Extra = extra,
            Groups = _settings.Groups is not { } groups ? []
                : [.. Texts(groups.Expression is { } expression ? Run(expression, "claims", JsonValues.Of(claims))
                    : JsonValues.Of(claims[groups.Claim]), "groups").Select(g => groups.Prefix + g)],
        };
    }

    private void Demand(JsonObject claims, UserInfo user)
    {
        foreach ((string claim, string value) in _settings.RequiredClaims)
        {
            if (!claims.ContainsKey(claim))
            {
                throw new FormatException($"required claim {claim} not present in ID token");
            }

            if (claims[claim].AsText() is not { } found || found != value)
            {
                throw new FormatException($"required claim {claim} value does not match. Got = {claims[claim].AsText()}, want = {value}");
            }
        }

        Demand(_settings.ClaimRules, "claims", JsonValues.Of(claims), "claim validation expression");
        if (_settings.UserRules.Count > 0)
        {
            JsonObject json = UserJson.Of(user);
            json.ObjectOrNew("extra");
            json["uid"] = user.Uid;
            Demand(_settings.UserRules, "user", JsonValues.Of(json, AuthenticationFile.User), "user info validation rule");
        }
    }

    private static void Demand(IReadOnlyList<TokenRule> rules, string name, object? value, string what)
    {
        foreach (TokenRule rule in rules)
        {
            if (Run(rule.Expression, name, value) is not true)
            {
                throw new FormatException(
                    $"error evaluating {what}: validation expression '{rule.Expression.Text}' "
                        + $"failed{(rule.Message.Length > 0 ? ": " + rule.Message : "")}");
            }
        }
    }

    private static string One(ClaimMapping mapping, JsonObject claims, string what) =>
        (mapping.Expression is { } expression ? Run(expression, "claims", JsonValues.Of(claims)) as string : claims[mapping.Claim].AsText())
        ?? throw new FormatException(
            mapping.Expression is null ? $"parse {what} claims \"{mapping.Claim}\": claim not present, or no text"
                : $"{what} claim expression must return a string");

    /// <summary>Reads a value that is a string, a list of strings or null. Empty strings are dropped.</summary>
    private static string[] Texts(object? value, string what) => value switch
    {
        null or "" => [],
        string one => [one],
        IReadOnlyList<object?> list when list.All(static i => i is string) => [.. list.Cast<string>().Where(static s => s.Length > 0)],
        _ => throw new FormatException($"{what}: the value must be a string or a list of strings"),
    };

    private static object? Run(CelProgram program, string name, object? value) =>
        program.Run(new Dictionary<string, Func<object?>>(StringComparer.Ordinal) { [name] = () => value }, CostMax, out _);
}
