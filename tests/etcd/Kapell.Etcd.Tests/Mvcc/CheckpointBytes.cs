using System.Buffers;
using Kapell.Mvcc;

namespace Kapell.Etcd.Tests.Mvcc;

/// <summary>Serializes a store's checkpoint into a byte array.</summary>
internal static class CheckpointBytes
{
    /// <param name="store">The store to serialize.</param>
    /// <param name="piece">Bytes requested per write step.</param>
    public static byte[] Of(MvccStore store, int piece = 1 << 16)
    {
        ArrayBufferWriter<byte> bytes = new();
        CheckpointSource source = store.BeginCheckpoint();
        while (source.WriteNext(bytes, piece))
        {
        }

        source.End();
        return bytes.WrittenSpan.ToArray();
    }
}
