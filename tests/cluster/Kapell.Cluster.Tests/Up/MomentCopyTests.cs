using System.IO.MemoryMappedFiles;
using Kapell.Cluster.Backups;
using Kapell.Kubelet.Trees;
using Kapell.Storage.Backups;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Copies two volumes while a writer changes them after each entry that is sent.</summary>
public sealed class MomentCopyTests : IDisposable
{
    private static readonly string[] Volumes = ["data", "log"];
    private readonly TestFolder _folder = new();
    private int _writes, _pauses;
    private long _writtenInPause;

    private static CancellationToken None => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task The_volumes_are_as_they_were_in_the_pause_although_their_files_were_sent_before()
    {
        await FillAsync();
        using MemoryMappedFile mapping = MemoryMappedFile.CreateFromFile(
            new FileStream(_folder.PathOf("now/data/mapped"), FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite), null, 0,
            MemoryMappedFileAccess.ReadWrite, HandleInheritability.None, leaveOpen: false);
        using MemoryMappedViewAccessor mapped = mapping.CreateViewAccessor();
        mapped.Write(0, 1); // A write to this dirty page would not change the file's time.
        await SettleAsync();

        VolumeRestore restore = Copy(() => mapped.Write(0, Write()), meanwhile =>
        {
            _pauses++;
            TestProcess.RunAsync("cp", "-a", _folder.PathOf("now"), _folder.PathOf("then")).GetAwaiter().GetResult();
            meanwhile(None);
        });

        Assert.Equal(1, _pauses);
        Assert.Empty(restore.Faults.Concat(restore.Warnings));
        foreach (string volume in Volumes)
        {
            await GeneratedTree.AssertSameAsync(_folder.PathOf("then/" + volume), _folder.PathOf("restored/" + volume));
        }
    }

    [Fact]
    public async Task Without_reflinks_the_pause_writes_only_what_has_changed_just_before()
    {
        await FillAsync();
        await SettleAsync();
        await TestProcess.RunAsync("bash", "-ec", """
            cd $0/data; for name in table shrunk replaced; do head -c 9000001 /dev/urandom >$name; done; truncate -s 20m table
            """, _folder.PathOf("now"));
        void TouchAll() => Array.ForEach(["table", "shrunk", "replaced"],
            name => File.SetLastWriteTimeUtc(_folder.PathOf("now/data/" + name), DateTime.UnixEpoch));

        VolumeRestore restore = Copy(TouchAll, meanwhile =>
        {
            TestProcess.RunAsync("bash", "-ec", """
                cd $0/now/data; for at in 5 4000000 15000000; do echo row | dd of=table bs=1 seek=$at conv=notrunc; done; echo row >>table
                truncate -s 70000 shrunk; seq 30000 >new; mv new replaced; cp -a $0/now $0/then
                """, _folder.Path).GetAwaiter().GetResult();
            meanwhile(None);
        });

        Assert.Empty(restore.Faults.Concat(restore.Warnings));
        await GeneratedTree.AssertSameAsync(_folder.PathOf("then/data"), _folder.PathOf("restored/data"));
        Assert.InRange(_writtenInPause, 0, 1 << 20);
    }

    [Fact]
    public async Task A_file_that_earlier_clones_have_fragmented_is_not_cloned_again()
    {
        await MountXfsAsync();
        try
        {
            await FillAsync();
            await TestProcess.RunAsync("bash", "-ec", """
                cd $0; head -c 8m /dev/urandom | tee data/whole >data/table; cp --reflink data/table clone
                for block in $(seq 0 8 2047); do dd if=/dev/urandom of=data/table bs=4k seek=$block count=1 conv=notrunc; done; rm clone
                """, _folder.PathOf("now"));
            string? shared = null;
            void TouchBoth() => Array.ForEach(["table", "whole"],
                name => File.SetLastWriteTimeUtc(_folder.PathOf("now/data/" + name), DateTime.UnixEpoch));

            VolumeRestore restore = Copy(TouchBoth, meanwhile =>
            {
                meanwhile(None);
                shared = TestProcess.RunAsync("bash", "-c",
                    "cd $0; for name in table whole; do ! filefrag -v $name | grep -q shared || echo $name; done",
                    _folder.PathOf("now/data")).GetAwaiter().GetResult();
            });

            Assert.Equal("whole\n", shared);
            Assert.Empty(restore.Faults.Concat(restore.Warnings));
            await TestProcess.RunAsync("diff", "-r", _folder.PathOf("now/data"), _folder.PathOf("restored/data"));
        }
        finally
        {
            await TestProcess.RunAsync("umount", "--lazy", _folder.PathOf("now"));
        }
    }

