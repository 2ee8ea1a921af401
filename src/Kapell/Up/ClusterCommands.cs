using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Lab.Keeper;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Node.Status;

namespace Kapell.Cli.Up;

/// <summary><c>kapell delete</c>, <c>save</c> and <c>reset</c>, for the clusters of <c>up --name</c>.</summary>
internal sealed class ClusterCommands(TimeProvider time, TextReader input, TextWriter output)
{
    public const string NothingChanged = "dry run: nothing was changed";

    private readonly ClusterCatalog _catalog = ClusterCatalog.Own;

    /// <exception cref="UpException">Only root has a cluster of this name, and the caller is another user.</exception>
    public static void RefuseOfRoot(string name)
    {
        if (ClusterCatalog.Own.Find(name) is null && ClusterCatalog.FindVisible(name) is not null)
        {
            throw new UpException($"the cluster {name} belongs to root", "the same command with sudo");
        }
    }

    public async Task<int> DeleteAsync(IReadOnlyList<string> args)
    {
        FlagSet flags = new("kapell delete NAME",
            "Deletes a cluster of kapell up --name with its containers, volumes, images, saved states and context.");
        flags.Bool("yes", false, "Do not ask.");
        flags.Examples.Add("kapell delete --name dev");
        if (Parse(flags, args, hasState: false) is not (string name, _))
        {
            return 0;
        }

        using IDisposable turn = await TakeTurnAsync(name);
        if (_catalog.Find(name) is not { } cluster)
        {
            if (!IsDryRun(flags))
            {
                _catalog.Remove(name);
            }

            if (LabFolders.Names().Contains(name))
            {
                throw new UpException($"{name} is a lab", $"kapell lab down --name {name}");
            }

            output.WriteLine($"there is no cluster {name}");
            return 0;
        }

        Teardown teardown = new(cluster, time, output);
        teardown.Check();
        if (!GoesOn($"deleting {name} loses {teardown.DescribeLoss()}, in {cluster.Layout.DataDir}", flags))
        {
            return 0;
        }

        await teardown.DeleteAsync(_catalog, CancellationToken.None);
        output.WriteLine($"deleted {name}");
        return 0;
    }

    public async Task<int> SaveAsync(IReadOnlyList<string> args)
    {
        FlagSet flags = new("kapell save NAME [STATE]",
            "Saves the objects, local volumes and Consul of a cluster of kapell up --name, for kapell reset. Pods go on meanwhile.");
        flags.Bool("yes", false, "Replace or delete a state without asking.");
        FlagValue<bool> list = flags.Bool("list", false, "List the cluster's states instead.");
        FlagValue<bool> delete = flags.Bool("delete", false, "Delete the state instead.");
        flags.Examples.Add("kapell save dev seeded");
        flags.Examples.Add("kapell save dev seeded --delete");
        if (Parse(flags, args, hasState: true) is not (string name, string state))
        {
            return 0;
        }

        using IDisposable turn = await TakeTurnAsync(name);
        NamedCluster cluster = ClusterCatalog.Get(name);
        SavedStates states = new(cluster, time) { Progress = Console.Error.WriteLine };
        if (list.Value && delete.Value)
        {
            throw new FlagException("choose one of --list and --delete");
        }

        if (list.Value)
        {
            List(states);
            return 0;
        }

        if (delete.Value)
        {
            FileInfo file = states.Get(state);
            if (!GoesOn($"deleting loses the state \"{state}\" of {name}", flags))
            {
                return 0;
            }

            file.Delete();
            output.WriteLine($"deleted the state \"{state}\" of {name}");
            return 0;
        }

        ReadyState server = RunningServer.Of(cluster.Layout);
        if (states.Names.Contains(state) && !GoesOn($"saving replaces the earlier state \"{state}\" of {name}", flags))
        {
            return 0;
        }

        if (IsDryRun(flags))
        {
            output.WriteLine($"{name} has no state \"{state}\" to replace\n{NothingChanged}");
            return 0;
        }

        BackupFacts facts = await states.SaveAsync(state, server.EtcdPort, CancellationToken.None);
        output.Write(facts.LeftOut.Length > 0 ? facts.LeftOut + "\n" : "");
        BackupSource.WarnOfLostKeys(facts, output);
        if (facts.LacksClaims)
        {
            throw new UpException($"the state \"{state}\" is saved, but lacks the files above",
                "mend what each line names; then save again");
        }

        output.WriteLine($"saved {name} as \"{state}\"; kapell reset {name} {state} goes back to it");
        return 0;
    }

