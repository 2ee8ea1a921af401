using System.Text;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Servers;

/// <summary>The file with this server's epoch. A missing file means the first epoch.</summary>
internal sealed class EpochFile(ClusterLayout layout)
{
    private string Path => layout.ConfFile("epoch");

    public ClusterEpoch Read() => File.Exists(Path) ? ClusterEpoch.Parse(File.ReadAllText(Path)) : ClusterEpoch.First;

    public void Write(ClusterEpoch epoch) => PrivateFile.WritePublic(Path, Encoding.ASCII.GetBytes(epoch + "\n"));
}
