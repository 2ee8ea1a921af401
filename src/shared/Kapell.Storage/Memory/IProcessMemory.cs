namespace Kapell.Storage.Memory;

/// <summary>An amount of memory in bytes: of the whole process, and of its managed heap.</summary>
internal readonly record struct MemorySize(long Process, long Heap);

/// <summary>The operating system and the garbage collector, as <see cref="MemoryBudget"/> uses them.</summary>
internal interface IProcessMemory
{
    MemorySize ReadLimit();

    /// <summary>Reads the memory in use, with garbage, and without the pages of files, which the kernel can drop.</summary>
    MemorySize ReadUse();

    /// <summary>Collects all garbage and returns its memory to the system. This pauses the process.</summary>
    void Collect();
}
