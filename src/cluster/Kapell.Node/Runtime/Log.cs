using Microsoft.Extensions.Logging;

namespace Kapell.Node.Runtime;

/// <summary>The log messages of the executable itself.</summary>
internal static partial class Log
{
    [LoggerMessage(1, LogLevel.Information, "manifest request for {Host}/{Repository}:{Reference}: {Answer}")]
    public static partial void ManifestAsked(ILogger log, string host, string repository, string reference, string answer);

    [LoggerMessage(2, LogLevel.Warning, "{Message}")]
    public static partial void ImageArchive(ILogger log, string message);

    [LoggerMessage(3, LogLevel.Warning, "images for use without a registry could not be built: {Why}")]
    public static partial void ImagesNotBuilt(ILogger log, string why);

    [LoggerMessage(4, LogLevel.Warning, "another program removed the host ports of pod sandbox {Container}: they are restored")]
    public static partial void HostPortsRestored(ILogger log, string container);

    [LoggerMessage(5, LogLevel.Error, "host ports that another program removed could not be restored: {Why}")]
    public static partial void HostPortsFailed(ILogger log, string why);

    [LoggerMessage(6, LogLevel.Error, "a check of the node's daemons and their logs has failed: {Why}")]
    public static partial void WatchFailed(ILogger log, string why);
}
