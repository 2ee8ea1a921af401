using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Transport.Tokens;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// Resolves distributed claims (OpenID Connect Core, 5.6.2): the ID token names an endpoint that returns another JWT with the claim,
/// possibly from another issuer.
/// </summary>
/// <param name="remote">The HTTP client, which trusts the CAs of the ID token's issuer.</param>
/// <param name="faultOf">Verifies a token with its issuer's keys; returns the error, or null.</param>
/// <param name="time">The clock for refreshing the keys.</param>
/// <param name="log">Logs failures to fetch keys.</param>
internal sealed class DistributedClaims(RemoteServer remote, Func<Jwt, IssuerKeys, CancellationToken, ValueTask<string?>> faultOf,
    TimeProvider time, ILogger log)
{
    private const int IssuersMax = 100;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);
    private readonly ConcurrentDictionary<string, IssuerKeys> _keys = new(StringComparer.Ordinal);

    /// <summary>Fetches a distributed claim; null if the token does not list the claim as distributed.</summary>
    /// <exception cref="FormatException">The claim cannot be fetched or verified.</exception>
    public async ValueTask<JsonNode?> FindAsync(JsonObject claims, string claim, CancellationToken cancellation)
    {
        string source = claims.Object("_claim_names").Text(claim);
        if (source.Length == 0)
        {
            return null;
        }

        JsonObject place = claims.Object("_claim_sources").Object(source)
            ?? throw Wrong($"id token _claim_names contained a source {source} missing in _claims_sources");
        if (!IsSecure(place.Text("endpoint"), out Uri endpoint))
        {
            throw Wrong($"the source {source} has no endpoint with https");
        }

        try
        {
            string text = await remote.GetTextAsync(endpoint, place.Text("access_token"), Patience, cancellation);
            Jwt token = Jwt.TryParse(text.Trim()) ?? throw Wrong($"the response of {endpoint} is not a JWT");
            if (_keys.Count > IssuersMax || !IsSecure(token.Issuer, out _))
            {
                throw Wrong($"the issuer \"{token.Issuer}\" of the token at {endpoint} cannot be asked");
            }

            IssuerKeys keys = _keys.GetOrAdd(token.Issuer, issuer => new IssuerKeys(issuer, "", remote, time, log));
            return await faultOf(token, keys, cancellation) is { } fault ? throw Wrong(fault)
                : JsonObject.Create(token.Claims)![claim]?.DeepClone()
                    ?? throw Wrong($"jwt returned by distributed claim endpoint \"{endpoint}\" did not contain claim: {claim}");
        }
        catch (RemoteFailedException e)
        {
            throw Wrong($"while getting distributed claim \"{claim}\": {e.Message}");
        }
    }

    private static bool IsSecure(string text, out Uri url) => Uri.TryCreate(text, UriKind.Absolute, out url!) && url.Scheme == "https";

    private static FormatException Wrong(string why) => new("could not expand distributed claims: " + why);
}
