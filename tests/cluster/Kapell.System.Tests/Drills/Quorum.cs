namespace Kapell.SystemTests.Drills;

/// <summary>What a drill does to the store's majority, and so what clients may notice. The shop never loses an order.</summary>
internal enum Quorum
{
    /// <summary>Writes go on, and none is lost.</summary>
    Kept,

    /// <summary>Writes pause, and none is lost.</summary>
    Returns,

    /// <summary>The operator gives up the writes that only the lost servers had.</summary>
    Lost,
}
