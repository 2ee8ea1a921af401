namespace Kapell.Lab;

/// <summary>A lab refused a command or could not carry it out.</summary>
/// <param name="why">The reason, naming the lab or machine.</param>
/// <param name="nextStep">A suggested command or hint.</param>
public sealed class LabException(string why, string nextStep) : Exception(why + "\n  next: " + nextStep)
{
    /// <summary>The reason for the failure, without the next step.</summary>
    public string Why { get; } = why;

    /// <summary>A suggested command or hint for the user.</summary>
    public string NextStep { get; } = nextStep;
}
