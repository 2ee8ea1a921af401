using System.Runtime.Versioning;
using System.Text;
using System.Text.RegularExpressions;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Usage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Volumes;

/// <summary>The deleted files that processes still have open, such as a log after a clean-up. No walk of a folder finds them.</summary>
[SupportedOSPlatform("linux")]
internal sealed class UnlinkedFiles
{
    private const string Mark = " (deleted)", MountField = "mnt_id:";
    private readonly Dictionary<FileIdentity, Unlinked> _files = [];
    private readonly string? _device;

    private UnlinkedFiles(string folder)
    {
        using OpenFolder open = OpenFolder.Open(folder);
        _device = PlaceOf(open)?.Device;
    }

    /// <summary>Finds those on a folder's file system, and in containers' own. Others are not touched, because a share may hang.</summary>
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
    public StorageUse UsedIn(OpenFolder folder) => _files.Count == 0 || PlaceOf(folder) is not { } place ? default
        : Sum(file => file.Place.Device == place.Device && file.Place.Path.StartsWith(place.Path + "/", StringComparison.Ordinal));

    /// <summary>The disk usage of the files that were deleted from a pod's emptyDirs and containers.</summary>
    public StorageUse UsedByScratchOf(string podUid) => Sum(file => file.Cgroups.Contains($"pod{podUid}", StringComparison.Ordinal)
        && (file.Place.IsRoot || file.Place.Path.Contains($"/{podUid}/volumes/kubernetes.io~empty-dir/", StringComparison.Ordinal)));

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

    private static Place? PlaceOf(OpenFolder folder)
    {
        string link = FileCalls.PathOf(folder.Handle);
        return PlaceOf($"/proc/self/fdinfo/{Path.GetFileName(link)}", new FileInfo(link).LinkTarget ?? "", MountsOf("/proc/self"));
    }

    /// <param name="path">The file's path as its process sees it.</param>
    /// <returns>Null if no mount of the process has the file.</returns>
    private static Place? PlaceOf(string descriptorInfo, string path, ILookup<string, string[]> mounts)
    {
        string? field = File.ReadLines(descriptorInfo).FirstOrDefault(static line => line.StartsWith(MountField, StringComparison.Ordinal));
        if (mounts[field?[MountField.Length..].Trim() ?? ""].FirstOrDefault() is not [_, _, var device, var root, var point, ..])
        {
            return null;
        }

        string outer = Regex.Unescape(point).TrimEnd('/'); // The kernel writes blanks as octal escapes.
        return (path + "/").StartsWith(outer + "/", StringComparison.Ordinal)
            ? new Place(device, Regex.Unescape(root).TrimEnd('/') + path[outer.Length..], IsRoot: outer.Length == 0) : null;
    }

    private StorageUse Sum(Func<Unlinked, bool> counts) =>
        StorageUse.Sum(_files.Values.Where(counts).Select(static file => new StorageUse(file.Bytes, 1)));

    private void AddFilesOf(string process)
    {
        using SafeFileHandle descriptors = FileCalls.OpenFolder($"{process}/fd");
        ILookup<string, string[]>? mounts = null;
        string? cgroups = null;
        void Add(byte[] name, string path)
        {
            string info = $"{process}/fdinfo/{Encoding.ASCII.GetString(name).TrimEnd('\0')}";
            if (PlaceOf(info, path, mounts ??= MountsOf(process)) is { } place && (place.Device == _device || place.IsRoot))
            {
                using SafeFileHandle file = FileCalls.OpenTarget(descriptors, name);
                if (!file.IsInvalid && FileCalls.StatusOf(file) is { Links: 0 } status)
                {
                    cgroups ??= File.ReadAllText($"{process}/cgroup").Replace('_', '-'); // as systemd writes a pod's UID
                    _files[status.Identity] = new Unlinked(place, cgroups, FileCalls.SpaceOf(file).Bytes);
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

    /// <param name="Path">The path in the device's file system, which no container can feign.</param>
    /// <param name="IsRoot">True if that is the root file system of the process.</param>
    private sealed record Place(string Device, string Path, bool IsRoot);

    /// <param name="Cgroups">The cgroups of a process that has the file open.</param>
    private sealed record Unlinked(Place Place, string Cgroups, long Bytes);
}
