using Microsoft.Extensions.Logging;

namespace Kapell.Client.Models;

internal static partial class OperatorLog
{
    [LoggerMessage(1, LogLevel.Warning, "an object is skipped until it changes: {Reason}")]
    public static partial void Skipped(ILogger log, string reason);

    [LoggerMessage(2, LogLevel.Warning, "a CustomResourceDefinition could not be installed, trying again: {Reason}")]
    public static partial void InstallFailed(ILogger log, string reason);
}
