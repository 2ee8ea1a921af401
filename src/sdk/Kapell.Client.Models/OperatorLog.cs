using Microsoft.Extensions.Logging;

namespace Kapell.Client.Models;

internal static partial class OperatorLog
{
    [LoggerMessage(1, LogLevel.Warning, "an object is skipped until it changes: {Reason}")]
    public static partial void Skipped(ILogger log, string reason);

    [LoggerMessage(2, LogLevel.Warning, "a CustomResourceDefinition could not be installed, trying again: {Reason}")]
    public static partial void InstallFailed(ILogger log, string reason);

    [LoggerMessage(3, LogLevel.Warning, "the installed definition {Name} stays, because this program's would lose {Dropped}")]
    public static partial void DefinitionKept(ILogger log, string name, string dropped);

    [LoggerMessage(7, LogLevel.Warning, "the definition {Name} now serves only {Versions}, because this program converts no others")]
    public static partial void ServedVersionsChanged(ILogger log, string name, string versions);

    [LoggerMessage(4, LogLevel.Warning, "{Reason}; StrictSchemas would refuse this class")]
    public static partial void Unchecked(ILogger log, string reason);

    [LoggerMessage(5, LogLevel.Warning, "{Controller} works on {Key}, but its call for a {Kind} goes to the operator's namespace "
        + "{Namespace}; set UseObjectNamespace, or name the namespace with In(...)")]
    public static partial void AmbiguousNamespace(ILogger log, string controller, string key, string kind, string @namespace);

    [LoggerMessage(8, LogLevel.Warning, "deleted {Resource}/{Name}, because this release has no such webhooks")]
    public static partial void WebhooksRemoved(ILogger log, string resource, string name);

    [LoggerMessage(9, LogLevel.Warning, "another release may have left {Resource}/{Name}, which refuses writes; trying again: {Reason}")]
    public static partial void WebhooksKept(ILogger log, string resource, string name, string reason);

    [LoggerMessage(10, LogLevel.Warning, "UpdateAsync replaces a whole {Kind}, so after a rollback it removes the fields of the later "
        + "release; PatchAsync keeps them")]
    public static partial void UpdateReplaces(ILogger log, string kind);

    [LoggerMessage(6, LogLevel.Warning, "{Key} is left out of the index {Index}: {Reason}")]
    public static partial void NotIndexed(ILogger log, string key, string index, string reason);
}
