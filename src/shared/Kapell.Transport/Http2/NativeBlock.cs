using System.Buffers;
using System.Runtime.InteropServices;
using Kapell.Base;

namespace Kapell.Transport.Http2;

/// <summary>
/// Native memory for a message of megabytes, which as an array would need a full, blocking garbage collection. The last user disposes of
/// it, once. The class has no finalizer, because a span could outlive the object.
/// </summary>
internal sealed unsafe class NativeBlock : MemoryManager<byte>
{
    private readonly int _length;
    private void* _bytes;

    /// <param name="length">In bytes, above zero. The memory is not initialized.</param>
    /// <exception cref="OutOfMemoryException">The allocation failed.</exception>
    public NativeBlock(int length)
    {
        _length = length;
        _bytes = NativeMemory.Alloc((nuint)length);
    }

    public override Span<byte> GetSpan()
    {
        Check.That(_bytes is not null);
        return new Span<byte>(_bytes, _length);
    }

    public override MemoryHandle Pin(int elementIndex = 0) => new((byte*)_bytes + elementIndex, pinnable: this);

    public override void Unpin()
    {
        // Native memory never moves.
    }

    protected override void Dispose(bool disposing)
    {
        NativeMemory.Free(_bytes);
        _bytes = null;
    }
}
