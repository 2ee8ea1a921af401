using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.ApiServer.Http;
using Kapell.Cel;
using Kapell.Machinery;
using Kapell.Machinery.Settings;
using Kapell.Machinery.Structural;

namespace Kapell.ApiServer.Authentication;

/// <summary>Parses and validates an AuthenticationConfiguration.</summary>
/// <remarks>Kubernetes: apiserver/pkg/apis/apiserver/validation</remarks>
internal sealed partial class AuthenticationFile
{
    private const int IssuersMax = 64;

    /// <summary>The schema of the CEL variable <c>user</c>.</summary>
    public static readonly StructuralSchema User = StructuralSchema.Read(JsonNode.Parse("""
        {"type":"object","properties":{"username":{"type":"string"},"uid":{"type":"string"},"groups":{"type":"array","items":{"type":"string"}},
         "extra":{"type":"object","additionalProperties":{"type":"array","items":{"type":"string"}}}}}
        """)!.AsObject());

    private static readonly SettingsShape Shape = SettingsShape.Of("""
        apiVersion: string
        kind: string
        anonymous: {enabled: bool, conditions: [{path: string}]}
        jwt:
        - issuer: {url: string, discoveryURL: string, certificateAuthority: string, audiences: [string], audienceMatchPolicy: string,
            egressSelectorType: string}
          claimValidationRules: [{claim: string, requiredValue: string, expression: string, message: string}]
          userValidationRules: [{expression: string, message: string}]
          claimMappings:
            username: {claim: string, prefix: string, expression: string}
            groups: {claim: string, prefix: string, expression: string}
            uid: {claim: string, expression: string}
            extra: [{key: string, valueExpression: string}]
        """);

    private static readonly Dictionary<string, CelDeclaration> Claims = new(StringComparer.Ordinal) { ["claims"] = CelDeclaration.Any };
    private static readonly Dictionary<string, CelDeclaration> Users = new(StringComparer.Ordinal) { ["user"] = new(User) };
    private readonly List<FieldError> _errors = [];

    /// <param name="path">The file, for messages.</param>
    /// <param name="content">YAML or JSON.</param>
    /// <param name="ownIssuers">The service account issuers, which the file must not name.</param>
    /// <exception cref="FormatException">The configuration is invalid; the message lists every invalid field.</exception>
    public static AuthenticationSettings Parse(string path, ReadOnlySpan<byte> content, IReadOnlyList<string> ownIssuers) =>
        Read(ConfigurationFile.Parse(path, content, "AuthenticationConfiguration"), ownIssuers);

    /// <param name="file">The parsed configuration.</param>
    /// <param name="ownIssuers">The service account issuers, which the configuration must not name.</param>
    /// <exception cref="FormatException">The configuration is invalid; the message lists every invalid field.</exception>
    public static AuthenticationSettings Read(SettingsDocument file, IReadOnlyList<string> ownIssuers)
    {
        AuthenticationFile reading = new();
        AuthenticationSettings settings = reading.All(file.Read(Shape), ownIssuers);
        file.Demand(reading._errors);
        return settings;
    }

