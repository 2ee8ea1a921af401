using System.Runtime.Versioning;
using System.Text;
using System.Text.RegularExpressions;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Volumes;

/// <summary>The deleted files that processes still have open, such as a log after a clean-up. No walk of a folder finds them.</summary>
[SupportedOSPlatform("linux")]
internal sealed class UnlinkedFiles
{
    private const string Mark = " (deleted)", MountField = "mnt_id:";
    private readonly Dictionary<FileIdentity, (string Place, long Bytes)> _files = [];
    private readonly string _device;

    private UnlinkedFiles(string folder)
    {
        using OpenFolder open = OpenFolder.Open(folder);
        _device = PlaceOf(open)?.Split(':', 3) is [var major, var minor, _] ? $"{major}:{minor}:" : "unknown";
    }

    /// <summary>Finds those on a folder's file system. A file on another one is never touched, because a share may hang.</summary>
    public static UnlinkedFiles Scan(string folder)
    {
        UnlinkedFiles found = new(folder);
        foreach (string process in Directory.EnumerateDirectories("/proc").Where(static p => Path.GetFileName(p).All(char.IsAsciiDigit)))
        {
            Attempt(() => found.AddFilesOf(process));
        }

        return found;
    }

    /// <summary>The disk usage of the files that were deleted from a folder's tree, through whichever mount.</summary>
    public (long Bytes, long Inodes) UsedIn(OpenFolder folder)
    {
        if (_files.Count == 0 || PlaceOf(folder) is not { } place)
        {
            return default;
        }

        long[] sizes = [.. _files.Values.Where(f => f.Place.StartsWith(place + "/", StringComparison.Ordinal)).Select(static f => f.Bytes)];
        return (sizes.Sum(), sizes.Length);
    }

    private static void Attempt(Action look)
    {
        try
        {
            look();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has ended, or has closed the file.
        }
    }

    private static ILookup<string, string[]> MountsOf(string process) =>
        File.ReadLines($"{process}/mountinfo").Select(static line => line.Split(' ')).ToLookup(static words => words[0]);

    private static string? PlaceOf(OpenFolder folder)
    {
        string link = FileCalls.PathOf(folder.Handle);
        return PlaceOf($"/proc/self/fdinfo/{Path.GetFileName(link)}", new FileInfo(link).LinkTarget ?? "", MountsOf("/proc/self"));
    }

    /// <summary>Turns the path that a process sees into a device and a path in that file system, which no container can feign.</summary>
    /// <returns>Null if no mount of the process has the file.</returns>
    private static string? PlaceOf(string descriptorInfo, string path, ILookup<string, string[]> mounts)
    {
        string? field = File.ReadLines(descriptorInfo).FirstOrDefault(static line => line.StartsWith(MountField, StringComparison.Ordinal));
        if (mounts[field?[MountField.Length..].Trim() ?? ""].FirstOrDefault() is not [_, _, var device, var root, var point, ..])
        {
            return null;
        }

        string outer = Regex.Unescape(point).TrimEnd('/'); // The kernel writes blanks as octal escapes.
        return (path + "/").StartsWith(outer + "/", StringComparison.Ordinal)
            ? $"{device}:{Regex.Unescape(root).TrimEnd('/')}{path[outer.Length..]}" : null;
    }

    private void AddFilesOf(string process)
    {
        using SafeFileHandle descriptors = FileCalls.OpenFolder($"{process}/fd");
        ILookup<string, string[]>? mounts = null;
        void Add(byte[] name, string path)
        {
            string info = $"{process}/fdinfo/{Encoding.ASCII.GetString(name).TrimEnd('\0')}";
            if (PlaceOf(info, path, mounts ??= MountsOf(process)) is { } place && place.StartsWith(_device, StringComparison.Ordinal))
            {
                using SafeFileHandle file = FileCalls.OpenTarget(descriptors, name);
                if (!file.IsInvalid && FileCalls.StatusOf(file) is { Links: 0 } status)
                {
                    _files[status.Identity] = (place, FileCalls.SpaceOf(file).Bytes);
                }
            }
        }

        foreach (byte[] name in descriptors.IsInvalid ? [] : FileCalls.List(descriptors))
        {
            if (FileCalls.ReadLink(descriptors, name) is { } path && path.EndsWith(Mark, StringComparison.Ordinal))
            {
                Attempt(() => Add(name, path));
            }
        }
    }
}
