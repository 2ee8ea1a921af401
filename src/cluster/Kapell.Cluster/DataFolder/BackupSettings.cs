using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.DataFolder;

/// <summary>The settings of a server's own backups. A start saves them, so that commands find the backups and expire them alike.</summary>
internal sealed record BackupSettings
{
    public static BackupSettings Usual { get; } = new();

    public TimeSpan Every { get; init; } = TimeSpan.FromHours(6);

    public TimeSpan Keep { get; init; } = TimeSpan.FromDays(7);

    /// <summary>The size of all backups and their repository, above which the oldest are deleted.</summary>
    public long BytesMax { get; init; } = long.MaxValue;

    /// <summary>The folder of the backups; empty for the one in the data folder.</summary>
    public string Folder { get; init; } = "";

    /// <exception cref="UpException">The file is damaged.</exception>
    public static BackupSettings Of(ClusterLayout layout)
    {
        string file = FileOf(layout);
        if (!File.Exists(file))
        {
            return Usual;
        }

        try
        {
            JsonElement saved = JsonElement.Parse(File.ReadAllBytes(file));
            TimeSpan Seconds(string name) => TimeSpan.FromSeconds(saved.GetProperty(name).GetInt64());
            return new BackupSettings
            {
                Every = Seconds("everySeconds"),
                Keep = Seconds("keepSeconds"),
                BytesMax = saved.GetProperty("bytesMax").GetInt64(),
                Folder = saved.GetProperty("folder").ToString(),
            };
        }
        catch (Exception e) when (e is JsonException or KeyNotFoundException or InvalidOperationException or FormatException)
        {
            throw new UpException($"{file} is damaged: {e.Message}", "kapell down and kapell up write it anew");
        }
    }

    /// <summary>Writes the file unless it is right already, because a server must start on a full disk.</summary>
    public void Save(ClusterLayout layout)
    {
        string file = FileOf(layout);
        byte[] content = JsonBytes.Of(new JsonObject
        {
            ["everySeconds"] = (long)Every.TotalSeconds,
            ["keepSeconds"] = (long)Keep.TotalSeconds,
            ["bytesMax"] = BytesMax,
            ["folder"] = Folder,
        });
        if (this == Usual && File.Exists(file))
        {
            File.Delete(file);
            DurableFile.SyncName(file);
        }
        else if (this != Usual && !(File.Exists(file) && File.ReadAllBytes(file).SequenceEqual(content)))
        {
            PrivateFile.WritePublic(file, content);
        }
    }

    /// <summary>Creates the folder of the backups, but not the one that the user has named. Notes on which disk that is.</summary>
    /// <exception cref="UpException">That one is missing.</exception>
    public static void EnsureFolder(ClusterLayout layout)
    {
        RefuseMissingFolder(layout);
        Directory.CreateDirectory(layout.Backups);
        if (Platform.IsLinux && Of(layout).Folder is { Length: > 0 } folder)
        {
            string[] disk = [folder, MountTable.PointOf(folder)];
            if (!disk.SequenceEqual(OptionalFile.ReadLines(DiskFileOf(layout))))
            {
                PrivateFile.WritePublic(DiskFileOf(layout), Encoding.UTF8.GetBytes(string.Join('\n', disk)));
            }
        }
    }

    /// <exception cref="UpException">The folder that the user has named is missing, or is only the mount point of its disk.</exception>
    public static void RefuseMissingFolder(ClusterLayout layout)
    {
        if (Of(layout).Folder is not { Length: > 0 } folder)
        {
            return;
        }

        // This access also makes an automounter mount the disk.
        if (!Directory.Exists(DurableFile.ParentOf(folder)))
        {
            throw new UpException($"--backup-dir names {DurableFile.ParentOf(folder)}, which is missing", "mount its disk, or create it");
        }

        string[] disk = [.. OptionalFile.ReadLines(DiskFileOf(layout))];
        if (Platform.IsLinux && disk is [var noted, var point] && noted == folder && point != "/"
            && MountTable.RealPath(folder).StartsWith(point + "/", StringComparison.Ordinal) && !MountTable.IsMountPoint(point))
        {
            throw new UpException($"no backup is saved, because {point}, the disk of --backup-dir, is not mounted",
                $"mount it. To save backups below its mount point instead: rm {DiskFileOf(layout)}");
        }
    }

    /// <summary>Has two lines: the <see cref="Folder"/> of the last backup, and the mount point of its disk.</summary>
    private static string DiskFileOf(ClusterLayout layout) => layout.ConfFile("backup-disk");

    private static string FileOf(ClusterLayout layout) => layout.ConfFile("backup-settings.json");
}
