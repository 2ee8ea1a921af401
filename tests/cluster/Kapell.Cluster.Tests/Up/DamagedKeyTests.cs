using System.Text;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Storage.Backups;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class DamagedKeyTests : IDisposable
{
    private readonly TestFolder _folder = new();
    private readonly ClusterLayout _layout;

    public DamagedKeyTests()
    {
        _layout = new ClusterLayout(_folder.Path);
        Start();
        BackupPhrase.Ensure(_layout);
        Start();
    }

    [Theory]
    [InlineData(ClusterPki.EncryptionFile)]
    [InlineData(ClusterLayout.PhraseName)]
    public void A_start_repairs_each_flipped_bit_garbage_and_a_lost_file(string name)
    {
        string file = _layout.PkiFile(name);
        byte[] intact = File.ReadAllBytes(file);
        for (int at = 0; at < intact.Length; at++)
        {
            File.WriteAllBytes(file, [.. intact.Select((value, index) => (byte)(index == at ? value ^ 1 : value))]);
            Assert.Equal([name], SpareKeys.Repair(_layout, durable: false));
        }

        int key = Math.Max(0, intact.AsSpan().IndexOf("secret: "u8)) + 10;
        Action[] damages =
        [
            () => File.WriteAllBytes(file, []), () => File.WriteAllBytes(file, [.. intact[..9], 0xff]), () => File.Delete(file),
            () => File.WriteAllBytes(file, intact[..20]),
            () => File.WriteAllBytes(file, [.. intact[..key], .. "++++++++"u8, .. intact[(key + 8)..]]),
        ];
        foreach (Action damage in damages)
        {
            damage();
            Assert.Equal(Encoding.UTF8.GetString(intact), ClusterState.Read(_layout).Files["pki/" + name]); // as a backup does
            Assert.StartsWith(name, Assert.Single(Start()), StringComparison.Ordinal);
            Assert.Equal(intact, File.ReadAllBytes(file));
        }
    }

    [Fact]
    public void An_owners_edit_stays_and_only_a_valid_one_replaces_the_copy()
    {
        string file = _layout.PkiFile(ClusterPki.EncryptionFile), edited = File.ReadAllText(file) + "# the owner's remark\n";
        foreach (string text in (string[])[edited, "kind: Mistake\n"])
        {
            File.WriteAllText(file, text);
            Assert.Empty(Start());
            Assert.Equal(text, File.ReadAllText(file));
        }

        Assert.Contains($"rm {file}", Assert.Throws<UpException>(() => SpareKeys.RequireValid(_layout)).NextStep, StringComparison.Ordinal);
        File.Delete(file);
        Start();
        Assert.Equal(edited, File.ReadAllText(file));
    }

    [Fact]
    public void Neither_a_new_phrase_nor_an_intact_one_beside_a_damaged_copy_is_replaced()
    {
        string file = _layout.PkiFile(ClusterLayout.PhraseName);
        File.WriteAllText(file, RecoveryPhrase.New() + "\n");
        string phrase = BackupPhrase.Ensure(_layout);
        Assert.Empty(Start());

        byte[] spare = File.ReadAllBytes(file + ".spare");
        spare[^2] ^= 1;
        File.WriteAllBytes(file + ".spare", spare);
        Assert.Empty(Start());
        Assert.Equal(phrase, BackupPhrase.Ensure(_layout));
    }

    [Fact]
    public void An_empty_phrase_seals_no_backup_and_a_damaged_token_key_is_named()
    {
        File.WriteAllBytes(_layout.PkiFile(ClusterLayout.PhraseName), []);
        File.Delete(_layout.PkiFile(ClusterLayout.PhraseName + ".spare"));
        Assert.Throws<UpException>(() => BackupPhrase.Ensure(_layout));

        File.WriteAllText(_layout.PkiFile("sa.key"), "damaged");
        Assert.Contains("sa.key", Assert.Throws<UpException>(Start).Why, StringComparison.Ordinal);
    }

    [Fact]
    public void A_zeroed_public_key_is_made_again_and_a_zeroed_link_is_named()
    {
        string key = File.ReadAllText(_layout.PkiFile("sa.pub"));
        File.WriteAllBytes(_layout.PkiFile("sa.pub"), new byte[key.Length]);
        Start();
        Assert.Equal(key, File.ReadAllText(_layout.PkiFile("sa.pub")));

        File.WriteAllBytes(_layout.PkiFile("ca-link.crt"), new byte[100]);
        Assert.Contains("ca-link.crt", Assert.Throws<UpException>(Start).Why, StringComparison.Ordinal);
    }

    public void Dispose() => _folder.Dispose();

    private IReadOnlyList<string> Start() =>
        new ClusterPki(_layout, TimeProvider.System, durable: false).Ensure("one", "127.0.0.1", "10.96.0.1");
}
