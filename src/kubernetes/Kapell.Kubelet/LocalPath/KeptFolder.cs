using System.Globalization;

namespace Kapell.Kubelet.LocalPath;

/// <summary>One of a node's <see cref="DeletedVolumes"/>, as its kubelet describes it to a server.</summary>
/// <param name="Room">The bytes that can be written to the node's disk before the folder is erased for them.</param>
/// <param name="SpareInodes">The files that can be created there before the first folder is erased for them.</param>
internal sealed record KeptFolder(DeletedVolume Deleted, long Bytes, long Room, long SpareInodes)
{
    /// <exception cref="IOException">The line is not one of <see cref="ToLine"/>.</exception>
    public static KeptFolder Parse(string line) =>
        line.Split(' ') is [string name, string size, string left, string files] && DeletedVolumes.Parse(name) is { } deleted
        && long.TryParse(size, CultureInfo.InvariantCulture, out long bytes)
        && long.TryParse(left, CultureInfo.InvariantCulture, out long room)
        && long.TryParse(files, CultureInfo.InvariantCulture, out long inodes)
            ? new KeptFolder(deleted, bytes, room, inodes) : throw new IOException("a node's list of kept folders is damaged");

    public string ToLine() => string.Create(CultureInfo.InvariantCulture, $"{Deleted.Name} {Bytes} {Room} {SpareInodes}");
}
