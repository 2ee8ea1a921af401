using System.Collections.Concurrent;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;
using Kapell.Machinery.Protobuf;
using Kapell.Storage.Memory;

namespace Kapell.ApiServer.Verbs;

/// <summary>Keeps the protobuf forms of the objects that were sent lately, so that all watchers and lists share one encoding.</summary>
/// <param name="bytesMax">The limit of the encodings with their objects' JSON, which an entry keeps alive.</param>
internal sealed class RecentEncodings(long bytesMax)
{
    private readonly ConcurrentQueue<(StoredObject Item, int Bytes)> _kept = [];
    private long _bytes;

    /// <summary>The items of lists and the initial events of watches, which many clients ask for after a restart.</summary>
    public static RecentEncodings OfLists { get; } = new(MemoryBudget.OfProcess.Share(32, 64 << 20));

    /// <summary>The events of changes, which all watchers that keep up send within milliseconds.</summary>
    public static RecentEncodings OfChanges { get; } = new(MemoryBudget.OfProcess.Share(128, 4 << 20));

    /// <summary>The size of a list's JSON above which its encodings would only displace each other.</summary>
    public long ListBytesMax => bytesMax / 4;

    /// <param name="type">The type of a watch event; null for an item of a list.</param>
    /// <param name="keeps">False makes the result valid only until the encoder's next use.</param>
    public ReadOnlyMemory<byte> Of(StoredObject item, string? type, ProtobufEncoder encoder, bool keeps = true)
    {
        for (EncodedObject? known = item.Encoded; known is not null; known = known.Next)
        {
            if (known.Event == type)
            {
                return known.Message;
            }
        }

        using PackedJson.Loan loan = item.Packed.Borrow();
        ReadOnlyMemory<byte> message = type is null ? encoder.ListItem(loan.Json) : encoder.WatchEvent(type, loan.Json);
        if (keeps)
        {
            item.Encoded = new EncodedObject(type, message.ToArray(), item.Encoded);
            _kept.Enqueue((item, message.Length + item.Packed.OwnBytes));
            Interlocked.Add(ref _bytes, message.Length + item.Packed.OwnBytes);
            ForgetDownTo(bytesMax);
        }

        return message;
    }

    public void Forget() => ForgetDownTo(0);

    private void ForgetDownTo(long bytes)
    {
        while (Volatile.Read(ref _bytes) > bytes && _kept.TryDequeue(out (StoredObject Item, int Bytes) oldest))
        {
            oldest.Item.Encoded = null;
            Interlocked.Add(ref _bytes, -oldest.Bytes);
        }
    }
}
