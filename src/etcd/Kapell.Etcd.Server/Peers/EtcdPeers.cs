using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Threading.Channels;
using Google.Protobuf;
using Kapell.Etcd.Files.Takeover;
using Kapell.Etcd.Protocol;
using Kapell.Raft;

namespace Kapell.Etcd.Server.Peers;

/// <summary>The members that still run etcd (<c>--follow-etcd</c>). Each opens a stream, on which it gets this member's messages.</summary>
internal sealed class EtcdPeers(MessageTranslator translator)
{
    private readonly ConcurrentDictionary<MemberId, Outbox> _streams = new();
    private readonly ConcurrentDictionary<MemberId, bool> _known = new();

    public MessageTranslator Translator => translator;

    /// <summary>Encodes a message for a stream: its length (8 bytes, big-endian), then its protobuf.</summary>
    public static byte[] Frame(EtcdMessage message)
    {
        byte[] frame = new byte[sizeof(long) + message.CalculateSize()];
        BinaryPrimitives.WriteInt64BigEndian(frame, frame.Length - sizeof(long));
        message.WriteTo(frame.AsSpan(sizeof(long)));
        return frame;
    }

    public bool Contains(MemberId member) => _streams.ContainsKey(member);

    /// <summary>True unless the leader is known, and has never opened a stream of etcd's.</summary>
    public bool MayLead(MemberId leader) => leader.IsNone || _known.ContainsKey(leader);

    public void Attach(MemberId member, Outbox stream) => (_known[member], _streams[member]) = (true, stream);

    /// <summary>Restores a live stream after a request that etcd had abandoned was handled late, took its place, and ended.</summary>
    public void AttachIfNone(MemberId member, Outbox stream) => _streams.TryAdd(member, stream);

    public void Detach(MemberId member, Outbox stream) => _streams.TryRemove(KeyValuePair.Create(member, stream));

    /// <returns>False if the receiver is no etcd, or the message has no translation.</returns>
    public bool TrySend(Message message)
    {
        if (!_streams.TryGetValue(message.To, out Outbox? stream) || translator.ToEtcd(message) is not { } translated)
        {
            return false;
        }

        stream.Offer(Frame(translated));
        return true;
    }

    /// <summary>The frames that wait for one stream. Beyond the limit they are dropped, and Raft or the client repeats them.</summary>
    internal sealed class Outbox
    {
        private const long BytesMax = 16 << 20;
        private readonly Channel<byte[]> _frames = Channel.CreateUnbounded<byte[]>();
        private long _bytes;

        public void Offer(byte[] frame)
        {
            if (Interlocked.Read(ref _bytes) < BytesMax)
            {
                Interlocked.Add(ref _bytes, frame.Length);
                _frames.Writer.TryWrite(frame);
            }
        }

        public async ValueTask<byte[]> TakeAsync(CancellationToken cancellation)
        {
            byte[] frame = await _frames.Reader.ReadAsync(cancellation);
            Interlocked.Add(ref _bytes, -frame.Length);
            return frame;
        }
    }
}
