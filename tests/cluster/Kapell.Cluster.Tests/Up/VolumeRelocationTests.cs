using System.Text;
using Kapell.Cluster.Backups;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class VolumeRelocationTests
{
    [Theory]
    [InlineData("kapell.io/local-path", "restored", false, true)]
    [InlineData("kapell.io/local-path", "elsewhere", false, false)]
    [InlineData("kapell.io/local-path", "elsewhere", true, true)]
    [InlineData("another", "restored", true, false)]
    public void A_restore_points_its_own_volumes_at_the_new_folder(string provisioner, string name, bool isCopy, bool isMoved)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-volumes-");
        folder.CreateSubdirectory("restored");
        byte[]? moved = new VolumeRelocation(folder.FullName, isCopy).Move(Encoding.UTF8.GetBytes($$"""
            {"metadata":{"name":"{{name}}","annotations":{"pv.kubernetes.io/provisioned-by":"{{provisioner}}"} },
             "spec":{"local":{"path":"/old/volumes/{{name}}"} } }
            """));
        folder.Delete(recursive: true);
        Assert.Equal(isMoved, Encoding.UTF8.GetString(moved ?? []).Contains(Path.Combine(folder.FullName, name), StringComparison.Ordinal));
    }
}
