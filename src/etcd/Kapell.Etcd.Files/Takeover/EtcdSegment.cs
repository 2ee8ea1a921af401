using Kapell.Etcd.Rpc;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>
/// One segment of etcd's write-ahead log. Its file name holds the sequence number and the first entry index, in hexadecimal.
/// </summary>
/// <remarks>etcd: server/storage/wal/util.go walName</remarks>
internal sealed record EtcdSegment(ulong Number, ulong FirstIndex, string Path)
{
    private const string Extension = ".wal";

    public static EtcdSegment? Parse(string directory, string name)
    {
        bool shaped = name.Length == 16 + 1 + 16 + Extension.Length && name[16] == '-'
            && name.EndsWith(Extension, StringComparison.Ordinal);
        return shaped && HexId.TryParse(name[..16], out ulong number) && HexId.TryParse(name.Substring(17, 16), out ulong first)
            ? new EtcdSegment(number, first, System.IO.Path.Combine(directory, name))
            : null;
    }
}
