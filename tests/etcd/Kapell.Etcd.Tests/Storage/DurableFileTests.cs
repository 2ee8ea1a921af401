using Kapell.Storage;
using Xunit;

namespace Kapell.Etcd.Tests.Storage;

public sealed class DurableFileTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-durable").FullName;

    private string Target => Path.Combine(_folder, "file");

    public void Dispose() => FolderTree.Delete(_folder);

    [Fact]
    public void A_file_is_replaced_whole_with_its_exact_mode_and_nothing_else_is_touched()
    {
        File.WriteAllText(Target + ".partial", "the user's");
        DurableFile.WriteText(Target, "old");
        Assert.Equal(DurableFile.Private, File.GetUnixFileMode(Target));
        using StreamReader before = File.OpenText(Target);
        DurableFile.WriteText(Target, "new", DurableFile.Public | UnixFileMode.OtherWrite);

        Assert.Equal(("old", "new"), (before.ReadToEnd(), File.ReadAllText(Target)));
        Assert.Equal(DurableFile.Public | UnixFileMode.OtherWrite, File.GetUnixFileMode(Target));
        Assert.Equal([Target, Target + ".partial"], Directory.GetFileSystemEntries(_folder).Order());
    }

    [Fact]
    public void A_draft_without_a_commit_changes_nothing()
    {
        DurableFile.WriteText(Target, "old");
        using (FileDraft draft = new(Target))
        {
            draft.Stream.Write("new"u8);
        }

        Assert.Equal("old", File.ReadAllText(Assert.Single(Directory.GetFileSystemEntries(_folder))));
    }

    [Fact]
    public void Concurrent_drafts_do_not_mix_and_outlive_a_wrapping_stream()
    {
        using FileDraft first = new(Target), second = new(Target);
        using (StreamWriter writer = new(first.Stream))
        {
            writer.Write("first");
        }

        second.Stream.Write("2nd"u8);
        first.Commit();
        Assert.Equal("first", File.ReadAllText(Target));
        second.Commit();
        Assert.Equal("2nd", File.ReadAllText(Target));
    }

    [Fact]
    public void A_write_deletes_the_drafts_of_dead_processes_and_no_other_file()
    {
        Leave(DraftNames.New(_folder, isLocked: true), days: 0);
        Leave(DraftNames.New(_folder, isLocked: false), days: 2);
        string recent = Leave(DraftNames.New(_folder, isLocked: false), days: 0);
        string foreign = Leave(Path.Combine(_folder, ".kapell-notes.partial"), days: 2);
        using FileStream open = File.OpenRead(Leave(DraftNames.New(_folder, isLocked: false), days: 2));
        using FileStream locked = File.OpenRead(Leave(DraftNames.New(_folder, isLocked: true), days: 2));
        Assert.True(OperatingSystem.IsLinux() && Native.TryLockDescription(locked.SafeFileHandle));

        DurableFile.WriteText(Target, "new");
        Assert.Equivalent(new[] { Target, recent, foreign, open.Name, locked.Name }, Directory.GetFiles(_folder), strict: true);

        static string Leave(string path, int days)
        {
            File.WriteAllText(path, "draft");
            File.SetLastWriteTimeUtc(path, File.GetLastWriteTimeUtc(path).AddDays(-days));
            return path;
        }
    }

    [Fact]
    public void Concurrent_writers_do_not_delete_each_others_drafts() =>
        Parallel.For(0, 100, _ => DurableFile.WriteText(Target, "new"));

    [Fact]
    public void A_failed_fsync_throws()
    {
        using FileStream device = UnsyncedFile.Append("/dev/null"); // The kernel refuses fsync on it.
        Assert.Contains("fsync", Assert.Throws<IOException>(() => DurableFile.Sync(device)).Message);
    }

    [Fact]
    public void Only_regular_files_are_replaced()
    {
        File.CreateSymbolicLink(Target, "/dev/null");
        Assert.Contains("not a regular file", Assert.Throws<IOException>(() => DurableFile.WriteText(Target, "")).Message);
        Assert.Contains("not a regular file", Assert.Throws<IOException>(() => DurableFile.WriteText(_folder, "")).Message);
    }
}
