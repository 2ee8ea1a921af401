using Kapell.Base;

namespace Kapell.Scheduler.Extenders;

/// <summary>An extender returned an error or could not be reached.</summary>
internal sealed class ExtenderException(string message) : Exception(message), IExpectedFailure;