    private AuthenticationSettings All(JsonObject file, IReadOnlyList<string> ownIssuers)
    {
        List<(FieldPath At, JsonObject Item)> issuers = file.ItemsAt(FieldPath.Root, "jwt");
        if (issuers.Count > IssuersMax)
        {
            _errors.Add(FieldError.TooMany(FieldPath.New("jwt"), issuers.Count, IssuersMax));
        }

        JwtSettings[] all = [.. issuers.Select(i => Issuer(i.At, i.Item, ownIssuers))];
        for (int i = 0; i < all.Length; i++)
        {
            if (all.Take(i).Any(a => a.Issuer == all[i].Issuer))
            {
                _errors.Add(FieldError.Duplicate(issuers[i].At.Child("issuer", "url"), all[i].Issuer));
            }

            if (all[i].DiscoveryUrl.Length > 0 && all.Take(i).Any(a => a.DiscoveryUrl == all[i].DiscoveryUrl))
            {
                _errors.Add(FieldError.Duplicate(issuers[i].At.Child("issuer", "discoveryURL"), all[i].DiscoveryUrl));
            }
        }

        FieldPath at = FieldPath.New("anonymous");
        JsonObject? anonymous = file.Object("anonymous");
        List<string> paths = [];
        foreach ((FieldPath place, JsonObject condition) in anonymous.ItemsAt(at, "conditions"))
        {
            paths.Add(Required(place.Child("path"), condition.Text("path")));
        }

        bool isEnabled = anonymous.Bool("enabled");
        if (!isEnabled && paths.Count > 0)
        {
            _errors.Add(FieldError.InvalidWithoutValue(at.Child("conditions"),
                "enabled should be set to true when conditions are defined"));
        }

        return new AuthenticationSettings(all, anonymous is null ? null : isEnabled, paths);
    }

    private JwtSettings Issuer(FieldPath at, JsonObject json, IReadOnlyList<string> ownIssuers)
    {
        FieldPath place = at.Child("issuer");
        JsonObject issuer = json.Object("issuer") ?? [];
        string url = Required(place.Child("url"), issuer.Text("url")), discovery = issuer.Text("discoveryURL");
        Address(place.Child("url"), url);
        Address(place.Child("discoveryURL"), discovery);
        if (ownIssuers.Contains(url))
        {
            _errors.Add(FieldError.Invalid(place.Child("url"), url,
                $"URL must not overlap with disallowed issuers: [{string.Join(' ', ownIssuers)}]"));
        }

        if (discovery.Length > 0 && discovery.TrimEnd('/') == url.TrimEnd('/'))
        {
            _errors.Add(FieldError.Invalid(place.Child("discoveryURL"), discovery, "discoveryURL must be different from URL"));
        }

        if (issuer.Text("egressSelectorType").Length > 0)
        {
            _errors.Add(FieldError.Forbidden(place.Child("egressSelectorType"),
                "this server has no egress selectors and connects directly; leave the field out"));
        }

        return Mapped(at.Child("claimMappings"), json.Object("claimMappings") ?? [], new JwtSettings
        {
            Issuer = url, DiscoveryUrl = discovery,
            Authorities = Authorities(place.Child("certificateAuthority"), issuer.Text("certificateAuthority")),
            Audiences = Audiences(place, issuer), Username = new ClaimMapping("", "", null),
            RequiredClaims = RequiredClaims(at, json), ClaimRules = Rules(at, json, "claimValidationRules", Claims),
            UserRules = Rules(at, json, "userValidationRules", Users),
        }, string.Concat(json.Array("claimValidationRules")?.ToJsonString()));
    }

    private string[] Audiences(FieldPath at, JsonObject issuer)
    {
        string[] audiences = [.. issuer.Texts("audiences")];
        string policy = issuer.Text("audienceMatchPolicy");
        if (audiences.Length == 0 || audiences.Contains(""))
        {
            _errors.Add(FieldError.Required(at.Child("audiences"), "at least one audience is required, and none may be empty"));
        }

        if (audiences.Distinct().Count() < audiences.Length)
        {
            _errors.Add(FieldError.Duplicate(at.Child("audiences"), audiences.GroupBy(static a => a).First(static g => g.Count() > 1).Key));
        }

        if (policy != "MatchAny" && (audiences.Length > 1 || policy.Length > 0))
        {
            _errors.Add(FieldError.Invalid(at.Child("audienceMatchPolicy"), policy, audiences.Length > 1
                ? "audienceMatchPolicy must be MatchAny for multiple audiences"
                : "audienceMatchPolicy must be empty or MatchAny for single audience"));
        }

        return audiences;
    }

