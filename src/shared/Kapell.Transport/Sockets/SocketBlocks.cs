using System.Buffers;
using System.Runtime.InteropServices;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace Kapell.Transport.Sockets;

/// <summary>
/// A memory pool for socket I/O with larger blocks than Kestrel's 4 KiB. One read then returns all pending requests, which become one
/// batch: one replica turn, one log write and one flush of the responses.
/// </summary>
internal sealed class SocketBlocks : MemoryPool<byte>, IMemoryPoolFactory<byte>
{
    private const int BlockBytes = 32 * 1024;

    // Further returned blocks go to the garbage collector, so that a burst of clients does not hold memory forever.
    private const int FreeMax = 128;

    private readonly Lock _lock = new(); // Guards _free, a stack because the last block used is still in the CPU cache.
    private readonly Stack<Block> _free = new();

    public override int MaxBufferSize => BlockBytes;

    /// <summary>Replaces Kestrel's memory pool factory. Call after adding Kestrel's services, because the last registration wins.</summary>
    public static void Use(IServiceCollection services) =>
        services.Replace(ServiceDescriptor.Singleton<IMemoryPoolFactory<byte>, SocketBlocks>());

    public MemoryPool<byte> Create(MemoryPoolOptions? options = null) => new SocketBlocks();

    public override IMemoryOwner<byte> Rent(int minBufferSize = -1)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(minBufferSize, BlockBytes);
        lock (_lock)
        {
            if (_free.TryPop(out Block? block))
            {
                return block;
            }
        }

        return new Block(this);
    }

    protected override void Dispose(bool disposing)
    {
        lock (_lock)
        {
            _free.Clear();
        }
    }

    private void Return(Block block)
    {
        lock (_lock)
        {
            if (_free.Count < FreeMax)
            {
                _free.Push(block);
            }
        }
    }

    private sealed class Block(SocketBlocks pool) : IMemoryOwner<byte>
    {
        public Memory<byte> Memory { get; } =
            MemoryMarshal.CreateFromPinnedArray(GC.AllocateUninitializedArray<byte>(BlockBytes, pinned: true), 0, BlockBytes);

        public void Dispose() => pool.Return(this);
    }
}
