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
        _logLevel = flags.String("log-level", "info", "Configures log level. Only supports debug, info, warn, error, panic, or fatal.");
        _logOutputs = flags.List("log-outputs", ["default"],
            "Specify 'stdout' or 'stderr' to skip journald logging, or list of comma separated output targets.");
        _logFormat = flags.String("log-format", "json", "Configures log format. Only supports json, console.");
        _logRotates = flags.Bool("enable-log-rotation", false, "Enable log rotation of a single log-outputs file target.");
        _logRotation = flags.String(
            "log-rotation-config-json", "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}",
            "Configures log rotation: MaxSize in megabytes, MaxAge in days, MaxBackups, LocalTime, Compress.");
    }

    /// <exception cref="FlagException">A logging flag is invalid.</exception>
    public LogSettings Settings() =>
        LogSettings.Parse(_logger.Value, _logLevel.Value, _logFormat.Value, _logOutputs.Value, _logRotates.Value, _logRotation.Value);
}
