namespace Kapell.Raft;

/// <summary>
/// The leader's log proves that this member's lacks or contradicts committed entries: some member's disk went back to an older copy. The
/// member must stop, and can only join again as a new one.
/// </summary>
public sealed class OutdatedLogException(string message) : Exception(message);