    private List<(string Claim, string Value)> RequiredClaims(FieldPath at, JsonObject json)
    {
        List<(string Claim, string Value)> required = [];
        foreach ((FieldPath place, JsonObject rule) in json.ItemsAt(at, "claimValidationRules"))
        {
            string claim = rule.Text("claim"), expression = rule.Text("expression");
            if ((claim.Length == 0) == (expression.Length == 0))
            {
                _errors.Add(claim.Length == 0 ? FieldError.Required(place, "claim or expression is required")
                    : FieldError.Invalid(place, claim, "claim and expression can't both be set"));
            }
            else if (claim.Length > 0 ? rule.Has("message") : rule.Has("requiredValue"))
            {
                _errors.Add(FieldError.InvalidWithoutValue(
                    place.Child(claim.Length > 0 ? "message" : "requiredValue"),
                    $"may not be specified when {(claim.Length > 0 ? "claim" : "expression")} is set"));
            }
            else if (claim.Length > 0)
            {
                if (required.Any(r => r.Claim == claim))
                {
                    _errors.Add(FieldError.Duplicate(place.Child("claim"), claim));
                }

                required.Add((claim, rule.Text("requiredValue")));
            }
        }

        return required;
    }

    private List<TokenRule> Rules(FieldPath at, JsonObject json, string list, Dictionary<string, CelDeclaration> known)
    {
        List<TokenRule> rules = [];
        foreach ((FieldPath place, JsonObject rule) in json.ItemsAt(at, list))
        {
            bool isOfUser = known == Users;
            string text = rule.Text("expression");
            if (text.Length == 0 && !isOfUser)
            {
                continue;
            }

            if (rules.Exists(r => r.Expression.Text == text))
            {
                _errors.Add(FieldError.Duplicate(place.Child("expression"), text));
            }
            else if (Compile(place.Child("expression"), text, known, "bool") is { } expression)
            {
                rules.Add(new TokenRule(expression, rule.Text("message")));
            }
        }

        return rules;
    }

    private JwtSettings Mapped(FieldPath at, JsonObject json, JwtSettings settings, string rules)
    {
        ClaimMapping? username = Mapping(at.Child("username"), json.Object("username"), hasPrefix: true);
        if (username is null)
        {
            _errors.Add(FieldError.Required(at.Child("username"), "claim or expression is required"));
        }

        List<(string Key, CelProgram Value)> extra = [];
        foreach ((FieldPath place, JsonObject item) in json.ItemsAt(at, "extra"))
        {
            string key = Required(place.Child("key"), item.Text("key"));
            ExtraKey(place.Child("key"), key, extra);
            if (Compile(place.Child("valueExpression"), item.Text("valueExpression"), Claims, "string") is { } value)
            {
                extra.Add((key, value));
            }
        }

        // A configuration that uses claims.email as the user name must also check claims.email_verified.
        if (username?.Expression is { } expression && Email().IsMatch(expression.Text)
            && !Verified().IsMatch(expression.Text + rules + string.Concat(extra.Select(static e => e.Value.Text))))
        {
            _errors.Add(FieldError.Invalid(
                at.Child("username", "expression"), expression.Text,
                "claims.email_verified must be used in claimMappings.username.expression or claimMappings.extra[*].valueExpression or "
                    + "claimValidationRules[*].expression " +
                "when claims.email is used in claimMappings.username.expression"));
        }

        return settings with
        {
            Username = username ?? settings.Username, Groups = Mapping(at.Child("groups"), json.Object("groups"), hasPrefix: true),
            Uid = Mapping(at.Child("uid"), json.Object("uid"), hasPrefix: false), Extra = extra,
        };
    }

