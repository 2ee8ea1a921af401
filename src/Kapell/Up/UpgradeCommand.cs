using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Upgrades;
using Kapell.Lifecycle;
using Kapell.Node.Runtime;
using Kapell.Node.Status;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary><c>kapell upgrade FILE</c>: a rolling upgrade of all machines to a new program.</summary>
[SupportedOSPlatform("linux")]
internal static class UpgradeCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell upgrade FILE",
            "A rolling upgrade of all machines to a new kapell: first the servers, one at a time, then the nodes. Containers keep " +
                "running.\n" +
                "A machine on which it does not become ready rolls back, and the upgrade stops there. Run it on a server.");
        ClusterFlags dataDir = new(flags, "The server's folder.");
        FlagValue<bool> accepts = flags.Bool(UpgradeCheckCommand.AcceptFlag, false,
            "Upgrade although the new program names stored objects that would stop working, or fails to check them.");
        FlagValue<bool> dryRun = flags.Bool("dry-run", false, "Only check the new program, and name the stored objects that it concerns.");
        flags.Examples.Add("kapell upgrade /tmp/kapell-new");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (flags.Arguments.Count != 1)
        {
            throw new FlagException("name exactly one file, the new program");
        }

        ClusterLayout layout = dataDir.Layout();
        ClusterFlags.Announce(layout);
        await NodeChoice.RefuseForeignAsync(layout);
        ReadyState facts = RunningServer.Of(layout);
        if (await ConfigCommand.FaultOfNextStartAsync(layout, time) is { } fault)
        {
            throw new UpException($"nothing is upgraded, because this server would not start again: {fault}", "see kapell config");
        }

        string file = Path.GetFullPath(flags.Arguments[0]);
        using KubeClient client = ClusterRequests.AsAdministrator(layout, facts.SecurePort, time);
        await TryAsync(file, layout, client, accepts.Value, output, stopping);
        if (dryRun.Value)
        {
            output.WriteLine("nothing is upgraded: this was a dry run");
            return 0;
        }

        string digest = await new ProgramFolder(layout, time).AddAsync(file, stopping);
        await RunningServer.Runner(layout, facts, time, ClusterHints.Printer(output)).RunAsync(new ClusterUpgrade(digest), stopping);
        return 0;
    }

    /// <summary>
    /// Runs the new program's <c>version</c> from an empty folder, which proves that it is self-contained and runs on this machine.
    /// Then has it check the stored objects.
    /// </summary>
    private static async Task TryAsync(string file, ClusterLayout layout, KubeClient client, bool acceptsBreakage, TextWriter output,
        CancellationToken stopping)
    {
        if (!File.Exists(file))
        {
            throw new UpException($"{file} is not there", "name the file of the new kapell");
        }

        string folder = Directory.CreateTempSubdirectory("kapell-upgrade-").FullName;
        try
        {
            using PosixSignalRegistration interrupted = PosixSignalRegistration.Create(PosixSignal.SIGINT, _ => FolderTree.Delete(folder));
            string alone = Path.Combine(folder, "kapell");
            UnsyncedFile.Copy(file, alone);
            PrivateFile.SetMode(alone, UnixFileMode.UserRead | UnixFileMode.UserExecute);
            ProcessResult said = await HostProcess.RunAsync(alone, ["version"], stopping);
            if (said.ExitCode != 0 || !said.Output.StartsWith("kapell ", StringComparison.Ordinal))
            {
                throw new UpException($"{file} is not a self-contained kapell that runs on this machine: " +
                    $"{(said.Error + said.Output).Trim().Split('\n')[0]}",
                    "take the program of a release, or what ./native has made of the sources");
            }

            // An earlier release would start a second containerd on the host, with the files of the node's.
            if (layout.IsIsolated
                && !(await HostProcess.RunAsync(alone, ["up", "--help"], stopping)).Output.Contains("--isolate", StringComparison.Ordinal))
            {
                throw new UpException($"{file} cannot run isolated nodes, which this cluster has", "create a cluster with that program");
            }

            await DroppedFlags.RefuseAsync(alone, layout, stopping);
            await DroppedFlags.RefuseReleaseOfPodsAsync(alone, client, stopping);
            output.WriteLine($"{said.Output.Trim()} takes the place of {VersionCommand.Line}");
            ProcessResult check = await HostProcess.RunAsync(alone, [UpgradeCheckCommand.Name, layout.DataDir], stopping);
            UpgradeCheckCommand.Judge(check, acceptsBreakage, output);
        }
        finally
        {
            FolderTree.Delete(folder);
        }
    }
}
