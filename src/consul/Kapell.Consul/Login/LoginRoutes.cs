using System.Runtime.InteropServices;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Consul.Api;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Kapell.Transport.Tokens;

namespace Kapell.Consul.Login;

/// <summary>The routes that exchange a JWT for an ACL token, and that delete such a token.</summary>
/// <param name="kubernetes">The client of -kubeconfig; null without that flag.</param>
internal sealed class LoginRoutes(ServerApi api, KubeClient? kubernetes, TimeProvider time)
{
    private const int ReviewsMax = 256; // Anybody may try to log in, and each review holds a connection.
    private readonly IssuerKeys _keys = new(time);
    private int _reviews;

    public void Add()
    {
        if (!api.Tokens.IsEnabled)
        {
            return;
        }

        AuthMethodRoutes.AddTo(api);
        api.Routes.Add("POST acl/login", (call, _, _) => LoginAsync(call with { Token = "" }));
        api.Routes.Add("POST acl/logout", (call, _, _) => api.WriteAsync(draft => Logout(draft, call.Token)));
    }

    // A string that is no valid Unicode would throw only when its claim is read.
    private static Jwt? Parse(string bearer)
    {
        if (Jwt.TryParse(bearer) is not { } jwt)
        {
            return null;
        }

        try
        {
            Fields.Parse(JsonMarshal.GetRawUtf8Value(jwt.Header));
            Fields.Parse(JsonMarshal.GetRawUtf8Value(jwt.Claims));
            return jwt;
        }
        catch (FormatException)
        {
            return null;
        }
    }

    private static Reply Logout(Draft draft, string secret)
    {
        Token token = draft.State.TokenOf(secret, draft.Now)?.As<Token>() ?? throw ConsulException.UnknownToken();
        ConsulException.DenyUnless(token.AuthMethod is not null);
        draft.DeleteToken(token);
        return Reply.True;
    }

    private async ValueTask<Reply> LoginAsync(Call call)
    {
        (string name, string bearer, Dictionary<string, string>? meta) = call.Read(static fields =>
            (fields.Text("AuthMethod"), fields.Text("BearerToken"), CatalogInput.Meta(fields.Map("Meta"), "Invalid Meta")));
        if (api.Replica?.Term is null || !await api.IsReadableAsync(call) || api.ViewFor(call) is not { } view)
        {
            return Reply.Misdirected;
        }

        Row row = view.Store[Keys.AuthMethods + name] ?? throw ConsulException.UnknownToken();
        AuthMethod method = row.As<AuthMethod>();
        JsonObject claims = await AcceptAsync(method, bearer);
        string description = "token created via login" + (meta is null ? "" : ": " + Json.Object(meta).ToJsonString());
        return await api.WriteAsync(draft =>
        {
            ConsulException.ThrowIf(draft.State[row.Key]?.ModifyIndex != row.ModifyIndex, "the auth method has just changed; log in again");
            return Reply.Of(TokenRoutes.Store(draft, Bind(draft, method, claims, description)));
        });
    }

    private async Task<JsonObject> AcceptAsync(AuthMethod method, string bearer)
    {
        Jwt? jwt = Parse(bearer);
        JwtMethod.Demand(jwt is not null, "it is no JWT");
        if (IMethodConfig.Of(method) is JwtMethod byKeys)
        {
            JwtMethod.Demand(await _keys.IsSignedAsync(jwt, method), "no key of the auth method has signed it");
            return byKeys.Accept(jwt, time.GetUtcNow());
        }

        try
        {
            ConsulException.ThrowIf(Interlocked.Increment(ref _reviews) > ReviewsMax, "too many logins are under way; try again", 429);
            return await new KubernetesMethod(method).AcceptAsync(bearer, kubernetes, time);
        }
        finally
        {
            Interlocked.Decrement(ref _reviews);
        }
    }

    private Token Bind(Draft draft, AuthMethod method, JsonObject claims, string description)
    {
        string[] selectors = IMethodConfig.Of(method).Selectors;
        string ValueOf(string variable) =>
            variable.Split('.', 2) is [var map, var name] ? claims[map].TextAt(name).ToLowerInvariant() : "";
        ILookup<string, string> names = AuthMethodRoutes.RulesOf(draft.State, method.Name)
            .Where(rule => Filter.Compile(rule.Selector, selectors)(claims))
            .Select(rule => (rule.BindType, Name: Interpolation.Expand(rule.BindName, ValueOf)))
            .Distinct()
            .ToLookup(static binding => binding.BindType, static binding => binding.Name);
        foreach (string name in names["service"].Concat(names["node"]))
        {
            JwtMethod.Demand(AclObjects.IsIdentityName(name), $"its claims give the invalid identity {GoQuote.Of(name)}");
        }

        // A rule may name a role or policy that does not exist; it then grants nothing.
        string[] Existing<T>(string table, string type)
            where T : class, ILinkable => [.. names[type].Select(name => draft.State.Named<T>(table, name)?.As<T>().ID).OfType<string>()];

        DateTime now = draft.Now.UtcDateTime;
        DateTime? end = method.MaxTokenTTL is { } life ? now + GoDuration.Parse(life) : null;
        bool isLocal = method.TokenLocality != "global";
        Token token = new(Uuid.New(), Uuid.New(), description, Existing<Policy>(Keys.Policies, "policy"), isLocal, end, now)
        {
            Roles = Existing<Role>(Keys.Roles, "role").NullIfEmpty(),
            ServiceIdentities = names["service"].Select(static name => new ServiceIdentity(name, null)).NullIfEmpty(),
            NodeIdentities = names["node"].Select(name => new NodeIdentity(name, api.Datacenter)).NullIfEmpty(),
            AuthMethod = method.Name,
        };
        JwtMethod.Demand(token is not { Policies: [], Roles: null, ServiceIdentities: null, NodeIdentities: null },
            "no binding rule grants it anything");
        return token;
    }
}
