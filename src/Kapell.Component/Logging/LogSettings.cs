using Microsoft.Extensions.Logging;

namespace Kapell.Component.Logging;

/// <summary>The level and format of a component's log.</summary>
/// <param name="SplitsStream">Informational lines go to standard output; warnings and errors stay on standard error.</param>
public sealed record LogSettings(LogLevel Level, bool IsJson = false, bool SplitsStream = false);

/// <summary>A log that takes its settings from the component's flags, which are parsed after the log is made.</summary>
public interface IConfigurableLogs
{
    void Configure(LogSettings settings);
}