    private ClaimMapping? Mapping(FieldPath at, JsonObject? json, bool hasPrefix)
    {
        string claim = json.Text("claim"), text = json.Text("expression");
        if (claim.Length > 0 && text.Length > 0)
        {
            _errors.Add(FieldError.Invalid(at, "", "claim and expression can't both be set"));
        }
        else if (claim.Length > 0 && hasPrefix && !json.Has("prefix"))
        {
            _errors.Add(FieldError.Required(at.Child("prefix"),
                "prefix is required when claim is set. It can be set to an empty string to disable prefixing"));
        }
        else if (text.Length > 0 && json.Has("prefix"))
        {
            _errors.Add(FieldError.Invalid(at.Child("prefix"), json.Text("prefix"), "may not be specified when expression is set"));
        }

        return claim.Length > 0 ? new ClaimMapping(claim, json.Text("prefix"), null)
            : text.Length > 0 && Compile(at.Child("expression"), text, Claims, "string") is { } expression
            ? new ClaimMapping("", "", expression) : null;
    }

    private void ExtraKey(FieldPath at, string key, List<(string Key, CelProgram Value)> others)
    {
        string domain = key.Split('/')[0];
        if (key.Length > 0 && (!key.Contains('/', StringComparison.Ordinal) || key.EndsWith('/')
            || Names.IsDns1123Subdomain(domain).Count > 0))
        {
            _errors.Add(FieldError.Invalid(at, key, "must be a domain-prefixed path (such as \"acme.io/foo\")"));
        }

        if (key.Any(char.IsUpper))
        {
            _errors.Add(FieldError.Invalid(at, key, "must be lowercase"));
        }

        if (("." + domain).EndsWith(".k8s.io", StringComparison.Ordinal)
            || ("." + domain).EndsWith(".kubernetes.io", StringComparison.Ordinal))
        {
            _errors.Add(FieldError.Invalid(at, key, "k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use"));
        }

        if (others.Exists(o => o.Key == key))
        {
            _errors.Add(FieldError.Duplicate(at, key));
        }
    }

    /// <summary>
    /// Compiles a CEL expression with the variables in <paramref name="known"/>, and records errors at <paramref name="at"/>.
    /// <paramref name="kind"/> is the required scalar result type; list results have no static type and pass.
    /// </summary>
    private CelProgram? Compile(FieldPath at, string text, Dictionary<string, CelDeclaration> known, string kind)
    {
        try
        {
            CelProgram? program = Required(at, text).Length == 0 ? null : CelProgram.Compile(text, known);
            if (program is { Kind: { Length: > 0 } found } && found != kind)
            {
                _errors.Add(FieldError.Invalid(at, text, $"must evaluate to {kind}, not {found}"));
            }

            return program;
        }
        catch (CelException e)
        {
            _errors.Add(FieldError.Invalid(at, text, "compilation failed: " + e.Message));
            return null;
        }
    }

    private string Required(FieldPath at, string text)
    {
        if (text.Length == 0)
        {
            _errors.Add(FieldError.Required(at, ""));
        }

        return text;
    }

    private void Address(FieldPath at, string text)
    {
        if (text.Length == 0)
        {
            return;
        }

        Uri? url = Uri.TryCreate(text, UriKind.Absolute, out Uri? read) ? read : null;
        string why = url?.Scheme != "https" ? "URL scheme must be https" : url.UserInfo.Length > 0
            ? "URL must not contain a username or password"
            : url.Query.Length > 0 ? "URL must not contain a query" : url.Fragment.Length > 0 ? "URL must not contain a fragment" : "";
        if (why.Length > 0)
        {
            _errors.Add(FieldError.Invalid(at, text, why));
        }
    }

    private X509Certificate2Collection? Authorities(FieldPath at, string pem)
    {
        X509Certificate2Collection authorities = [];
        try
        {
            authorities.ImportFromPem(pem);
        }
        catch (CryptographicException)
        {
            authorities.Clear();
        }

        if (pem.Length > 0 && authorities.Count == 0)
        {
            _errors.Add(FieldError.Invalid(at, "<omitted>", "data does not contain any valid RSA or ECDSA certificates"));
        }

        return pem.Length == 0 ? null : authorities;
    }

    [GeneratedRegex(@"\bclaims\s*\.\s*\??\s*email\b")]
    private static partial Regex Email();

    [GeneratedRegex(@"\bclaims\s*\.\s*\??\s*email_verified\b")]
    private static partial Regex Verified();
}
