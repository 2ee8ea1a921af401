using Kapell.Base;

namespace Kapell.ApiServer.Audit;

/// <summary>A write-through stream that keeps a copy of the data. Beyond <c>bytesMax</c> the copy is empty.</summary>
internal sealed class CopiedStream(Stream inner, int bytesMax) : FlowingStream
{
    private readonly MemoryStream _copy = new();
    private bool _isTooLong;

    public byte[] Copy => _isTooLong ? [] : _copy.ToArray();

    public override bool CanWrite => true;

    public override void Flush() => inner.Flush();

    public override Task FlushAsync(CancellationToken cancellationToken) => inner.FlushAsync(cancellationToken);

    public override void Write(byte[] buffer, int offset, int count)
    {
        Keep(buffer.AsSpan(offset, count));
        inner.Write(buffer, offset, count);
    }

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        Keep(buffer.Span);
        return inner.WriteAsync(buffer, cancellationToken);
    }

    private void Keep(ReadOnlySpan<byte> data)
    {
        _isTooLong |= _copy.Length + data.Length > bytesMax;
        if (!_isTooLong)
        {
            _copy.Write(data);
        }
    }
}
