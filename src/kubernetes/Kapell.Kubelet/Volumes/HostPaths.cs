using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Kubelet.Volumes;

/// <summary>Checks a hostPath volume against its declared type, and creates the path if the type allows.</summary>
/// <remarks>Kubernetes: pkg/volume/hostpath checkTypeInternal</remarks>
[SupportedOSPlatform("linux")]
internal static class HostPaths
{
    private const UnixFileMode FolderMode = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute
        | UnixFileMode.GroupRead
        | UnixFileMode.GroupExecute | UnixFileMode.OtherRead | UnixFileMode.OtherExecute;

    private const UnixFileMode FileMode = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    /// <summary>S_IFREG. <see cref="File.Exists"/> is also true for sockets and devices.</summary>
    private const int RegularFile = 0x8000;

    public static string Check(JsonElement source, IReadOnlyList<HostPathMapping> mappings)
    {
        string path = HostPathMapping.Resolve(mappings, source.Text("path"));
        string type = source.Text("type");
        switch (type)
        {
            case "DirectoryOrCreate":
                if (!Path.Exists(path))
                {
                    Directory.CreateDirectory(path, FolderMode);
                }

                Require(Directory.Exists(path), path, "a directory");
                break;
            case "Directory":
                Require(Directory.Exists(path), path, "a directory");
                break;
            case "FileOrCreate":
                if (!Path.Exists(path))
                {
                    UnsyncedFile.Append(path).Dispose(); // Appending never truncates a file that appeared meanwhile.
                    File.SetUnixFileMode(path, FileMode);
                }

                Require(Native.FileType(path) == RegularFile, path, "a file");
                break;
            case "File":
                Require(Native.FileType(path) == RegularFile, path, "a file");
                break;
            case "Socket" or "CharDevice" or "BlockDevice":
                int wanted = type switch { "Socket" => 0xC000, "CharDevice" => 0x2000, _ => 0x6000 };
                Require(Native.FileType(path) == wanted, path,
                    type switch { "Socket" => "a socket file", "CharDevice" => "a character device", _ => "a block device" });
                break;
            case "":
                // Upstream leaves a missing path to the runtime, which creates a directory there.
                if (!Path.Exists(path))
                {
                    Directory.CreateDirectory(path, FolderMode);
                }

                break;
            default:
                throw new VolumeException($"{type} is an invalid volume type");
        }

        return path;
    }

    private static void Require(bool holds, string path, string what)
    {
        if (!holds)
        {
            throw new VolumeException($"hostPath type check failed: {path} is not {what}");
        }
    }
}
