using Kapell.Base;

namespace Kapell.Lab.Processes;

/// <summary>Runs system tools to completion, with a timeout, for callers that expect a <see cref="LabException"/>.</summary>
public static class Tool
{
    /// <summary>Runs a command and returns its output. A command given as one string is split at spaces.</summary>
    /// <exception cref="LabException">The tool is missing or failed.</exception>
    public static string Run(string command, string? input = null) => InLab(() => Kapell.Machines.Tool.Run(command, input));

    /// <inheritdoc cref="Run(string, string?)"/>
    public static string Run(IReadOnlyList<string> command, string? input = null) => InLab(() => Kapell.Machines.Tool.Run(command, input));

    /// <summary>Runs a command, and returns its exit code and output.</summary>
    public static (int Code, string Said) Try(IReadOnlyList<string> command, string? input = null) =>
        InLab(() => Kapell.Machines.Tool.Try(command, input));

    private static T InLab<T>(Func<T> run)
    {
        try
        {
            return run();
        }
        catch (ProblemException e)
        {
            throw new LabException(e.Why, e.NextStep);
        }
    }
}
