using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Http;

/// <summary>The API server's log messages, except those of storage.</summary>
internal static partial class HttpLog
{
    [LoggerMessage(4001, LogLevel.Error, "a request failed inside the server: {Verb} {Path}")]
    public static partial void Failed(ILogger log, string verb, string path, Exception exception);

    [LoggerMessage(4002, LogLevel.Warning, "start-up step {Name} failed and is tried again: {Why}")]
    public static partial void HookFailed(ILogger log, string name, string why);

    [LoggerMessage(4009, LogLevel.Warning, "--runtime-config names {Api}, which this server does not know")]
    public static partial void UnknownApi(ILogger log, string api);

    [LoggerMessage(4003, LogLevel.Error, "background task {Name} failed and is started again")]
    public static partial void BackgroundFailed(ILogger log, string name, Exception exception);

    [LoggerMessage(4005, LogLevel.Warning, "{Fault}; requests with this certificate need other credentials")]
    public static partial void CertificateRefused(ILogger log, string fault);

    [LoggerMessage(4004, LogLevel.Information, "serving on {Address}")]
    public static partial void Serving(ILogger log, string address);

    [LoggerMessage(4010, LogLevel.Error, "the custom resource definition {Name} could not be processed")]
    public static partial void DefinitionFailed(ILogger log, string name, Exception exception);

    [LoggerMessage(4006, LogLevel.Information, "{File} has changed and was read again")]
    public static partial void SettingsRead(ILogger log, string file);

    [LoggerMessage(4007, LogLevel.Error, "{File} has changed and is invalid, so the previous settings stay in effect; correct it: {Why}")]
    public static partial void SettingsKept(ILogger log, string file, string why);

    [LoggerMessage(4008, LogLevel.Error, "{Part}: {Why}")]
    public static partial void RemoteFailed(ILogger log, string part, string why);

    [LoggerMessage(4108, LogLevel.Warning, "ignored: {Fault}")]
    public static partial void SettingIgnored(ILogger log, string fault);
}
