using System.Collections.Concurrent;
using Kapell.ApiServer.Storage;
using Kapell.Machinery.Protobuf;
using Kapell.Storage.Memory;

namespace Kapell.ApiServer.Verbs;

/// <summary>Keeps the protobuf forms of the objects that were sent lately, so that all watchers and lists share one encoding.</summary>
internal static class RecentEncodings
{
    /// <summary>The size of a list's JSON above which its encodings would only displace each other.</summary>
    public static long ListBytesMax => BytesMax / 4;
    private static readonly long BytesMax = MemoryBudget.OfProcess.Share(32, 64 << 20); // with the JSON, which an entry keeps alive
    private static readonly ConcurrentQueue<(StoredObject Item, int Bytes)> Kept = [];
    private static long _bytes;

    /// <param name="type">The type of a watch event; null for an item of a list.</param>
    /// <param name="keeps">False makes the result valid only until the encoder's next use.</param>
    public static ReadOnlyMemory<byte> Of(StoredObject item, string? type, ProtobufEncoder encoder, bool keeps = true)
    {
        for (EncodedObject? known = item.Encoded; known is not null; known = known.Next)
        {
            if (known.Event == type)
            {
                return known.Message;
            }
        }

        ReadOnlyMemory<byte> message = type is null ? encoder.ListItem(item.Json) : encoder.WatchEvent(type, item.Json);
        if (keeps)
        {
            item.Encoded = new EncodedObject(type, message.ToArray(), item.Encoded);
            Kept.Enqueue((item, message.Length + item.Packed.OwnBytes));
            Interlocked.Add(ref _bytes, message.Length + item.Packed.OwnBytes);
            ForgetDownTo(BytesMax);
        }

        return message;
    }

    public static void Forget() => ForgetDownTo(0);

    private static void ForgetDownTo(long bytes)
    {
        while (Volatile.Read(ref _bytes) > bytes && Kept.TryDequeue(out (StoredObject Item, int Bytes) oldest))
        {
            oldest.Item.Encoded = null;
            Interlocked.Add(ref _bytes, -oldest.Bytes);
        }
    }
}
