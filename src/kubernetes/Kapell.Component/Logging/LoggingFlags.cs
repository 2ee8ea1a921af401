using Kapell.Base;
using Microsoft.Extensions.Logging;

namespace Kapell.Component.Logging;

/// <summary>The logging flags that all of Kubernetes' components have (klog and component-base/logs).</summary>
public sealed class LoggingFlags
{
    /// <summary>The lowest <c>--v</c> at which debug lines are written.</summary>
    public const int DebugVerbosity = 4;

    private const string Unbuffered = "each line is written at once";
    private readonly FlagValue<int> _verbosity;
    private readonly FlagValue<string> _format;
    private readonly FlagValue<bool> _splitsJson, _splitsText;

    /// <summary>Registers the logging flags.</summary>
    public LoggingFlags(FlagSet flags)
    {
        flags.Group("Log");
        _verbosity = flags.Int("v", 0, $"Log verbosity; {DebugVerbosity} or higher adds debug lines.");
        _format = flags.Choice("logging-format", "text", ["text", "json"], "Log format: text, or json with one object per line.");
        _splitsJson = flags.Bool("log-json-split-stream", false, "With json: only warnings and errors go to standard error.");
        _splitsText = flags.Bool("log-text-split-stream", false, "With text: only warnings and errors go to standard error.");
        flags.NoEffect("vmodule", "", "its patterns name upstream's source files; use --v");
        flags.NoEffect("log-flush-frequency", TimeSpan.FromSeconds(5), Unbuffered);
        flags.NoEffect("log-json-info-buffer-size", "0", Unbuffered);
        flags.NoEffect("log-text-info-buffer-size", "0", Unbuffered);
    }

    /// <summary>Maps each field below <c>logging</c> in a component's configuration file to its flag.</summary>
    public static IReadOnlyDictionary<string, string> Fields { get; } = new Dictionary<string, string>
    {
        ["logging.verbosity"] = "v", ["logging.format"] = "logging-format", ["logging.vmodule"] = "vmodule",
        ["logging.options.json.splitStream"] = "log-json-split-stream", ["logging.options.text.splitStream"] = "log-text-split-stream",
        ["logging.options.json.infoBufferSize"] = "log-json-info-buffer-size",
        ["logging.options.text.infoBufferSize"] = "log-text-info-buffer-size",
    };

    /// <summary>
    /// The path of the only logging field that is not mapped to a flag. It has no effect; files give it as a duration or in nanoseconds.
    /// </summary>
    public static string FlushField => "logging.flushFrequency";

    /// <summary>The settings from the parsed flags.</summary>
    public LogSettings Settings => new(_verbosity.Value >= DebugVerbosity ? LogLevel.Debug : LogLevel.Information, _format.Value == "json",
        (_format.Value == "json" ? _splitsJson : _splitsText).Value);
}
