using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>
/// Flushes the write cache of a block device without writing anything, by calling fdatasync on an unchanged directory. On ext4 without a
/// journal, fdatasync on the file itself also writes its inode, because the modification time changes with every kernel tick (4 ms): a
/// needless second write. With a journal, and on other file systems, fdatasync writes only the data, so this class is not used there.
/// </summary>
/// <remarks>Linux 6.17: fs/ext4/fsync.c ext4_fsync_nojournal</remarks>
[SupportedOSPlatform("linux")]
internal sealed class DeviceFlush : IDisposable
{
    private const string WithoutJournal = "<none>";

    private readonly SafeFileHandle _directory;

    private DeviceFlush(SafeFileHandle directory) => _directory = directory;

    /// <summary>Returns a flusher for the file's device; null unless the file is known to be on ext4 without a journal.</summary>
    public static DeviceFlush? Of(SafeFileHandle file) =>
        Native.DeviceOf(file) is { } device ? Find(device, file) : null;

    /// <summary>Flushes the device's cache; false on failure, with errno as the last P/Invoke error.</summary>
    public bool Run() => Native.FdataSync(_directory) == 0;

    public void Dispose() => _directory.Dispose();

    private static DeviceFlush? Find(DeviceNumber device, SafeFileHandle file)
    {
        try
        {
            // sysfs maps the device number to a name, under which ext4 shows the state of its journal.
            string? link = new FileInfo($"/sys/dev/block/{device.Major}:{device.Minor}").LinkTarget;
            string journal = $"/sys/fs/ext4/{Path.GetFileName(link)}/journal_task";
            if (link is null || !File.Exists(journal) || File.ReadAllText(journal).Trim() != WithoutJournal)
            {
                return null;
            }

            // Use the topmost directory on the device: its inode is the least likely to share a block with the file's, which would be
            // written again.
            DeviceFlush? found = null;
            string? directory = Path.GetDirectoryName(new FileInfo($"/proc/self/fd/{file.DangerousGetHandle()}").LinkTarget);
            for (; directory is not null; directory = Path.GetDirectoryName(directory))
            {
                SafeFileHandle handle = Native.OpenDirectory(directory);
                if (Native.DeviceOf(handle) != device)
                {
                    handle.Dispose();
                    break;
                }

                found?.Dispose();
                found = new DeviceFlush(handle);
            }

            return found;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The file system is unknown: fall back to fdatasync on the file.
            return null;
        }
    }
}

/// <summary>The major and minor number of the device that holds a file.</summary>
internal readonly record struct DeviceNumber(uint Major, uint Minor);
