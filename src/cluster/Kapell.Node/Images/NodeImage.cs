using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>
/// <c>kapell images build --node</c>: an image that runs <c>kapell up</c> or <c>join</c>. In a privileged container the node is real, and
/// in any other it is simulated.
/// </summary>
internal static class NodeImage
{
    private const string Folder = "/usr/local/bin";

    private const string Entrypoint = """
        #!/bin/sh
        # Process 1 of the container: prepares it as a machine, runs kapell, reaps orphans, and ends the pods when it is stopped.
        set -e
        case ${1:-} in up|join) ;; *) exec kapell "$@";; esac
        if [ -n "${KAPELL_GROUPED:-}" ]; then
          # Show the container's own cgroups as the roots, so that its pods stay within its limits and end with it.
          grep -E ' cgroup2? ' /proc/mounts | sort -u | while read -r _ place type options _; do
            [ "$type" = cgroup ] || options=rw
            umount --lazy "$place"; mount -t "$type" -o "$(echo "$options" | sed 's/,release_agent=[^,]*//')" "$type" "$place"
          done
          if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
            # A cgroup v2 that enables controllers for its children must hold no processes itself.
            mkdir -p /sys/fs/cgroup/init
            while read -r pid; do echo "$pid" >/sys/fs/cgroup/init/cgroup.procs || true; done </sys/fs/cgroup/cgroup.procs
            for controller in $(cat /sys/fs/cgroup/cgroup.controllers); do echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control; done
          fi
          mount -t tmpfs -o mode=755 tmpfs /run
          mount --make-rshared /
        elif [ -w /proc/sys/net/ipv4/ip_forward ] && unshare --cgroup true 2>/dev/null; then
          KAPELL_GROUPED=1 exec unshare --cgroup "$0" "$@"
        fi
        if [ -w /etc ]; then
          [ -s /var/lib/kapell/machine-id ] || tr -d - </proc/sys/kernel/random/uuid >/var/lib/kapell/machine-id
          cp /var/lib/kapell/machine-id /etc/machine-id
        fi
        before= folder=
        for word; do
          case $before in --data-dir) folder=$word;; esac
          case $word in --data-dir=*) folder=${word#*=};; esac
          before=$word
        done
        kapell "$@" --install=false &
        pid=$!
        trap 'kapell down --force --grace-max=5s ${folder:+"--data-dir=$folder"}; exit' TERM INT
        wait $pid

        """;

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
            UnsyncedFile.WriteText(Path.Combine(files.FullName, "kapell-node"), Entrypoint);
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
