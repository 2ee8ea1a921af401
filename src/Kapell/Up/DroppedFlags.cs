using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restoring;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>Guards a downgrade: earlier releases drop a saved flag that they do not know, although it may restrict access.</summary>
internal static class DroppedFlags
{
    /// <exception cref="UpException">The program would start without one of this server's saved flags.</exception>
    public static async Task RefuseAsync(string program, ClusterLayout layout, CancellationToken stopping)
    {
        ProcessResult help = await HostProcess.RunAsync(program, ["up", "--help"], stopping);
        if (help.ExitCode == 1)
        {
            return; // Such a program fails its start too, after which the former one comes back.
        }

        HashSet<string> words = [.. help.Output.Split()];
        KeptFlags kept = new(layout);
        FlagSet own = new UpFlags().All.Set;
        foreach ((string name, string value) in kept.Read().Where(flag => !words.Contains("--" + flag.Key)))
        {
            if (!own.Names.Contains(name) || own.DefaultOf(name) != value)
            {
                throw new UpException($"the other program would start without --{name}, which it does not know",
                    $"to do without that setting, remove it from {kept.Path}");
            }
        }
    }

    /// <exception cref="UpException">The program's manager would start the pods that a hosted cluster holds.</exception>
    public static async Task RefuseReleaseOfPodsAsync(string program, KubeClient client, CancellationToken stopping)
    {
        GroupVersionResource definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");
        if (await BackupObjects.FindAsync(client, definitions, new ObjectKey("", "clusters.kapell.io"), stopping) is null)
        {
            return;
        }

        KubeList clusters = await client.ListAsync(HostedCluster.Resource, "", stopping);
        if (clusters.Items.FirstOrDefault(static cluster => cluster.Spec.Bool("holdPods")) is { } held
            && !(await HostProcess.RunAsync(program, ["cluster", "--help"], stopping)).Output.Split().Contains("--hold-pods"))
        {
            throw new UpException($"the other program would start the pods that the cluster {held.Key} holds", "release or delete it");
        }
    }
}