    [SupportedOSPlatform("linux")]
    public async Task<int> ResetAsync(IReadOnlyList<string> args)
    {
        FlagSet flags = new("kapell reset NAME [STATE]",
            "Puts a cluster's objects, local volumes and Consul back to a state of kapell save, and starts all its pods anew. "
                + "Images stay.");
        flags.Bool("yes", false, "Do not ask.");
        FlagValue<bool> acceptsDamage = flags.Bool(ClusterBackup.AcceptDamageFlag, false, "Do without the state's damaged volumes.");
        flags.Examples.Add("kapell reset dev seeded --yes");
        if (Parse(flags, args, hasState: true) is not (string name, string state))
        {
            return 0;
        }

        using IDisposable turn = await TakeTurnAsync(name);
        NamedCluster cluster = ClusterCatalog.Get(name);
        string[] start = [$"--data-dir={cluster.Layout.DataDir}", .. NamedUp.InBackground];
        UpOptions next = UpOptions.Parse(start, output)!; // null only for --help
        ClusterOptions options = next.Cluster;
        await UpCommand.CheckStartAsync(options, next.Settings, time); // a wrong setting shows before anything is stopped
        SavedStates states = new(cluster, time) { Progress = Console.Error.WriteLine };
        Teardown teardown = new(cluster, time, output);
        teardown.Check();
        BackupFacts saved = states.Check(state);
        string ofParts = string.Concat(saved.Parts.Where(static part => part.IsReset).Select(static part => ", " + part.Content));
        string loss = $"resetting {name} loses all changes to its objects{ofParts} and {teardown.DescribeVolumes()} since \"{state}\" "
            + $"was saved at {saved.Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z";
        if (!GoesOn(loss, flags))
        {
            return 0;
        }

        long began = time.GetTimestamp();
        string address = NodeChoice.HasRealNode(cluster.Layout) ? cluster.NodeAddresses(PodCidrFiles.Kept(cluster.Layout), 0)
            : MachineNode.AddressOf(options, podRange: "");
        string peerUrl = "https://" + DualStack.WithPort(address, options.EtcdPeerPort);
        PartRestore parts = new(cluster.Layout, states.Get(state).FullName, BackupPhrase.Ensure(cluster.Layout), time, output.WriteLine);
        parts.Verify(cluster.Layout.DataDir, CancellationToken.None);
        if (parts.HasFault && !acceptsDamage.Value)
        {
            throw new UpException($"nothing was changed, because the state \"{state}\" cannot bring back the parts above",
                $"choose another state; or add --{ClusterBackup.AcceptDamageFlag}, which leaves those parts as they are");
        }

        await states.StageAsync(state, options.NodeName, peerUrl, acceptsDamage.Value, output);
        using (await teardown.KillAsync(CancellationToken.None))
        {
            states.Commit();
            parts.Reset();
        }

        using StringWriter said = new();
        int code = await Detached.RunAsync("up", options, start, time, said);
        output.WriteLine(code == 0 ? $"reset {name} to \"{state}\" in {time.GetElapsedTime(began).TotalSeconds:0.0} s"
            : $"{said}{name} is reset, but did not start\n  next: kapell up --name {name}");
        return code == 0 && parts.HasFault && !acceptsDamage.Value ? 1 : code;
    }

    private async Task<IDisposable> TakeTurnAsync(string name)
    {
        // The lock comes first, because a first start that holds it may have no node yet. Entering the namespace releases it.
        IDisposable turn = await _catalog.LockAsync(name, time, Console.Error, CancellationToken.None);
        try
        {
            await NodeOwner.BecomeAsync(_catalog.Find(name)?.Layout ?? _catalog.RestOf(name), time);
            return turn;
        }
        catch
        {
            turn.Dispose();
            throw;
        }
    }

    private void List(SavedStates states)
    {
        string[] names = [.. states.Names];
        int width = names.Append("STATE").Max(static name => name.Length);
        output.WriteLine($"{"STATE".PadRight(width)}  {"SAVED",-20}  SIZE");
        foreach (string name in names)
        {
            FileInfo file = states.Get(name);
            output.WriteLine($"{name.PadRight(width)}  {file.LastWriteTimeUtc:yyyy-MM-dd HH:mm:ss}Z  {file.Length >> 10} KiB");
        }
    }

    /// <returns>Null after printing the help.</returns>
    private (string Name, string State)? Parse(FlagSet flags, IReadOnlyList<string> args, bool hasState)
    {
        flags.Bool("dry-run", false, "Only name what would be lost.");
        ClusterFlags chosen = new(flags, "The cluster's folder.", ClusterFlags.OfThisMachine, "The cluster, instead of the argument NAME.");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return null;
        }

        List<string> words = chosen.IsGiven ? [chosen.Name(), .. flags.Arguments] : flags.Arguments;
        if (words.Count == 0)
        {
            throw new FlagException("name the cluster; kapell list shows them");
        }

        if (words.Count > (hasState ? 2 : 1))
        {
            throw new FlagException($"unknown argument \"{words[^1]}\"");
        }

        RefuseOfRoot(words[0]);
        ClusterFlags.HintsOf(new ClusterLayout(Path.Combine(_catalog.Folder, words[0]))).Use();
        Progress.OfProcess?.Start();
        return (words[0], words.ElementAtOrDefault(1) ?? SavedStates.DefaultName);
    }

    private static bool IsDryRun(FlagSet flags) => !flags.HasDefault("dry-run");

    /// <summary>Names a loss, and asks. Returns false in a dry run.</summary>
    private bool GoesOn(string loss, FlagSet flags)
    {
        Confirm(loss, isConfirmed: IsDryRun(flags) || !flags.HasDefault("yes"));
        output.Write(IsDryRun(flags) ? NothingChanged + "\n" : "");
        return !IsDryRun(flags);
    }

    internal void Confirm(string loss, bool isConfirmed)
    {
        output.WriteLine(VisibleText.Line(loss));
        if (!isConfirmed)
        {
            Ask();
        }
    }

    /// <exception cref="UpException">The answer is not yes.</exception>
    internal void Ask()
    {
        output.Write("go on? [y/N] ");
        output.Flush();
        if (input.ReadLine()?.Trim().ToLowerInvariant() is not ("y" or "yes"))
        {
            throw new UpException("nothing was changed", "answer y, or add --yes");
        }

        Progress.OfProcess?.Wrote(endsLine: true);
    }
}