    [Fact]
    public async Task With_reflinks_the_pause_copies_no_data()
    {
        await MountXfsAsync();
        try
        {
            await FillAsync();
            await TestProcess.RunAsync("bash", "-ec", """
                cd $0; head -c 5000001 /dev/urandom >data/rows; truncate -s 9m data/holes; echo end >>data/holes; truncate -s 20m data/holes
                head -c 70001 /dev/urandom >log/rows
                """, _folder.PathOf("now"));

            VolumeRestore restore = Copy(() => Write(), meanwhile =>
            {
                TestProcess.RunAsync("cp", "-a", _folder.PathOf("now"), _folder.PathOf("then")).GetAwaiter().GetResult();
                meanwhile(None);
            }, room: 1 << 20);

            Assert.Empty(restore.Faults.Concat(restore.Warnings));
            await TestProcess.RunAsync("diff", "-r", _folder.PathOf("then"), _folder.PathOf("restored"));
        }
        finally
        {
            await TestProcess.RunAsync("umount", "--lazy", _folder.PathOf("now"));
        }
    }

    [Fact]
    public async Task A_copy_whose_pause_fails_has_all_files_and_says_that_they_are_of_no_one_moment()
    {
        await FillAsync();

        VolumeRestore restore = Copy(() => Write(), static _ => throw new IOException("the pause is too long"));

        Assert.Empty(restore.Faults);
        Assert.Equal(2, restore.Warnings.Count(static w => w.EndsWith("one moment: the pause is too long", StringComparison.Ordinal)));
        Assert.True(File.Exists(_folder.PathOf("restored/data/at-rest")));
    }

    [Fact]
    public async Task Volumes_that_the_receiver_knows_are_neither_read_nor_paused()
    {
        await FillAsync();
        await SettleAsync();
        using MomentCopy first = new(_folder.PathOf("now"), Volumes, TimeProvider.System);
        using MomentCopy second = new(_folder.PathOf("now"), Volumes, TimeProvider.System) { Pause = _ => _pauses++ };
        foreach (FileEntry file in first.Read(None).OfType<FileEntry>())
        {
            second.Skip(file.Stamp!.Value);
        }

        TreeEntry[] entries = [.. second.Read(None)];

        Assert.Equal(0, _pauses);
        Assert.Empty(entries.OfType<FileContent>());
        Assert.Equal(Enumerable.Repeat(true, 6), entries.OfType<FileEntry>().Select(static file => file.IsKnown));
    }

    private Task<string> MountXfsAsync()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess && File.ReadAllText("/proc/filesystems").Contains("xfs"), "needs root and XFS");
        Programs.Require("mkfs.xfs", "filefrag");
        return TestProcess.RunAsync("bash", "-ec",
            "cd $0; truncate -s 320m xfs; mkfs.xfs -q xfs; mkdir now; mount -o loop xfs now", _folder.Path);
    }

    private Task<string> FillAsync() => TestProcess.RunAsync("bash", "-ec", """
        mkdir -p "$0"/{data/a,log}; cd "$0"; seq 50000 | tee data/{at-rest,mapped,a/moved,gone} >data/rows; echo >log/rows
        ln data/at-rest data/a/again
        """, _folder.PathOf("now"));

    /// <summary>Waits until the files are old enough to get a stamp.</summary>
    private static Task SettleAsync()
    {
        DateTime began = DateTime.UtcNow;
        return Wait.UntilAsync(() => DateTime.UtcNow - began > TimeSpan.FromSeconds(2.5));
    }

    private int Write()
    {
        _writes++;
        Array.ForEach(Volumes, volume => File.AppendAllText(_folder.PathOf($"now/{volume}/rows"), $"{_writes}\n"));
        if (_writes == 4)
        {
            File.Delete(_folder.PathOf("now/data/gone"));
            Directory.Move(_folder.PathOf("now/data/a"), _folder.PathOf("now/data/b"));
        }

        return _writes;
    }

    /// <summary>Sends a copy through a backup's section into the folder <c>restored</c>.</summary>
    private VolumeRestore Copy(Action write, WriterPause pause, long room = long.MaxValue)
    {
        using MomentCopy copy = new(_folder.PathOf("now"), Volumes, TimeProvider.System) { Pause = pause, Room = room };
        using MemoryStream file = new();
        SealedFile.Write(file, "phrase").Dispose();
        using VolumeSections sections = new(file, "phrase");
        VolumeSection[] rows = [.. Volumes.Select(static volume => new VolumeSection(volume, null))];
        sections.WriteTable(rows);
        long offset = sections.Append(copy.Read(None).Select(entry =>
        {
            write();
            return entry;
        }), None);
        _writtenInPause = copy.WrittenInPause;
        sections.WriteTable([.. rows.Select(row => row with { Offset = offset })]);
        VolumeRestore restore = new(_folder.PathOf("restored"), new VolumeProgress(TimeProvider.System, null));
        restore.Read(sections);
        return restore;
    }
}
