using System.Text;
using Kapell.Storage.Backups;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class BackupLogTests : IDisposable
{
    private const string Phrase = "0123-4567-89AB-CDEF-GHJK-MNPQ-RSTV-WXYZ";
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-log-");
    private readonly BackupLog _log;
    private readonly long[] _ends; // the end offsets of the three records

    public BackupLogTests()
    {
        _log = new BackupLog(Path.Combine(_folder.FullName, "a.backup"), Phrase);
        _ends = [Append(5, 7, "one"), Append(7, 8, null), Append(8, 9, "")];
    }

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void Values_deletions_and_empty_values_come_back_and_none_is_plain_text()
    {
        Assert.Equal(["7 one", "8 deleted", "9 "], Read());
        Assert.DoesNotContain("registry", Encoding.Latin1.GetString(File.ReadAllBytes(_log.File)), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(2, false)] // torn inside the length field
    [InlineData(30, false)]
    [InlineData(0, true)] // the file has its full size, but the content did not reach the disk
    [InlineData(30, true)]
    public void A_torn_last_record_is_left_out_and_the_log_goes_on_after_a_repair(int written, bool zeros)
    {
        byte[] all = File.ReadAllBytes(_log.File);
        int end = (int)_ends[1] + written;
        File.WriteAllBytes(_log.File, [.. all[..end], .. new byte[zeros ? all.Length - end : 0]]);
        Assert.Equal(["7 one", "8 deleted"], Read());
        Assert.Equal(8, _log.Repair(after: 5)?.Revision);
        Append(8, 10, "two");
        Assert.Equal(["7 one", "8 deleted", "10 two"], Read());
    }

    [Fact]
    public void A_damaged_or_missing_record_is_refused_with_the_last_good_time()
    {
        byte[] all = File.ReadAllBytes(_log.File);
        File.WriteAllBytes(_log.File, [.. all[..(int)_ends[0]], .. all[(int)_ends[1]..]]);
        Assert.EndsWith("damaged after 1970-01-01T00:00:07Z", Assert.Throws<InvalidDataException>(Read).Message, StringComparison.Ordinal);
        all[_ends[0] - 1] ^= 1;
        File.WriteAllBytes(_log.File, all);
        Assert.EndsWith("damaged at its start", Assert.Throws<InvalidDataException>(Read).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Every_wrong_bit_is_damage_and_no_repair_cuts_it_off()
    {
        byte[] all = File.ReadAllBytes(_log.File);
        for (int bit = 0; bit < all.Length * 8; bit++)
        {
            all[bit / 8] ^= (byte)(1 << (bit % 8));
            File.WriteAllBytes(_log.File, all);
            Assert.True(Record.Exception(() => _log.Repair(after: 5)) is InvalidDataException, $"bit {bit} of {all.Length} bytes");
            all[bit / 8] ^= (byte)(1 << (bit % 8));
        }
    }

    [Fact]
    public void A_log_that_ends_at_any_byte_is_not_damaged()
    {
        byte[] all = File.ReadAllBytes(_log.File);
        for (int length = 0; length <= all.Length; length++)
        {
            File.WriteAllBytes(_log.File, all[..length]);
            Assert.Equal(_ends.Count(end => end <= length), Read().Length);
        }
    }

    [Fact]
    public void The_log_of_another_backup_is_refused() => Assert.Throws<InvalidDataException>(() => _log.Read(after: 4).ToList());

    private long Append(long after, long revision, string? value)
    {
        _log.Append(new BackupLogRecord(DateTimeOffset.FromUnixTimeSeconds(revision), after, revision,
            new Dictionary<string, byte[]?> { ["/registry/\u00ff"] = value is null ? null : Encoding.ASCII.GetBytes(value) }));
        return new FileInfo(_log.File).Length;
    }

    private string[] Read() => [.. _log.Read(after: 5).Select(static r =>
        $"{r.Revision} {(r.Changes["/registry/\u00ff"] is { } value ? Encoding.ASCII.GetString(value) : "deleted")}")];
}
