namespace Kapell.Scheduler.Configuration;

/// <summary>The configuration file is invalid or unreadable.</summary>
/// <param name="path">The path of the field, or of the file itself.</param>
/// <param name="problem">The description of the error.</param>
/// <param name="next">A hint on how to fix it.</param>
internal sealed class SettingsException(string path, string problem, string next) : Exception($"{path}: {problem}")
{
    public string Next { get; } = next;
}
