using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Api;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Login;

/// <summary>The routes of auth methods and their binding rules.</summary>
internal static class AuthMethodRoutes
{
    public static void AddTo(ServerApi api)
    {
        api.AddAclRead("auth-methods", static (_, _, view) =>
            Json.Array(view.Store.Range(Keys.AuthMethods).Select(static row => row.ToJson().Without("Config"))));
        api.AddAclRead("auth-method/", static (_, name, view) => view.Store[Keys.AuthMethods + name]?.ToJson());
        api.AddAclWrites("auth-method", (call, name) => call.Read(fields => PutMethod(fields, name, api)), DeleteMethod);

        api.AddAclRead("binding-rules", static (call, _, view) => Json.Array(view.Store.Range(Keys.BindingRules)
            .Where(row => call["authmethod"] is not { Length: > 0 } name || row.As<BindingRule>().AuthMethod == name)
            .Select(static row => row.ToJson())));
        api.AddAclRead("binding-rule/", static (_, id, view) => view.Store[Keys.BindingRules + id]?.ToJson());
        api.AddAclWrites("binding-rule", static (call, id) => call.Read(fields => PutRule(fields, id)),
            static (draft, id) => draft.Delete(Keys.BindingRules + id));
    }

    public static BindingRule[] RulesOf(State state, string method) =>
        [.. state.Range(Keys.BindingRules).Select(static row => row.As<BindingRule>()).Where(rule => rule.AuthMethod == method)];

    private static Func<Draft, JsonNode> PutMethod(Fields fields, string name, ServerApi api)
    {
        fields.SkipBookkeeping();
        string type = fields.OptionalText("Type") ?? "jwt";
        TimeSpan life = fields.Duration("MaxTokenTTL");
        AuthMethod method = new(fields.OptionalText("Name") ?? name, type, fields.Text("DisplayName"), fields.Text("Description"),
            life == TimeSpan.Zero ? null : GoDuration.Format(life), fields.Text("TokenLocality"),
            fields.Opaque("Config") ?? KubernetesMethod.EmptyConfig);
        IMethodConfig config = IMethodConfig.Of(method);
        return draft =>
        {
            AclObjects.CheckName("Auth Method", method.Name);
            ConsulException.ThrowIf(name.Length > 0 && name != method.Name, "AuthMethod Name in URL and payload do not match", 400);
            ConsulException.ThrowIf(method.TokenLocality is not ("" or "local" or "global"),
                "Invalid Auth Method: TokenLocality should be one of 'local' or 'global'");
            ConsulException.ThrowIf(life != TimeSpan.Zero && life < TokenRoutes.LifeMin, "MaxTokenTTL cannot be less than 1m0s");
            ConsulException.ThrowIf(draft.State.Get<AuthMethod>(Keys.AuthMethods + method.Name) is { } old && old.Type != type,
                "the Type field of an Auth Method is immutable");
            ConsulException.ThrowIf(config is KubernetesMethod { IsForOwnCluster: true } && api.Kubernetes is null,
                "Invalid Auth Method: Config.Host is required");
            config.Validate();
            draft.PutRecord(Keys.AuthMethods + method.Name, method);
            return draft.State[Keys.AuthMethods + method.Name]!.ToJson();
        };
    }

    private static void DeleteMethod(Draft draft, string name)
    {
        draft.Delete(Keys.AuthMethods + name);
        foreach (BindingRule rule in RulesOf(draft.State, name))
        {
            draft.Delete(Keys.BindingRules + rule.ID);
        }

        foreach (Row row in draft.State.Range(Keys.Tokens).Where(row => row.As<Token>().AuthMethod == name).ToArray())
        {
            draft.DeleteToken(row.As<Token>());
        }
    }

    private static Func<Draft, JsonNode> PutRule(Fields fields, string id)
    {
        fields.SkipBookkeeping();
        fields.Skip("ID");
        BindingRule given = new(id.Length > 0 ? id : Uuid.New(), fields.Text("Description"), fields.Text("AuthMethod"),
            fields.Text("Selector"), fields.Text("BindType"), fields.Text("BindName"));
        return draft =>
        {
            BindingRule? old = draft.State.Get<BindingRule>(Keys.BindingRules + id);
            ConsulException.ThrowIf(id.Length > 0 && old is null, $"cannot find binding rule {id}");
            BindingRule rule = given with { AuthMethod = old?.AuthMethod ?? given.AuthMethod };
            ConsulException.ThrowIf(given.AuthMethod.Length > 0 && given.AuthMethod != rule.AuthMethod,
                "the AuthMethod field of a Binding Rule is immutable");
            AuthMethod method = draft.State.Get<AuthMethod>(Keys.AuthMethods + rule.AuthMethod)
                ?? throw new ConsulException($"cannot find auth method with name {GoQuote.Of(rule.AuthMethod)}");
            Validate(rule, IMethodConfig.Of(method));
            draft.PutRecord(Keys.BindingRules + rule.ID, rule);
            return draft.State[Keys.BindingRules + rule.ID]!.ToJson();
        };
    }

    private static void Validate(BindingRule rule, IMethodConfig method)
    {
        ConsulException.ThrowIf(rule.BindType is not ("service" or "node" or "role" or "policy"),
            $"Invalid Binding Rule: unknown BindType {GoQuote.Of(rule.BindType)}; use service, node, role or policy");
        _ = Filter.Compile(rule.Selector, method.Selectors);
        string sample = Interpolation.Expand(rule.BindName, variable => method.Variables.Contains(variable) ? "x" : null);
        ConsulException.ThrowIf(!AclObjects.IsIdentityName(sample.ToLowerInvariant()), "Invalid Binding Rule: invalid BindName");
    }
}
