using Microsoft.Extensions.Logging;

namespace Kapell.Client.Webhooks;

internal static partial class WebhookLog
{
    [LoggerMessage(1, LogLevel.Error, "{Webhook} failed for {Key}")]
    public static partial void Failed(ILogger log, Exception e, string webhook, string key);

    [LoggerMessage(3, LogLevel.Information, "the webhooks at {Url} answer any caller, because API servers present no credential to them; "
        + "let them change nothing, or admit only the API servers with a NetworkPolicy")]
    public static partial void Serving(ILogger log, string url);

    [LoggerMessage(2, LogLevel.Warning, "the webhooks are not registered, trying again: {Reason}")]
    public static partial void NotRegistered(ILogger log, string reason);
}
