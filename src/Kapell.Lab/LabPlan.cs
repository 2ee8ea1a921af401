namespace Kapell.Lab;

/// <summary>The settings of a new lab, from the flags of <c>kapell lab up</c>.</summary>
public sealed record LabPlan
{
    /// <summary>The lab's name.</summary>
    public required string Name { get; init; }

    /// <summary>The folder that holds all of the lab's files.</summary>
    public required string Folder { get; init; }

    /// <summary>The path of the <c>kapell</c> executable.</summary>
    public required string Executable { get; init; }

    /// <summary>The number of members of a store lab; 0 for a cluster lab.</summary>
    public int Members { get; init; }

    /// <summary>The number of control plane machines of a cluster lab.</summary>
    public int Servers { get; init; }

    /// <summary>The number of worker machines of a cluster lab.</summary>
    public int Nodes { get; init; }

    /// <summary>The memory limit of each machine, in bytes; 0 for no limit.</summary>
    public long MemoryBytes { get; init; }

    /// <summary>The size of each machine's disk, in bytes. The image is a sparse file.</summary>
    public long DiskBytes { get; init; } = 8L << 30;

    /// <summary>The folder of container image archives that the machines can run.</summary>
    public string Images { get; init; } = "";
}
