using Microsoft.Extensions.Logging;

namespace Kapell.Component;

/// <summary>The log messages of this assembly.</summary>
internal static partial class Log
{
    [LoggerMessage(1, LogLevel.Warning,
        "health and metrics are not served on {Address}: {Why}. The component continues; choose another port with --secure-port")]
    public static partial void PortTaken(ILogger log, string address, string why);

    [LoggerMessage(2, LogLevel.Warning, "a client certificate failed verification: {Fault}")]
    public static partial void CertificateRefused(ILogger log, string fault);

    [LoggerMessage(3, LogLevel.Warning, "{Path} could not be answered: {Why}")]
    public static partial void RequestFailed(ILogger log, string path, string why);

    [LoggerMessage(20, LogLevel.Warning, "{Notice}")]
    public static partial void FlagWithoutEffect(ILogger log, string notice);

    [LoggerMessage(21, LogLevel.Warning,
        "the ConfigMap kube-system/extension-apiserver-authentication cannot be read: {Why}. Until it can, the port cannot verify the "
            + "cluster's client certificates; give --client-ca-file, or --authentication-skip-lookup")]
    public static partial void LookupFailed(ILogger log, string why);
}
