using Microsoft.Extensions.Logging;

namespace Kapell.Transport;

/// <summary>The log messages of this project.</summary>
internal static partial class TransportLog
{
    [LoggerMessage(6, LogLevel.Error, "the DNS query for {Name} failed")]
    public static partial void QuestionFailed(ILogger log, Exception e, string name);
}
