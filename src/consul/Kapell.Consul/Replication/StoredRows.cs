using Kapell.Consul.Tables;
using Kapell.Etcd.Server.Embedded;

namespace Kapell.Consul.Replication;

/// <summary>
/// The rows of the local member at one revision. The member holds all values, so the mirror keeps no second copy of the larger
/// values of keys.
/// </summary>
internal sealed class StoredRows(EmbeddedMember member, int generation, long revision) : IRowSource
{
    private const int ResidentBytesMax = 96;

    public byte[]? Read(string key) => member.Read(StoreLayout.KeyOf(generation, key), revision);

    public Row RowOf(string key, ReadOnlySpan<byte> encoded) =>
        IsEvicted(key, encoded.Length) ? new Row(key, encoded, this) : new Row(key, encoded.ToArray());

    /// <summary>Takes over the value of a row that this revision has written.</summary>
    public void Adopt(Row? row)
    {
        if (row is not null && IsEvicted(row.Key, row.Encoded.Length))
        {
            row.Evict(this);
        }
    }

    private static bool IsEvicted(string key, int bytes) =>
        bytes > ResidentBytesMax && key.StartsWith(Keys.Values, StringComparison.Ordinal);
}
