using System.Text;
using Kapell.Base;
using Kapell.Lifecycle;
using Kapell.Storage;
using Xunit;

namespace Kapell.Sim.Life;

public sealed class RecordFileTests
{
    private const string Members = "https://192.0.2.1:2379 one\nhttps://192.0.2.2:2379 two\n";
    private readonly MemoryDisk _disk = new(new Prng(1));
    private readonly RecordFile _file;

    public RecordFileTests()
    {
        _file = new RecordFile(_disk, "/conf");
        Put("epoch", "2 1a2b3c4d\n");
        Put("store-members", Members);
        Put("store-members-former", "https://192.0.2.3:2379 three\n");
        Put("store-seed", "a1=https://192.0.2.1:2380\n");
        Put("starts", "second\nfirst\n");
    }

    [Fact]
    public void The_files_of_an_older_program_are_read_and_kept_for_it()
    {
        MachineRecord record = _file.Read();
        Assert.Equal((new ClusterEpoch(2, "1a2b3c4d"), "a1=https://192.0.2.1:2380", true), (record.Epoch, record.Seed, record.HasRun));
        Assert.Equal(["one", "two", "three"], record.Servers.Concat(record.Former).Select(static s => s.Name));
        _file.Write(record with
        {
            Store = ulong.MaxValue,
            Seed = null,
            Marks = ["third", .. record.Marks],
            Pending = new(PendingKind.Join, 7)
        });
        Assert.Equal((ulong.MaxValue, new PendingWork(PendingKind.Join, 7)), (_file.Read().Store, _file.Read().Pending));
        Assert.Equal(("third\nsecond\nfirst\n", Members), (Text("starts"), Text("store-members")));
        Assert.DoesNotContain("/conf/store-seed", _disk.Paths);
    }

    [Fact]
    public void The_files_count_again_once_an_older_program_has_run()
    {
        _file.Write(_file.Read() with { Store = 7 });
        Put("starts", "older program\nsecond\nfirst\n");
        Put("epoch", "3 ffffffff\n");
        Assert.Equal((3, 0UL, 3), (_file.Read().Epoch.Number, _file.Read().Store, _file.Read().Marks.Count));
    }

    [Theory]
    [InlineData("{")]
    [InlineData("{}")]
    public void A_damaged_record_is_refused_and_its_advice_works(string content)
    {
        Put(RecordFile.Name, content);
        Assert.Contains("next: remove it", Assert.Throws<InvalidDataException>(_file.Read).Message, StringComparison.Ordinal);
        _disk.Delete("/conf/" + RecordFile.Name);
        Assert.Equal(2, _file.Read().Epoch.Number);
    }

    private void Put(string name, string text) => _disk.Overwrite("/conf/" + name, Encoding.UTF8.GetBytes(text));

    private string Text(string name) => Encoding.UTF8.GetString(_disk.Content("/conf/" + name));
}
