using System.Collections.Concurrent;
using Kapell.Storage;

namespace Kapell.Kubelet.LocalPath;

/// <summary>The staging folders in which this process builds the volumes that it receives. Thread-safe.</summary>
internal static class ReceivingFolders
{
    private const string Prefix = ".receiving-";
    private static readonly ConcurrentDictionary<string, bool> InUse = new(StringComparer.Ordinal);

    public static string PathOf(string root, string volume) => Path.Combine(root, Prefix + volume);

    public static bool TryTake(string path) => InUse.TryAdd(path, true);

    public static void Release(string path) => InUse.TryRemove(path, out _);

    /// <summary>Deletes the parts of volumes that an earlier kubelet was receiving when it ended.</summary>
    public static void DeleteUnfinished(string root)
    {
        foreach (string path in Directory.GetDirectories(root, Prefix + "pvc-*").Where(TryTake))
        {
            try
            {
                FolderTree.Delete(path);
            }
            finally
            {
                Release(path);
            }
        }
    }
}
