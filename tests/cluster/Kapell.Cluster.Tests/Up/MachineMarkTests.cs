using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class MachineMarkTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-mark-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void The_mark_outlives_the_data_folder_and_an_unwritable_path_gives_a_warning()
    {
        ClusterLayout layout = new(Path.Combine(_folder.FullName, "data"));
        new ClusterPki(layout, TimeProvider.System, durable: false).Ensure("one", "192.0.2.1", "10.96.0.1");
        Assert.Contains("cannot be written", new MachineMark(layout, layout.PkiFile("ca.crt")).TryWrite("one"), StringComparison.Ordinal);

        MachineMark mark = new(layout, Path.Combine(_folder.FullName, "etc"));
        Assert.Null(mark.Text);
        Assert.Null(mark.TryWrite("one"));
        Directory.Delete(layout.DataDir, recursive: true);
        Assert.Matches("^one; sha256:[0-9a-f]{64}$", mark.Text);
    }
}
