namespace Kapell.Controllers.Volumes;

/// <summary>Remembers since when facts hold. A fact that a round of reconciling does not note again is forgotten.</summary>
internal sealed class LastingFacts(TimeProvider time, LastingFacts? lastRound)
{
    private readonly Dictionary<string, long> _earlier = lastRound?._since ?? [], _since = [];

    public bool IsEmpty => _since.Count == 0;

    public bool HeldBefore(string fact) => _earlier.ContainsKey(fact);

    /// <returns>For how long the fact has held.</returns>
    public TimeSpan Note(string fact) => time.GetElapsedTime(_since[fact] = _earlier.GetValueOrDefault(fact, time.GetTimestamp()));
}
