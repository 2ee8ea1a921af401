namespace Kapell.Base;

/// <summary>A failure that the user can mend: the reason, and the next step.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public class ProblemException(string why, string nextStep) : Exception(why + Separator + nextStep)
{
    private const string Separator = "\n  next: ";

    /// <summary>The reason, which may quote a server or a file.</summary>
    public string Why { get; } = why;

    /// <summary>A command or hint for the user.</summary>
    public string NextStep { get; } = nextStep;

    /// <summary>Formats any error for the terminal. Further lines of the reason are marked, so that none passes for a next step.</summary>
    public static string Show(Exception error) => error is ProblemException problem
        ? VisibleText.Entry(problem.Why) + Separator + problem.NextStep
        : VisibleText.Entry(error.Message);

    /// <summary>Formats any error for one line of a report.</summary>
    public static string Inline(Exception error) =>
        error is ProblemException problem ? $"{problem.Why}; {problem.NextStep}" : error.Message;
}
