using Kapell.Mvcc.Values;
using Kapell.Storage;
using Kapell.Storage.Memory;

namespace Kapell.Etcd.Files.Snapshots;

/// <summary>Nameless value files for the commands that load a store without running it, so that they need no more memory than it.</summary>
internal static class ScratchValues
{
    public static ValueFolder In(IDisk disk, string directory) =>
        new(disk, directory, MemoryBudget.OfProcess.ValueBytes) { Scratch = () => ScratchFile.Create(disk, directory) };

    public static ValueFolder Beside(IDisk disk, string file) => In(disk, Path.GetDirectoryName(Path.GetFullPath(file))!);
}
