using Kapell.Base;

namespace Kapell.Lab;

/// <summary>A lab refused a command or could not carry it out.</summary>
/// <param name="why">The reason, naming the lab or machine.</param>
/// <param name="nextStep">A suggested command or hint.</param>
public sealed class LabException(string why, string nextStep) : ProblemException(why, nextStep);
