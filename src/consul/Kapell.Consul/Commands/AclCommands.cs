using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Remote;
using Kapell.Consul.Text;
using Kapell.Storage;

namespace Kapell.Consul.Commands;

/// <summary>The commands below <c>acl</c>, and <c>login</c> and <c>logout</c>.</summary>
internal static class AclCommands
{
    private static readonly (string Field, Option Flag) Name = ("Name", new("name", "The name."));
    private static readonly (string Field, Option Flag) Description = ("Description", new("description", "A description."));

    private static readonly AclKind Tokens = new("token", "tokens", "AccessorID",
        [
            Description,
            ("AccessorID", new("accessor", "The accessor ID, a UUID (default: a random one).")),
            ("SecretID", new("secret", "The secret ID, a UUID (default: a random one).")),
            ("ExpirationTTL", new("expires-ttl", "The time until the token expires.")),
            ("Local", Option.Switch("local", "Mark the token as local to its data centre.")),
        ],
        AclLinks.OfToken);

    private static readonly AclKind Policies = new("policy", "policies", "ID",
        [Name, Description, ("Rules", new("rules", "The rules: text, @FILE, or - for standard input."))],
        [Option.Repeated("valid-datacenter", "A data centre in which the policy acts (default: all).")]);

    private static readonly AclKind Roles = new("role", "roles", "ID", [Name, Description], AclLinks.OfRole);

    private static readonly AclKind Methods = new("auth-method", "auth-methods", "Name",
        [
            Name,
            Description,
            ("Type", new("type", "The type: jwt or kubernetes.")),
            ("DisplayName", new("display-name", "A name for people.")),
            ("MaxTokenTTL", new("max-token-ttl", "The time until the tokens of logins expire.")),
            ("TokenLocality", new("token-locality", "local or global.")),
            ("Config", new("config", "The configuration as JSON: text, @FILE, or - for standard input.")),
            ("Config.Host", new("kubernetes-host", "The address of the Kubernetes API server.")),
            ("Config.CACert", new("kubernetes-ca-cert", "Its CA as PEM: text or @FILE.")),
            ("Config.ServiceAccountJWT", new("kubernetes-service-account-jwt", "A token that may review tokens: text or @FILE.")),
        ],
        []);

    private static readonly AclKind Rules = new("binding-rule", "binding-rules", "ID",
        [
            Description,
            ("AuthMethod", new("method", "The auth method's name.")),
            ("Selector", new("selector", "A filter expression on the mapped claims (default: all logins).")),
            ("BindType", new("bind-type", "service (the default), node, role or policy.")),
            ("BindName", new("bind-name", "The name of what is granted; may use ${value.NAME}.")),
        ],
        []);

    public static Command[] All { get; } =
    [
        .. new[] { Tokens, Policies, Roles, Methods, Rules }.SelectMany(static kind => kind.Commands()),
        new("acl bootstrap", "Creates the first management token.", "Failed ACL bootstrapping",
            static async run => new AclPrinter(run, "token").Print(await run.Agent.WriteAsync("PUT", "acl/bootstrap")), AclKind.Output),
        new("acl token clone", "Creates a token with the rights of another.", "Error cloning token", CloneAsync,
            [new("id", "The token's accessor ID."), new("accessor-id", "The same as -id."), Description.Flag, .. AclKind.Output]),
        new("acl set-agent-token TYPE TOKEN", "Sets a token of the agent, such as default or agent.", "Failed to set ACL token",
            SetAgentTokenAsync),
        new("login", "Exchanges a JWT for an ACL token.", "Error logging in", LoginAsync,
            new("method", "The auth method's name."),
            new("bearer-token-file", "The file with the JWT."),
            new("token-sink-file", "The file that gets the ACL token."),
            Option.Repeated("meta", "A note in the token's description, as KEY=VALUE.")),
        new("logout", "Deletes the token of a login.", "Error destroying token", static run => run.Agent.WriteAsync("POST", "acl/logout")),
    ];

    private static async Task CloneAsync(Invocation run)
    {
        AclPrinter printer = new(run, "token");
        JsonObject body = new() { ["Description"] = run["description"] };
        printer.Print(await run.Agent.WriteAsync("PUT", $"acl/token/{await Tokens.FindAsync(run)}/clone", body));
    }

    private static Task SetAgentTokenAsync(Invocation run)
    {
        string type = run[0] is "master" or "recovery" ? "agent_" + run[0] : AgentClient.Escape(run[0]);
        JsonObject body = new() { ["Token"] = Encoding.UTF8.GetString(run.Data(run[1])).Trim() };
        return run.WriteAsync("PUT", "agent/token/" + type, $"ACL token {GoQuote.Of(run[0])} set successfully", body);
    }

    private static async Task LoginAsync(Invocation run)
    {
        string method = run.Required("method"), sink = Invocation.OutputFile(run.Required("token-sink-file"));
        string bearer = await File.ReadAllTextAsync(run.Required("bearer-token-file"), run.Stopping);
        JsonObject body = new() { ["AuthMethod"] = method, ["BearerToken"] = bearer.Trim(), ["Meta"] = run.Pairs("meta") };
        DurableFile.WriteText(sink, (await run.Agent.WriteAsync("POST", "acl/login", body)).TextAt("SecretID"));
    }
}
