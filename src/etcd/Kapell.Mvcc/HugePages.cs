using System.Runtime.InteropServices;
using Kapell.Base;

namespace Kapell.Mvcc;

/// <summary>
/// Allocates unmanaged memory aligned to <see cref="Bytes"/>. On Linux it can ask for transparent huge pages, because random reads across
/// gigabytes would otherwise each miss the TLB. That is only advice; everything works without it.
/// </summary>
internal static unsafe partial class HugePages
{
    /// <summary>The size of a huge page on x86-64, and on arm64 with 4 KiB pages.</summary>
    public const int Bytes = 2 << 20;

    private const int AdviseHugePage = 14;
    private const int AdviseDontNeed = 4;
    private const int ReadAndWrite = 3;
    private const int PrivateAnonymous = 0x22;

    /// <summary>Allocates aligned memory, to be released with <see cref="Free"/>.</summary>
    /// <remarks>Uses mmap on Linux: glibc's malloc caches freed blocks of this size, so a compacted store would never shrink.</remarks>
    public static void* Allocate(nuint bytes, bool advise)
    {
        if (!Platform.IsLinux)
        {
            return NativeMemory.AlignedAlloc(bytes, Bytes);
        }

        nuint size = Mapped(bytes);
        nint from = Map(null, size + Bytes, ReadAndWrite, PrivateAnonymous, -1, 0);
        if (from == -1)
        {
            throw new InsufficientMemoryException($"cannot allocate {size >> 20} MiB for records: mmap failed");
        }

        nuint begin = ((nuint)from + Bytes - 1) & ~(nuint)(Bytes - 1), before = begin - (nuint)from;
        Unmap((void*)from, before);
        Unmap((void*)(begin + size), Bytes - before);
        if (advise)
        {
            _ = Advise((void*)begin, size, AdviseHugePage);
        }

        return (void*)begin;
    }

    /// <param name="bytes">The size that was passed to <see cref="Allocate"/>.</param>
    public static void Free(void* memory, nuint bytes)
    {
        if (Platform.IsLinux)
        {
            Unmap(memory, Mapped(bytes));
        }
        else
        {
            NativeMemory.AlignedFree(memory);
        }
    }

    /// <summary>Rounds a size up to whole system pages, as mmap does.</summary>
    private static nuint Mapped(nuint bytes)
    {
        nuint page = (nuint)Environment.SystemPageSize;
        return (bytes + page - 1) / page * page;
    }

    private static void Unmap(void* start, nuint bytes)
    {
        // munmap fails if splitting a mapping would exceed vm.max_map_count (65,530). Then release the memory and leak the addresses.
        if (bytes > 0 && UnmapPages(start, bytes) != 0)
        {
            _ = Advise(start, bytes, AdviseDontNeed);
        }
    }

    [LibraryImport("libc", EntryPoint = "mmap")]
    private static partial nint Map(void* near, nuint bytes, int protection, int flags, int file, nint offset);

    [LibraryImport("libc", EntryPoint = "munmap")]
    private static partial int UnmapPages(void* start, nuint bytes);

    [LibraryImport("libc", EntryPoint = "madvise")]
    private static partial int Advise(void* start, nuint bytes, int advice);
}
