using System.Runtime.InteropServices;
using Kapell.Base;

namespace Kapell.Component;

/// <summary>
/// Limits the malloc memory of native libraries such as OpenSSL and zlib. glibc keeps freed memory in per-thread arenas, which reach tens
/// of MiB after high load. With other C libraries these methods do nothing.
/// </summary>
public static partial class NativeHeap
{
    private const int ArenaMax = -8; // M_ARENA_MAX in malloc.h

    /// <summary>Limits malloc to one arena per core, and at least two. glibc's default limit is eight per core.</summary>
    public static void ShareArenas() => Call(static () => SetOption(ArenaMax, Math.Max(2, Environment.ProcessorCount)));

    /// <summary>Returns free malloc memory to the operating system (malloc_trim).</summary>
    public static void Trim() => Call(static () => Trim(0));

    private static void Call(Func<int> function)
    {
        if (!Platform.IsLinux)
        {
            return;
        }

        try
        {
            function();
        }
        catch (EntryPointNotFoundException)
        {
            // The C library is not glibc (musl, for example) and lacks this function.
        }
    }

    [LibraryImport("libc", EntryPoint = "mallopt")]
    private static partial int SetOption(int option, int value);

    [LibraryImport("libc", EntryPoint = "malloc_trim")]
    private static partial int Trim(nuint keep);
}
