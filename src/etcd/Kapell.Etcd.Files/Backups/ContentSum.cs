using Kapell.Mvcc;

namespace Kapell.Etcd.Files.Backups;

/// <summary>A digest of a store at one revision: the counts of keys, records and bytes, and a CRC in key order.</summary>
internal readonly record struct ContentSum(long Keys, long Records, long Bytes, uint Crc)
{
    private const int KeysPerPiece = 1000;
    private const long BytesPerPiece = 512 * 1024;

    /// <param name="guarded">Runs an action while the store cannot change; each takes about a millisecond.</param>
    /// <param name="compactRevision">At least the compacted revision of the store, or of a checkpoint source that is held open.</param>
    public static ContentSum Of(MvccStore store, long revision, long compactRevision, Action<Action> guarded)
    {
        ContentSum sum = default;
        byte[]? start = [];
        while (start is not null)
        {
            guarded(() =>
            {
                StretchQuery query = new()
                {
                    Start = start, Revision = revision, CompactRevision = compactRevision, KeysMax = KeysPerPiece, BytesMax = BytesPerPiece,
                };
                StretchSum piece = Stretch.Sum(store, query, sum.Crc, out start);
                sum = new ContentSum(sum.Keys + piece.Keys, sum.Records + piece.Records, sum.Bytes + piece.Bytes, piece.Crc);
            });
        }

        return sum;
    }
}
