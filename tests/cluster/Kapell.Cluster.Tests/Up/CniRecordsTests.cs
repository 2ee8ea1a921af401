using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class CniRecordsTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-cni-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void Only_the_damaged_records_of_this_cluster_are_deleted()
    {
        ClusterLayout layout = new(Path.Combine(_folder, "data"));
        string network = layout.CniNetwork;
        string results = Directory.CreateDirectory(Path.Combine(_folder, "results")).FullName;
        string ipam = Directory.CreateDirectory(Path.Combine(layout.Cni, "ipam", network)).FullName;
        (string File, string Content, bool Stays)[] files =
        [
            ($"{results}/{network}-a-eth0", "", false), ($"{results}/{network}-b-eth0", "{}", true), ($"{results}/other-c-eth0", "", true),
            ($"{ipam}/10.244.0.2", "", false), ($"{ipam}/10.244.0.3", "b", true), ($"{ipam}/lock", "", true),
            ($"{results}/{network}-d-eth0", "\0\0\0", false), ($"{results}/{network}-e-eth0", """{"kind";1}""", false),
            ($"{ipam}/10.244.0.4", "\0\0\0", false),
        ];
        Array.ForEach(files, static f => File.WriteAllText(f.File, f.Content));
        Array.ForEach(CniRecords.FindDamaged(layout, results), File.Delete);
        Assert.All(files, static f => Assert.Equal(f.Stays, File.Exists(f.File)));
    }
}
