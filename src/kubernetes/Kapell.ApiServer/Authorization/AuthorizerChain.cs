using Kapell.ApiServer.Http;
using Kapell.Base;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Authorization;

/// <summary>
/// The server's authorizers in order, from --authorization-mode or from the --authorization-config file, which is reloaded when it changes.
/// </summary>
internal sealed class AuthorizerChain : IAuthorizer
{
    // Upstream's timeout for the webhook of --authorization-webhook-config-file.
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);
    private readonly ServerContext _context;
    private readonly ILogger _log;
    private readonly Dictionary<string, IAuthorizer> _own;
    private readonly WatchedFile<AuthorizerUnion>? _file;
    private readonly AuthorizerUnion? _fixed;

    public AuthorizerChain(ServerContext context, RbacIndex index, NodeAuthorizer nodes)
    {
        (_context, _log) = (context, context.Logs.CreateLogger("Kapell.ApiServer"));
        _own = new Dictionary<string, IAuthorizer>(StringComparer.Ordinal)
        {
            ["RBAC"] = new RbacRule(index), ["Node"] = nodes, ["AlwaysAllow"] = new AlwaysAllowRule(),
            ["AlwaysDeny"] = new AlwaysDenyRule(),
        };
        ServerOptions options = context.Options;
        if (options.AuthorizationConfig.Length > 0)
        {
            _file = new WatchedFile<AuthorizerUnion>(options.AuthorizationConfig, Read, context.Time, _log);
            return;
        }

        Types = options.AuthorizationModes;
        _fixed = new AuthorizerUnion([.. Types.Select(mode => mode == AuthorizationFile.Webhook ? FromFlags(options.AuthorizationWebhook)
            : _own.GetValueOrDefault(mode)
                ?? throw new FlagException(
                    $"--authorization-mode: {mode} is not supported; choose from Node, RBAC, Webhook, AlwaysAllow, AlwaysDeny"))]);
    }

    /// <summary>The authorizer types configured at startup. A reload can add or remove only webhooks.</summary>
    public IReadOnlyList<string> Types { get; private set; } = [];

    public ValueTask<AuthorizationResult> AuthorizeAsync(AuthorizationAttributes request, CancellationToken cancellation) =>
        (_file?.Current ?? _fixed!).AuthorizeAsync(request, cancellation);

    /// <summary>Reloads the configuration file when it changes.</summary>
    public Task RunAsync(CancellationToken stopping) => _file?.RunAsync(stopping) ?? Task.CompletedTask;

    private AuthorizerUnion Read(byte[] content)
    {
        string path = _context.Options.AuthorizationConfig;
        IReadOnlyList<AuthorizerSettings> all = new AuthorizationFile(Connect).Parse(path, content);
        string[] types = [.. all.Select(static a => a.Type)];
        string[] fixedTypes = [.. Types.Where(static t => t != AuthorizationFile.Webhook)];
        if (Types.Count > 0 && !types.Where(static t => t != AuthorizationFile.Webhook).ToHashSet().SetEquals(fixedTypes))
        {
            throw new FormatException(
                $"{path}: authorizers: only authorizers of type Webhook can be added or removed at runtime; keep "
                    + $"{string.Join(", ", fixedTypes)}, or start the server again");
        }

        Types = Types.Count > 0 ? Types : types;
        return new AuthorizerUnion(
            [.. all.Select(a => a.Webhook is { } webhook ? new WebhookAuthorizer(webhook, _context.Time, _log) : _own[a.Type])]);
    }

    private WebhookAuthorizer FromFlags(WebhookOptions options) =>
        new(new WebhookRuleSettings(
            RemoteServer.FromKubeconfig("--authorization-webhook-config-file", options.ConfigFile, _context.Network, _context.Time),
            options, Patience), _context.Time, _log);

    private RemoteServer Connect(string file) => RemoteServer.FromKubeconfig("kubeConfigFile", file, _context.Network, _context.Time);
}
