using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Volumes;

/// <summary>
/// Prepares subPath mounts. A container can swap directories and symlinks in the volume at any time, so each path component is opened
/// relative to the previous one, and the result is bind-mounted by its handle, never by its path.
/// </summary>
/// <remarks>Kubernetes: pkg/volume/util/subpath/subpath_linux.go</remarks>
[SupportedOSPlatform("linux")]
internal sealed class SubPaths(IHostFiles files, KubeletOptions options)
{
    private const int LinksMax = 40;
    private const int TypeMask = 0xF000;
    private const int FolderType = 0x4000;
    private const int LinkType = 0xA000;
    private const UnixFileMode Permissions = (UnixFileMode)0x1FF | UnixFileMode.SetGroup | UnixFileMode.StickyBit;

    /// <summary>Mounts a subPath. Missing directories are created with the volume's own permissions.</summary>
    /// <returns>A host path with the subPath bind-mounted on it, which no container can redirect.</returns>
    /// <exception cref="VolumeException">The path is invalid or leaves the volume. The message contains no host path.</exception>
    public string Mount(string podUid, string container, int mountIndex, string volumeName, string volume, string subPath)
    {
        if (Path.IsPathRooted(subPath) || subPath.Split('/').Contains(".."))
        {
            throw new VolumeException($"subPath '{subPath}' must be a relative path without '..'");
        }

        using SafeFileHandle source = Open(volume, subPath);
        bool folder = (FileCalls.Look(source).Mode & TypeMask) == FolderType;
        string target = Path.Combine(options.PodDir(podUid), "volume-subpaths", volumeName, container,
            mountIndex.ToString(CultureInfo.InvariantCulture));
        files.UnmountAll(target); // After a container restart, the subPath may resolve to another folder.
        Directory.CreateDirectory(Path.GetDirectoryName(target)!);
        if (File.Exists(target) && folder)
        {
            File.Delete(target);
        }
        else if (Directory.Exists(target) && !folder)
        {
            Directory.Delete(target);
        }

        if (folder)
        {
            Directory.CreateDirectory(target);
        }
        else
        {
            UnsyncedFile.Write(target, []);
        }

        files.Bind(source, target);
        return target;
    }

    /// <summary>Resolves the path inside the volume. Symlinks are followed only if they are relative and stay inside it.</summary>
    private static SafeFileHandle Open(string volume, string subPath)
    {
        Stack<SafeFileHandle> way = new([FileCalls.OpenFolder(volume)]);
        try
        {
            if (way.Peek().IsInvalid)
            {
                throw FileCalls.Error("opening the volume");
            }

            UnixFileMode mode = File.GetUnixFileMode(way.Peek()) & Permissions;
            Stack<string> rest = new(Parts(subPath));
            int links = 0;
            while (rest.TryPop(out string? part))
            {
                if (part == "..")
                {
                    (way.Count > 1 ? way.Pop() : throw new VolumeException($"subPath '{subPath}' leads out of the volume")).Dispose();
                    continue;
                }

                byte[] name = FileCalls.Name(part);
                SafeFileHandle next = FileCalls.OpenName(way.Peek(), name);
                if (next.IsInvalid && FileCalls.MakeFolder(way.Peek(), name))
                {
                    using SafeFileHandle made = FileCalls.OpenFolder(way.Peek(), name);
                    File.SetUnixFileMode(made, mode);
                    next = FileCalls.OpenName(way.Peek(), name);
                }

                if (next.IsInvalid)
                {
                    throw FileCalls.Error($"opening subPath '{subPath}'");
                }

                if ((FileCalls.Look(next).Mode & TypeMask) != LinkType)
                {
                    way.Push(next);
                    continue;
                }

                next.Dispose();
                string target = FileCalls.ReadLink(way.Peek(), name) ?? "";
                if (target.Length == 0 || target[0] == '/' || ++links > LinksMax)
                {
                    throw new VolumeException($"subPath '{subPath}' leads out of the volume");
                }

                foreach (string inner in Parts(target))
                {
                    rest.Push(inner);
                }
            }

            return way.Pop();
        }
        finally
        {
            foreach (SafeFileHandle handle in way)
            {
                handle.Dispose();
            }
        }
    }

    /// <summary>The path's components in reverse order, for pushing onto a stack.</summary>
    private static IEnumerable<string> Parts(string path) => Enumerable.Reverse(VolumePath.Split(path));
}
