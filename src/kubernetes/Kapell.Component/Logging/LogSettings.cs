using Microsoft.Extensions.Logging;

namespace Kapell.Component.Logging;

/// <summary>The level and format of a component's log.</summary>
/// <param name="SplitsStream">Informational lines go to standard output; warnings and errors stay on standard error.</param>
public sealed record LogSettings(LogLevel Level, bool IsJson = false, bool SplitsStream = false);

/// <summary>A logger factory that can be configured after its creation, because a component's flags are parsed later.</summary>
public interface IConfigurableLogs
{
    /// <summary>Applies the level and format to the log.</summary>
    void Configure(LogSettings settings);
}
