using System.Buffers.Binary;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Mvcc;
using Xunit;

namespace Kapell.Etcd.Tests.Mvcc;

/// <summary>Helpers for tests with many keys; a key is a big-endian number, so keys sort numerically.</summary>
internal static class NumberedKeys
{
    public static byte[] Key(int number)
    {
        byte[] bytes = new byte[8];
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        return bytes;
    }

    /// <summary>Fills a value with random bytes, which the store cannot pack.</summary>
    public static byte[] Fill(this Prng prng, byte[] value)
    {
        foreach (ref ulong word in MemoryMarshal.Cast<byte, ulong>(value.AsSpan()))
        {
            word = prng.NextUInt64();
        }

        return value;
    }

    public static void PutNumber(this MvccStore store, int number, byte[] value)
    {
        store.BeginWrite();
        store.Put(Key(number), value, lease: 0);
        store.EndWrite();
    }

    /// <summary>
    /// Compacts at the current revision and runs maintenance to completion. Returns true if mostly live pages were evacuated.
    /// </summary>
    public static bool CompactWhole(this MvccStore store)
    {
        Assert.Equal(RevisionStatus.Ok, store.Compact(store.Revision));
        bool tidied = false;
        while (store.Maintain(256))
        {
            tidied |= store.IsTidying;
        }

        return tidied;
    }
}
