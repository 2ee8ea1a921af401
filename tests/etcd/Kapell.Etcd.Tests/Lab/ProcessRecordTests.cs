using System.Diagnostics;
using Kapell.Lab.Processes;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Etcd.Tests.Lab;

public sealed class ProcessRecordTests
{
    [Fact]
    public void A_record_holds_no_time_of_the_wall_clock_which_can_step()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "other systems store a process's start time themselves");
        using TestFolder folder = new();
        using Process self = Process.GetCurrentProcess();
        ProcessRecord.Write(folder.Path, "self", self);

        string record = File.ReadAllText(folder.PathOf("self.pid"));
        string boot = File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim();
        Assert.StartsWith($"{self.Id} {boot}/", record, StringComparison.Ordinal);
        Assert.Equal(self.Id, IdIn(folder, record));
        Assert.Null(IdIn(folder, record + "0")); // a later process with the same ID
        Assert.Null(IdIn(folder, record.Replace(boot, $"{Guid.Empty}", StringComparison.Ordinal)));
    }

    [Fact]
    public void A_record_of_the_former_release_still_names_its_process()
    {
        using TestFolder folder = new();
        using Process self = Process.GetCurrentProcess();
        DateTime start = self.StartTime.ToUniversalTime();
        Assert.Equal(self.Id, IdIn(folder, $"{self.Id} {start.Ticks}"));
        Assert.Null(IdIn(folder, $"{self.Id} {start.AddHours(-1).Ticks}"));
    }

    private static int? IdIn(TestFolder folder, string record)
    {
        folder.Write("other.pid", record);
        using Process? found = ProcessRecord.Find(folder.Path, "other");
        return found?.Id;
    }
}
