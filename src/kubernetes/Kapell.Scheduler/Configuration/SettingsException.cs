namespace Kapell.Scheduler.Configuration;

/// <summary>The configuration file is invalid or unreadable.</summary>
/// <param name="path">The path of the field; empty if the problem names its own place.</param>
/// <param name="problem">The description of the error.</param>
/// <param name="next">A hint on how to fix it.</param>
internal sealed class SettingsException(string path, string problem, string next)
    : Exception(path.Length > 0 ? $"{path}: {problem}" : problem)
{
    public string Path => path;

    public string Problem => problem;

    public string Next { get; } = next;
}
