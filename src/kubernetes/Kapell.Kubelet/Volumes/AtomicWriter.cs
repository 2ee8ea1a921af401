using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Volumes;

/// <summary>
/// Updates all files of a volume atomically, so a reader never sees a mix of old and new: the files are written to a new folder, the
/// <c>..data</c> symlink is swapped by one rename, and the visible names are symlinks through it.
/// </summary>
/// <remarks>Kubernetes: pkg/volume/util/atomic_writer.go</remarks>
[SupportedOSPlatform("linux")]
internal static class AtomicWriter
{
    private const string DataLink = "..data";
    private const string NewDataLink = "..data_tmp";
    private const UnixFileMode FolderMode = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute
        | UnixFileMode.GroupRead
        | UnixFileMode.GroupExecute | UnixFileMode.OtherRead | UnixFileMode.OtherExecute;

    /// <summary>True if a write to the volume has completed.</summary>
    public static bool HasContent(string volume) => new FileInfo(Path.Combine(volume, DataLink)).LinkTarget is not null;

    /// <returns>False if the volume already had exactly this content.</returns>
    public static bool Write(string volume, IReadOnlyDictionary<string, PayloadFile> payload, DateTimeOffset now, FileOwner owner)
    {
        payload = WithCleanPaths(payload);
        using OpenFolder folder = OpenFolder.Open(volume);
        string? old = folder.LinkTarget(DataLink);
        if (old is not null && Holds(folder, old, payload))
        {
            MakeVisible(folder, payload);
            return false;
        }

        string name = ".." + now.UtcDateTime.ToString("yyyy_MM_dd_HH_mm_ss.fffffff", CultureInfo.InvariantCulture);
        if (name == old)
        {
            name += "_"; // Two writes had the same timestamp.
        }

        folder.Delete(name); // An interrupted write may have left this folder.
        using (OpenFolder fresh = folder.Make(name, FolderMode))
        {
            owner.Take(fresh);
            foreach ((string path, PayloadFile file) in payload)
            {
                WriteFile(fresh, path.Split('/'), file, owner);
            }
        }

        folder.Delete(NewDataLink);
        folder.Link(NewDataLink, name);
        folder.Rename(NewDataLink, DataLink);
        MakeVisible(folder, payload);
        RemoveStale(folder, payload, name);
        return true;
    }

    private static Dictionary<string, PayloadFile> WithCleanPaths(IReadOnlyDictionary<string, PayloadFile> payload)
    {
        Dictionary<string, PayloadFile> clean = new(StringComparer.Ordinal);
        foreach ((string path, PayloadFile file) in payload)
        {
            string[] parts = VolumePath.Split(path);
            bool good = parts.Length > 0 && path.Length <= 4096 && !Path.IsPathRooted(path) && !parts.Contains("..")
                && !parts[0].StartsWith("..", StringComparison.Ordinal) && parts.All(static p => p.Length <= 255);
            if (!good)
            {
                throw new VolumeException($"invalid path: {path}");
            }

            clean[string.Join('/', parts)] = file;
        }

        return clean;
    }

    private static void WriteFile(OpenFolder folder, ReadOnlySpan<string> path, PayloadFile file, FileOwner owner)
    {
        if (path.Length == 1)
        {
            folder.Write(path[0], file.Data, owner.ModeOf(file.Mode), handle => owner.Take(handle, file.User));
            return;
        }

        using OpenFolder inner = folder.Find(path[0]) ?? folder.Make(path[0], FolderMode);
        owner.Take(inner);
        WriteFile(inner, path[1..], file, owner);
    }

    private static bool Holds(OpenFolder volume, string name, IReadOnlyDictionary<string, PayloadFile> payload)
    {
        using OpenFolder? data = volume.Find(name);
        return data is not null && Count(data) == payload.Count && payload.All(p => Same(data, p.Key.Split('/'), p.Value.Data));
    }

    private static int Count(OpenFolder folder)
    {
        int count = 0;
        foreach (string name in folder.Names())
        {
            using OpenFolder? inner = folder.Find(name);
            count += inner is null ? 1 : Count(inner);
        }

        return count;
    }

    private static bool Same(OpenFolder folder, ReadOnlySpan<string> path, byte[] data)
    {
        if (path.Length == 1)
        {
            return folder.Read(path[0], data.Length) is { } there && there.AsSpan().SequenceEqual(data);
        }

        using OpenFolder? inner = folder.Find(path[0]);
        return inner is not null && Same(inner, path[1..], data);
    }

    private static void MakeVisible(OpenFolder folder, IReadOnlyDictionary<string, PayloadFile> payload)
    {
        foreach (string top in payload.Keys.Select(p => p.Split('/')[0]).Distinct(StringComparer.Ordinal))
        {
            string target = DataLink + "/" + top;
            if (folder.LinkTarget(top) != target && !IsMountFolder(folder, top))
            {
                folder.Delete(top);
                folder.Link(top, target);
            }
        }
    }

    private static void RemoveStale(OpenFolder folder, IReadOnlyDictionary<string, PayloadFile> payload, string current)
    {
        HashSet<string> wanted = [.. payload.Keys.Select(p => p.Split('/')[0]), DataLink, current];
        foreach (string name in folder.Names().Where(n => !wanted.Contains(n) && !IsMountFolder(folder, n)))
        {
            folder.Delete(name);
        }
    }

    // A visible directory was made for a subPath or a nested mount. Deleting it would detach that mount in the running containers.
    private static bool IsMountFolder(OpenFolder volume, string name)
    {
        using OpenFolder? found = volume.Find(name);
        return found is not null && !name.StartsWith("..", StringComparison.Ordinal);
    }
}
