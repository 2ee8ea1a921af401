using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component;
using Kapell.Kubelet.Trees;
using Kapell.Kubelet.Usage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.LocalPath;

/// <summary><c>kapell local-path</c>: provisions PersistentVolumes backed by local directories. One instance runs on each node.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class LocalPathCommand
{
    /// <summary>Runs the provisioner until <paramref name="stopping"/> is cancelled.</summary>
    /// <returns>The exit code; 2 if the command could not start.</returns>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell local-path", "Provisions PersistentVolumes backed by folders on this node.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Path of the kubeconfig for the API server.");
        FlagValue<string> node = flags.String("hostname-override", "", "The node's name; empty for the machine's.");
        FlagValue<string> folder = flags.String("volumes-dir", "/var/lib/kapell/volumes", "The parent folder of the volumes.");
        flags.Examples.Add("kapell local-path --kubeconfig=/etc/kubernetes/local-path.conf");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            if (kubeconfig.Value.Length == 0)
            {
                throw new FlagException("--kubeconfig is needed: the API server to connect to");
            }

            if (!Platform.IsLinux)
            {
                throw new FlagException("volumes are for containers, and those need Linux");
            }

            Directory.CreateDirectory(folder.Value);
            // The volumes are world-writable so that pods can run as any user. Keep the host's other users out of their parent folder.
            File.SetUnixFileMode(folder.Value, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
            using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig.Value).WithUserAgent("kapell-local-path"), time, logs);
            InformerFactory informers = new(client, time, new Prng(seed), logs);
            ILogger log = logs.CreateLogger("Kapell.LocalPath");
            string name = node.Value.Length > 0 ? node.Value : Environment.MachineName.ToLowerInvariant();
            EventRecorder events = new(client, LocalPathProvisioner.Provisioner, name, time, log);
            string volumes = Path.GetFullPath(folder.Value);
            using DeletedVolumeSweeper sweeper = new(new DeletedVolumes(volumes), FileSystemUsage.Of, time, log)
            {
                AtStart = () => ReceivingFolders.DeleteUnfinished(volumes),
                Settle = () =>
                {
                    if (OperatingSystem.IsLinux())
                    {
                        _ = DiskFlush.Begin(volumes).Wait(TimeSpan.FromSeconds(5)); // A busy disk must not fill up meanwhile.
                    }
                },
                OnErasedEarly = volume => events.Record(new ObjectReference("v1", "Node", "", name, name), "Warning", "DeletedVolumeErased",
                    $"the disk is short of room, so the files of the deleted volume {volume} are erased; only a backup brings them back"),
            };
            LocalPathProvisioner provisioner = new(client, informers, events, name, volumes, time, log) { OnKept = sweeper.Wake };
            await ComponentCommand.RunPartsAsync(stopping, informers.RunAsync, events.RunAsync, provisioner.RunAsync, sweeper.RunAsync);
        });
    }
}
