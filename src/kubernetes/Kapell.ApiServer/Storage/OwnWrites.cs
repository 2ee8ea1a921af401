namespace Kapell.ApiServer.Storage;

/// <summary>
/// The values that this server has lately sent to the store. One that comes back through the watch is known to be valid JSON in today's
/// form, and needs no second check. Safe for concurrent use.
/// </summary>
internal sealed class OwnWrites
{
    private const int ValuesMax = 512, ValueBytesMax = 32 << 10;
    private readonly byte[]?[] _values = new byte[]?[ValuesMax]; // by the key's hash; a collision replaces the value

    /// <param name="value">Has no zeros (<see cref="StoredZeros"/>).</param>
    public void Add(string key, byte[] value) => SlotOf(key) = value.Length <= ValueBytesMax ? value : null;

    /// <summary>True if the value is one of them, which is then forgotten.</summary>
    public bool Remove(string key, ReadOnlySpan<byte> value)
    {
        ref byte[]? slot = ref SlotOf(key);
        return slot is { } known && value.SequenceEqual(known) && Interlocked.CompareExchange(ref slot, null, known) == known;
    }

    private ref byte[]? SlotOf(string key) => ref _values[(uint)key.GetHashCode(StringComparison.Ordinal) % ValuesMax];
}
