using System.Text.Json.Nodes;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cli.Up;

/// <summary>Lets a command run operations beside the server that runs on a data folder.</summary>
internal static class RunningServer
{
    /// <param name="ready">The server's ready file, which always has its name and ports.</param>
    public static OperationRunner Runner(ClusterLayout layout, JsonNode ready, TimeProvider time, TextWriter output) => new(
        new ClusterOptions
        {
            DataDir = layout.DataDir,
            NodeName = $"{ready["nodeName"]}",
            EtcdPort = (int)ready["etcdPort"]!,
            SecurePort = (int)ready["securePort"]!,
        }, time, line =>
        {
            output.WriteLine(line);
            output.Flush();
        });
}
