using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>
/// <c>kapell images build --node</c>: an image that runs <c>kapell up</c> or <c>join</c>. In a privileged container the node is real, and
/// in any other it is simulated.
/// </summary>
internal static class NodeImage
{
    private const string Folder = "/usr/local/bin";

    private static readonly string[] Packages =
    [
        "ca-certificates", "containerd", "runc", "containernetworking-plugins", "iptables", "nftables", "iproute2", "conntrack", "mount",
        "kubernetes-client",
    ];

    /// <summary>The default name. No registry has a say in <c>localhost</c>.</summary>
    public static string Reference => "localhost/kapell-node:" + BuildFacts.Version.Split('+')[0];

    /// <param name="program">The native kapell.</param>
    [SupportedOSPlatform("linux")]
    public static async Task BuildAsync(string reference, string program, string folder, TextWriter output, CancellationToken stopping)
    {
        JsonObject config = new()
        {
            ["Env"] = new JsonArray(ImageBuilder.SearchPath, $"KUBECONFIG={ClusterLayout.ClusterDataDir}/kubeconfig"),
            ["Entrypoint"] = new JsonArray(Folder + "/kapell-node"),
            ["Cmd"] = new JsonArray("up"),
            ["Volumes"] = new JsonObject { [ClusterLayout.ClusterDataDir] = new JsonObject() },
            ["ExposedPorts"] = new JsonObject { ["6443/tcp"] = new JsonObject() },
        };
        string archive = Path.Combine(Directory.CreateDirectory(folder).FullName, SavedImages.FileName(reference));
        DirectoryInfo files = Directory.CreateTempSubdirectory("kapell-node-");
        try
        {
            UnsyncedFile.Copy(program, Path.Combine(files.FullName, "kapell"));
            UnsyncedFile.WriteText(Path.Combine(files.FullName, "kapell-node"), ShellScript.Text("node-image.sh"));
            Array.ForEach(files.GetFiles(), static f => f.UnixFileMode = (UnixFileMode)0b111_101_101);
            using PackageImage image = new(
                new PackageImageOptions(reference, Packages, [(files.FullName, Folder)], "", [], "") { Variants = [(reference, config)] },
                output);
            await image.BuildAsync(archive, stopping);
        }
        finally
        {
            FolderTree.Delete(files.FullName);
        }

        output.WriteLine($"built {reference}\n  next: docker load -i {archive}; docker run --privileged -p 127.0.0.1:6443:6443 "
            + $"{reference}");
    }
}
