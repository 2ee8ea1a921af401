using System.Buffers.Binary;
using Grpc.Core;
using Kapell.Transport;
using Kapell.Transport.Http2;

namespace Kapell.Etcd.Rpc.Shortcut;

/// <summary>Splits the answer to one gRPC call into messages. Its connection calls it under its own lock.</summary>
internal abstract class ShortcutCall
{
    public const int PrefixBytes = 5;
    private byte[] _bytes = new byte[PrefixBytes]; // a prefix, then its message
    private bool _hasPrefix;
    private int _filled;

    /// <summary>The call's HTTP/2 stream; 0 until it is sent.</summary>
    public int Id { get; set; }

    /// <summary>The bytes sent that the server's WINDOW_UPDATEs have not given back.</summary>
    public long Sent { get; set; }

    /// <summary>The bytes received that no WINDOW_UPDATE has given back.</summary>
    public int Unacknowledged { get; set; }

    /// <summary>True while whole messages wait for their reader, so that the server must not get more room.</summary>
    public virtual bool IsBehind => false;

    /// <exception cref="IOException">A message is compressed, which this client never allows.</exception>
    public void Take(ReadOnlySpan<byte> data)
    {
        while (!data.IsEmpty || (_hasPrefix && _bytes.Length == 0))
        {
            int count = Math.Min(data.Length, _bytes.Length - _filled);
            data[..count].CopyTo(_bytes.AsSpan(_filled));
            data = data[count..];
            if ((_filled += count) < _bytes.Length)
            {
                return;
            }

            if (_hasPrefix)
            {
                Received(_bytes);
            }
            else if (_bytes[0] != 0)
            {
                throw new IOException("the server sent a compressed message");
            }

            _bytes = GC.AllocateUninitializedArray<byte>(_hasPrefix ? PrefixBytes : BinaryPrimitives.ReadInt32BigEndian(_bytes.AsSpan(1)));
            (_filled, _hasPrefix) = (0, !_hasPrefix);
        }
    }

    public void End(List<HpackHeader> trailers)
    {
        string? code = trailers.Find(static t => t.Is("grpc-status"u8))?.ValueText;
        if (code == "0" && !_hasPrefix && _filled == 0)
        {
            Ended(null);
        }
        else if (int.TryParse(code, out int number) && number != 0)
        {
            string text = Uri.UnescapeDataString(trailers.Find(static t => t.Is("grpc-message"u8))?.ValueText ?? "");
            Metadata own = [.. trailers.Where(static t => t.Name.StartsWith("kapell-"u8))
                .Select(static t => new Metadata.Entry(t.NameText, t.ValueText))];
            Ended(new RpcException(new Status((StatusCode)number, text), own));
        }
        else
        {
            Fail(StatusCode.Unavailable, "the answer is incomplete");
        }
    }

    public void Fail(StatusCode code, string why) => Ended(new RpcException(new Status(code, why)));

    /// <summary>Ends a call that the server has certainly not processed.</summary>
    public virtual void HandBack() => Fail(StatusCode.Unavailable, "the server takes no more calls on this connection");

    protected abstract void Received(byte[] message);

    /// <param name="error">Null if the call has succeeded.</param>
    protected abstract void Ended(RpcException? error);
}

/// <summary>A call with one answer.</summary>
internal sealed class UnaryCall : ShortcutCall
{
    private byte[]? _message;

    /// <summary>The message, or null if the server has not processed the call.</summary>
    public Completion<byte[]?> Answer { get; } = new();

    public override void HandBack() => Answer.Set(null);

    protected override void Received(byte[] message)
    {
        if (_message is not null)
        {
            Fail(StatusCode.Internal, "the answer has more than one message");
        }

        _message = message;
    }

    protected override void Ended(RpcException? error)
    {
        if (error is null && _message is not null)
        {
            Answer.Set(_message);
        }
        else
        {
            Answer.Fail(error ?? new RpcException(new Status(StatusCode.Unavailable, "the answer is incomplete")));
        }
    }
}

/// <summary>A call with any number of answers, for one reader.</summary>
internal sealed class StreamingCall : ShortcutCall
{
    private readonly Queue<byte[]> _messages = new();
    private Completion<byte[]?>? _reader;
    private RpcException? _error;
    private bool _hasEnded;

    public override bool IsBehind => _messages.Count > 0;

    /// <returns>The next message; null after the last one.</returns>
    public ValueTask<byte[]?> NextAsync() => _messages.TryDequeue(out byte[]? message) ? new(message)
        : _error is not null ? ValueTask.FromException<byte[]?>(_error)
        : _hasEnded ? default : (_reader = new()).WaitAsync();

    protected override void Received(byte[] message)
    {
        if (_reader is null)
        {
            _messages.Enqueue(message);
        }

        _reader?.Set(message);
        _reader = null;
    }

    protected override void Ended(RpcException? error)
    {
        (_hasEnded, _error) = (true, error);
        if (error is not null)
        {
            _reader?.Fail(error);
        }

        _reader?.Set(null);
    }
}
