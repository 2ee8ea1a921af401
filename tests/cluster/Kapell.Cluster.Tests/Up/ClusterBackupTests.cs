using System.Text;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Storage.Backups;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ClusterBackupTests
{
    private const string Phrase = "0123-4567-89AB-CDEF-GHJK-MNPQ-RSTV-WXYZ";

    [Theory]
    [InlineData(0)]
    [InlineData(5)]
    [InlineData(1 << 20)]
    [InlineData((3 << 20) + 17)]
    public void An_encrypted_backup_survives_a_round_trip(int length)
    {
        byte[] content = new byte[length];
        new Random(length).NextBytes(content);
        using MemoryStream opened = new();
        using (Stream reader = SealedFile.Read(new MemoryStream(Seal(content)), Phrase))
        {
            reader.CopyTo(opened);
        }

        Assert.Equal(content, opened.ToArray());
    }

    [Fact]
    public void Another_phrase_a_changed_byte_and_a_missing_end_are_noticed()
    {
        byte[] whole = Seal(new byte[(2 << 20) + 5]);
        Assert.Contains("recovery phrase", FaultOf(whole, Phrase.Replace('Z', '0')), StringComparison.Ordinal);
        Assert.Contains("cut off", FaultOf(whole[..(1 << 20)], Phrase), StringComparison.Ordinal);
        const int Head = 24, FirstPiece = 20 + (1 << 20);
        Assert.Contains("cut off", FaultOf(whole[..(Head + FirstPiece)], Phrase), StringComparison.Ordinal); // cut at a chunk boundary
        // A file without its first chunk is damaged.
        Assert.Contains("damaged", FaultOf([.. whole[..Head], .. whole[(Head + FirstPiece)..]], Phrase), StringComparison.Ordinal);
        whole[^1] ^= 1;
        Assert.Contains("damaged", FaultOf(whole, Phrase), StringComparison.Ordinal);
        Assert.Contains("not a Kapell backup", FaultOf(Encoding.ASCII.GetBytes("something else that is long enough"), Phrase),
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("0123-4567-89ab-cdef-ghjk-mnpq-rstv-wxyz")]
    [InlineData(" o123 4567 89AB CDEF GHJK MNPQ RSTV WXYZ\n")]
    public void A_phrase_may_be_typed_in_many_ways(string text) => Assert.Equal(Phrase, RecoveryPhrase.Parse(text));

    [Theory]
    [InlineData("")]
    [InlineData("0123-4567")]
    [InlineData("U123-4567-89AB-CDEF-GHJK-MNPQ-RSTV-WXYZ")]
    public void Other_texts_are_not_accepted_as_a_phrase(string text) => Assert.Null(RecoveryPhrase.Parse(text));

    [Fact]
    public void All_servers_share_the_phrase()
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-phrase-");
        try
        {
            ClusterLayout first = new(folder.CreateSubdirectory("one").FullName), second = new(folder.CreateSubdirectory("two").FullName);
            Directory.CreateDirectory(first.Pki);
            string phrase = BackupPhrase.Ensure(first);
            ClusterState.Read(first).Write(second, new Dictionary<string, string>());
            Assert.Equal(phrase, BackupPhrase.Ensure(second));
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    private static byte[] Seal(byte[] content)
    {
        MemoryStream file = new();
        using (Stream writer = SealedFile.Write(file, Phrase))
        {
            writer.Write(content);
        }

        return file.ToArray();
    }

    private static string FaultOf(byte[] file, string phrase) => Assert.Throws<InvalidDataException>(() =>
    {
        using Stream reader = SealedFile.Read(new MemoryStream(file), phrase);
        reader.CopyTo(Stream.Null);
    }).Message;
}
