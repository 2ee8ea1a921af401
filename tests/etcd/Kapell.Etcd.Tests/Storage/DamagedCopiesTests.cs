using Kapell.Base;
using Kapell.Storage;
using Xunit;

namespace Kapell.Etcd.Tests.Storage;

public sealed class DamagedCopiesTests
{
    [Fact]
    public void The_first_copy_of_each_of_the_last_three_files_is_kept_and_no_other_file_is_touched()
    {
        MemoryDisk disk = new(new Prng(1));
        disk.Overwrite("/damaged/notes", [0]);
        DamagedCopies copies = new(disk, "/damaged");
        byte content = 0;
        foreach (string path in (string[])["/d", "/c", "/b", "/a", "/a"])
        {
            disk.Overwrite(path, [++content]);
            copies.Keep(path);
        }

        Assert.Equal(["00000002-c", "00000003-b", "00000004-a", "notes"], disk.List("/damaged"));
        Assert.Equal([4], disk.Content("/damaged/00000004-a"));

        disk.CapacityBytes = 1 << 20;
        Assert.Throws<IOException>(() => copies.Keep("/d"));
    }
}
