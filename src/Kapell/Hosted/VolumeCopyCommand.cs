using System.Runtime.Versioning;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Tenants;
using Kapell.Hosting.Decisions;
using Kapell.Storage;
using static Kapell.Hosting.Decisions.TenantObjects;

namespace Kapell.Cli.Hosted;

/// <summary>The container of a <see cref="CopyPod"/>.</summary>
[SupportedOSPlatform("linux")]
internal sealed class VolumeCopyCommand(TimeProvider time, TextWriter output)
{
    /// <param name="podUid">The node pod whose emptyDir is the source; null for a claim.</param>
    public async Task<int> RunAsync(string? podUid)
    {
        if (!MountTable.IsMountPoint(SourceFolder) || !MountTable.IsMountPoint(DataFolder))
        {
            throw new UpException("only a pod of a Cluster runs this command", "kapell cluster fork FROM NAME --with-volumes");
        }

        string source = podUid is null ? SourceFolder : VolumeCopy.FolderOf(podUid, MountTable.AtOrBelow(SourceFolder));
        bool isDone = false;
        await Foreground.RunAsync(async stopping =>
        {
            await Task.Run(() => new VolumeCopy(time, output).Run(source, DataFolder, mustBeWhole: podUid is not null, stopping), stopping);
            isDone = true;
        });
        return isDone ? 0 : 1;
    }
}
