using Kapell.Base;
using Kapell.Etcd.Server.Logging;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The flags for log level, format, outputs and rotation.</summary>
internal sealed class LogFlags
{
    private readonly FlagValue<string> _logger;
    private readonly FlagValue<string> _logLevel;
    private readonly FlagValue<IReadOnlyList<string>> _logOutputs;
    private readonly FlagValue<string> _logFormat;
    private readonly FlagValue<bool> _logRotates;
    private readonly FlagValue<string> _logRotation;

    public LogFlags(FlagSet flags)
    {
        _logger = flags.String("logger", "zap", "'zap', or 'capnslog' for columns as versions before 3.5 wrote.");
        _logLevel = flags.String("log-level", "info",
            "The least severity to log, from debug through info, warn, error and panic to fatal.");
        _logOutputs = flags.List("log-outputs", ["default"],
            "Where the log goes: any of stderr, stdout and files. 'default' is stderr.");
        _logFormat = flags.String("log-format", "json", "json for an object per line, console for columns.");
        _logRotates = flags.Bool("enable-log-rotation", false, "Rotate the file in --log-outputs, as --log-rotation-config-json says.");
        _logRotation = flags.String(
            "log-rotation-config-json", "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}",
            "When to rotate and what to keep; maxsize is in megabytes, maxage in days.");
    }

    /// <exception cref="FlagException">A logging flag is invalid.</exception>
    public LogSettings Settings() =>
        LogSettings.Parse(_logger.Value, _logLevel.Value, _logFormat.Value, _logOutputs.Value, _logRotates.Value, _logRotation.Value);
}
