namespace Kapell.Mvcc.Values;

/// <summary>A record whose last read has failed.</summary>
internal sealed record ValueDamage(ValueFile File, ValuePlace Place, byte[] Key, string Message);
