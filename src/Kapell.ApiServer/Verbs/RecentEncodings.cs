using System.Collections.Concurrent;
using Kapell.ApiServer.Storage;
using Kapell.Machinery.Protobuf;

namespace Kapell.ApiServer.Verbs;

/// <summary>The protobuf forms of the objects that were sent lately, so that all watchers and lists share one encoding.</summary>
internal static class RecentEncodings
{
    private const long BytesMax = 64 << 20; // with the JSON, which an entry keeps alive
    private static readonly ConcurrentDictionary<(StoredObject Item, string? Event), byte[]> Known = [];
    private static long _bytes;

    /// <param name="type">The type of a watch event; null for an item of a list.</param>
    public static byte[] Of(StoredObject item, string? type, ProtobufEncoder encoder)
    {
        if (!Known.TryGetValue((item, type), out byte[]? message))
        {
            message = (type is null ? encoder.ListItem(item.Json) : encoder.WatchEvent(type, item.Json)).ToArray();
            if (Interlocked.Add(ref _bytes, message.Length + item.Json.Length) > BytesMax)
            {
                Forget();
            }

            Known[(item, type)] = message;
        }

        return message;
    }

    public static void Forget()
    {
        Interlocked.Exchange(ref _bytes, 0);
        Known.Clear();
    }
}
