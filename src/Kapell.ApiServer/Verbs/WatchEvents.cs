using System.Buffers;
using System.Buffers.Binary;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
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
    private readonly ProtobufEncoder? _protobuf = writer.Format.Protobuf ? new ProtobufEncoder(BuiltinSchemas.Set) : null;
    private bool _isFirst = true;

    public IWatchOutput Output => output;

    public void Send(string type, StoredObject item)
    {
        if (_protobuf is not null)
        {
            SendMessage(writer.Format.Transform == Transform.None ? RecentEncodings.Of(item, type, _protobuf)
                : _protobuf.WatchEvent(type, writer.One(item)));
            return;
        }

        BeginLine(type);
        writer.One(output.Buffer, item, withColumns: _isFirst); // only the first event has a Table's column definitions
        EndLine();
        _isFirst = false;
    }

    public void Send(string type, ReadOnlyMemory<byte> json)
    {
        if (_protobuf is null)
        {
            BeginLine(type);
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

    private void BeginLine(string type)
    {
        output.Buffer.Write("{\"type\":\""u8);
        Encoding.ASCII.GetBytes(type, output.Buffer);
        output.Buffer.Write("\",\"object\":"u8);
    }

    private void EndLine()
    {
        output.Buffer.Write("}\n"u8);
        output.EndEvent();
    }
}
