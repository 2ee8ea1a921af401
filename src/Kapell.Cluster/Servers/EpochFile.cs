using System.Text;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Servers;

/// <summary>The epoch that this server is in; the first without a file.</summary>
internal sealed class EpochFile(ClusterLayout layout)
{
    private string Path => layout.ConfFile("epoch");

    public ClusterEpoch Read() => File.Exists(Path) ? ClusterEpoch.Parse(File.ReadAllText(Path)) : ClusterEpoch.First;

    public void Write(ClusterEpoch epoch) => PrivateFile.WritePublic(Path, Encoding.ASCII.GetBytes(epoch + "\n"));
}
