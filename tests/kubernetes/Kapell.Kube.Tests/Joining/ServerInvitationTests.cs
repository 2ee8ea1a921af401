using System.Security.Cryptography;
using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Xunit;

namespace Kapell.Kube.Tests.Joining;

/// <summary>Tests that the cluster's keys and settings reach a new server encrypted, and are written to the right files.</summary>
public sealed class ServerInvitationTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-servers-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void A_sealed_box_opens_only_with_its_key_and_request()
    {
        using ECDiffieHellman own = ECDiffieHellman.Create(ECCurve.NamedCurves.nistP256),
            other = ECDiffieHellman.Create(ECCurve.NamedCurves.nistP256);
        byte[] box = SealedBox.Seal("keys"u8, own.PublicKey, "request-1"u8);
        Assert.Equal("keys", Encoding.UTF8.GetString(SealedBox.Open(box, own, "request-1"u8)));
        Assert.ThrowsAny<CryptographicException>(() => SealedBox.Open(box, other, "request-1"u8));
        Assert.ThrowsAny<CryptographicException>(() => SealedBox.Open(box, own, "request-2"u8));
        Assert.ThrowsAny<CryptographicException>(() => SealedBox.Open(box.AsSpan(0, 40), own, "request-1"u8));
        box[^1] ^= 1;
        Assert.ThrowsAny<CryptographicException>(() => SealedBox.Open(box, own, "request-1"u8));
    }

    [Fact]
    public void A_new_server_gets_the_clusters_keys_and_shared_flags_and_keeps_its_own()
    {
        ClusterLayout first = new(_folder.CreateSubdirectory("first").FullName),
            second = new(_folder.CreateSubdirectory("second").FullName);
        Directory.CreateDirectory(first.Pki);
        Directory.CreateDirectory(first.Conf);
        File.WriteAllText(first.PkiFile("ca.key"), "secret");
        File.WriteAllText(first.PkiFile("admin.key"), "of this machine");
        File.WriteAllText(first.PkiFile("encryption.yaml"), "- {name: key-1, secret: c2VjcmV0}\n");
        new KeptFlags(first).Write(new Dictionary<string, string> { ["node-name"] = "one", ["disable"] = "ingress" });
        ClusterState state = ClusterState.FromJson(ClusterState.Read(first).ToJson());
        Assert.NotEmpty(state.OwnFlagsIn(first));
        Assert.Empty(state.OwnFlagsIn(first).Keys.Intersect(state.Flags.Keys));
        Assert.Empty((state with { Files = new Dictionary<string, string>() }).OwnFlagsIn(first));
        state.Write(second, new Dictionary<string, string> { ["node-name"] = "two" });
        Assert.Equal("secret", File.ReadAllText(second.PkiFile("ca.key")));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(second.PkiFile("ca.key")));
        Assert.False(File.Exists(second.PkiFile("admin.key")));
        Assert.Equal(new Dictionary<string, string> { ["node-name"] = "two", ["disable"] = "ingress" }, new KeptFlags(second).Read());
    }

    [Fact]
    public void Paths_outside_the_data_folder_are_not_written()
    {
        ClusterLayout layout = new(_folder.CreateSubdirectory("data").FullName);
        new ClusterState(new Dictionary<string, string> { ["../outside"] = "x", ["pki/other"] = "x", ["pki/sa.pub"] = "y" },
            new Dictionary<string, string>()).Write(layout, new Dictionary<string, string>());
        Assert.Equal(["sa.pub"], Directory.GetFiles(layout.Pki).Select(Path.GetFileName));
        Assert.Equal(["data"], _folder.GetFileSystemInfos().Select(static f => f.Name));
    }
}
