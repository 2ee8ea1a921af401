namespace Kapell.Faults.World;

/// <summary>A guarantee was violated, or the test cannot continue; the message says which.</summary>
internal sealed class FaultsFailedException(string message) : Exception(message);
