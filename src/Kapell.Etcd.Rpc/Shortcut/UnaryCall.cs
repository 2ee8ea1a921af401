using System.Buffers.Binary;
using Grpc.Core;
using Kapell.Etcd.Rpc.Http2;

namespace Kapell.Etcd.Rpc.Shortcut;

/// <summary>Collects the answer to one gRPC call. Its result is the message, or null if the server has not processed the call.</summary>
internal sealed class UnaryCall() : TaskCompletionSource<byte[]?>(TaskCreationOptions.RunContinuationsAsynchronously)
{
    public const int PrefixBytes = 5;
    private byte[] _bytes = new byte[PrefixBytes]; // the prefix, then the message
    private bool _hasPrefix;
    private int _filled;

    public void Take(ReadOnlySpan<byte> data)
    {
        int count = Math.Min(data.Length, _bytes.Length - _filled);
        data[..count].CopyTo(_bytes.AsSpan(_filled));
        _filled += count;
        if (!_hasPrefix && _filled == PrefixBytes && _bytes[0] == 0)
        {
            (_bytes, _filled, _hasPrefix) = (new byte[BinaryPrimitives.ReadInt32BigEndian(_bytes.AsSpan(1))], 0, true);
            Take(data[count..]);
        }
        else if (count < data.Length)
        {
            Fail(StatusCode.Internal, "the answer is not one uncompressed message");
        }
    }

    public void End(List<HpackHeader> trailers)
    {
        string? code = trailers.Find(static t => t.Is("grpc-status"u8))?.ValueText;
        if (code == "0" && _hasPrefix && _filled == _bytes.Length)
        {
            TrySetResult(_bytes);
        }
        else if (int.TryParse(code, out int number) && number != 0)
        {
            string text = Uri.UnescapeDataString(trailers.Find(static t => t.Is("grpc-message"u8))?.ValueText ?? "");
            Metadata own = [.. trailers.Where(static t => t.Name.StartsWith("kapell-"u8))
                .Select(static t => new Metadata.Entry(t.NameText, t.ValueText))];
            TrySetException(new RpcException(new Status((StatusCode)number, text), own));
        }
        else
        {
            Fail(StatusCode.Unavailable, "the answer is incomplete");
        }
    }

    public void Fail(StatusCode code, string why) => TrySetException(new RpcException(new Status(code, why)));
}
