using System.Buffers;

namespace Kapell.Transport.Http2;

/// <summary>Owns a message's memory until it is sent: a pooled array, a native block, or nothing that needs releasing.</summary>
internal readonly record struct MessageMemory(byte[]? Rented, NativeBlock? Block = null)
{
    public Memory<byte> Memory => Block?.Memory ?? Rented;

    /// <summary>Releases the memory. Call once, and do not use the bytes afterwards.</summary>
    public void GiveBack()
    {
        if (Rented is not null)
        {
            ArrayPool<byte>.Shared.Return(Rented);
        }

        ((IDisposable?)Block)?.Dispose();
    }
}
