using System.Buffers;
using System.Buffers.Binary;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage;
using Kapell.Machinery.Protobuf;

namespace Kapell.ApiServer.Verbs;

/// <summary>Encodes the events of one watch as JSON lines or protobuf messages.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/watch.go</remarks>
/// <param name="isFramed">
/// True if the output frames each event itself, as a WebSocket does. Otherwise protobuf gets a length prefix.
/// </param>
internal sealed class WatchEvents(IWatchOutput output, ItemWriter writer, bool isFramed)
{
    private readonly ProtobufEncoder? _protobuf = writer.Format.Protobuf ? Responses.NewEncoder() : null;
    private bool _isFirst = true;

    public IWatchOutput Output => output;

    /// <summary>The cache through which the next protobuf events are shared with other watchers.</summary>
    public RecentEncodings Encodings { get; set; } = RecentEncodings.OfLists;

    /// <summary>The number of objects sent.</summary>
    public long Count { get; private set; }

    public async ValueTask SendAsync(string type, StoredObject item, CancellationToken cancellation) =>
        Send(type, await writer.LoadAsync(item, cancellation));

    private void Send(string type, StoredObject item)
    {
        Count++;
        if (_protobuf is not null)
        {
            SendMessage(writer.Format.Transform == Transform.None ? Encodings.Of(item, type, _protobuf)
                : _protobuf.WatchEvent(type, writer.One(item)));
            return;
        }

        BeginLine(type, item.Outline.Length);
        writer.One(output.Buffer, item, withColumns: _isFirst); // only the first event has a Table's column definitions
        EndLine();
        _isFirst = false;
    }

    public void Send(string type, ReadOnlyMemory<byte> json)
    {
        if (_protobuf is null)
        {
            BeginLine(type, json.Length);
            output.Buffer.Write(json.Span);
            EndLine();
            return;
        }

        SendMessage(_protobuf.WatchEvent(type, json));
    }

    public void SendBookmark(long revision, bool initialEventsEnd) => Send("BOOKMARK", writer.Bookmark(revision, initialEventsEnd));

    private void SendMessage(ReadOnlyMemory<byte> message)
    {
        if (!isFramed)
        {
            BinaryPrimitives.WriteInt32BigEndian(output.Buffer.GetSpan(sizeof(int)), message.Length);
            output.Buffer.Advance(sizeof(int));
        }

        output.Buffer.Write(message.Span);
        output.EndEvent();
    }

    /// <param name="bytes">The expected length of the object, for which room is made at once.</param>
    private void BeginLine(string type, int bytes)
    {
        ReadOnlySpan<byte> before = "{\"type\":\""u8, after = "\",\"object\":"u8;
        Span<byte> room = output.Buffer.GetSpan(before.Length + type.Length + after.Length + Math.Min(bytes + 2, 16 << 10));
        before.CopyTo(room);
        after.CopyTo(room[(before.Length + Encoding.ASCII.GetBytes(type, room[before.Length..]))..]);
        output.Buffer.Advance(before.Length + type.Length + after.Length);
    }

    private void EndLine()
    {
        output.Buffer.Write("}\n"u8);
        output.EndEvent();
    }
}
