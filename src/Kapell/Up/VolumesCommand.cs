using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Volumes;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Node.Status;
using Kapell.Storage.Backups;
using Kapell.Story.Asking;

namespace Kapell.Cli.Up;

/// <summary><c>kapell volumes</c>: lists, moves and restores the files of local claims.</summary>
[SupportedOSPlatform("linux")]
internal sealed class VolumesCommand(ClusterLayout layout, KubeClient client, TimeProvider time, TextReader input, TextWriter output)
{
    private static readonly (string Verb, string Flags)[] Forms =
        [("list", "output"), ("move", "timeout yes dry-run"), ("restore", "at to alone accept-damage timeout yes dry-run")];

    public static IReadOnlyList<string> Verbs { get; } = [.. Forms.Select(static form => form.Verb)];

    /// <summary>See <see cref="HeldClaims"/>.</summary>
    public TimeSpan Timeout { get; init; }

    public bool IsConfirmed { get; init; }

    /// <summary>True if the user has not asked for a move, so that even one without a loss needs a yes.</summary>
    public bool IsOffer { get; init; }

    public bool IsDryRun { get; init; }

    /// <summary>True restores the last copy even if it is not whole.</summary>
    public bool AcceptsDamage { get; init; }

    /// <summary>True restores claims without the others of their pods.</summary>
    public bool IsAlone { get; init; }

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextReader input, TextWriter output)
    {
        FlagSet flags = new("kapell volumes [list|move|restore]",
            "The files of local-path claims, each of which lies on one node. A claim is NAMESPACE/NAME. Run it on a server.\n"
                + "  list            each claim with its node, its use, and the age and place of its newest copy\n"
                + "  move CLAIM NODE stop its pods, copy it and their other claims to that node, and start them there\n"
                + "  restore CLAIM   put the files of this server's copy into the claim, or into a new one. Name all claims of a pod");
        ClusterFlags cluster = new(flags, "The server's folder.");
        FlagValue<string> at = flags.String("at", "now", $"With restore: take the last copy before this moment: now, {PastTime.Examples}.");
        FlagValue<string> to = flags.String("to", "", "With restore: the name of a new claim in the same namespace. No pod is stopped.");
        FlagValue<bool> alone = flags.Bool(RewindChoice.AloneFlag, false,
            "With restore: leave the pod's other claims as they are. A database whose log is on one of them may not start.");
        FlagValue<bool> acceptsDamage = flags.Bool(ClusterBackup.AcceptDamageFlag, false,
            "With restore: take the last copy even if it is incomplete, or not of one moment.");
        FlagValue<TimeSpan> timeout = flags.Duration("timeout", TimeSpan.FromMinutes(5), "How long pods may take to stop, and to start.");
        FlagValue<bool> yes = flags.Bool("yes", false, "Do not ask before a copy takes the place of newer files.");
        FlagValue<bool> dryRun = flags.Bool("dry-run", false, "Only check, and say what would happen.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell volumes move shop/data-db-0 node2");
        flags.Examples.Add("kapell volumes restore shop/photos --at \"2 hours ago\" --to photos-before");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(VerbHelp.Of(flags, Forms));
            return 0;
        }

        string verb = CheckArguments(flags);
        if (to.Value.Contains('/', StringComparison.Ordinal))
        {
            throw new FlagException("--to takes a name without a namespace; the new claim is in that of its original");
        }

        if (to.Value.Length > 0 && flags.Arguments.Count > 2)
        {
            throw new FlagException("--to is for one claim");
        }

        ClusterLayout layout = cluster.Layout();
        await NodeOwner.BecomeAsync(layout, time);
        ReadyState server = RunningServer.Of(layout);
        using KubeClient client = ClusterRequests.AsAdministrator(layout, server.SecurePort, time);
        if (verb == "list")
        {
            await new VolumeList(layout, client, server.NodeName, time).PrintAsync(format, output, CancellationToken.None);
            return 0;
        }

        ClusterFlags.Announce(layout);
        VolumesCommand command = new(layout, client, time, input, output)
        {
            Timeout = timeout.Value,
            IsConfirmed = yes.Value,
            IsDryRun = dryRun.Value,
            AcceptsDamage = acceptsDamage.Value,
            IsAlone = alone.Value,
        };
        string claim = flags.Arguments[1];
        DateTimeOffset moment = at.Value == "now" ? Timeline.End : PastTime.Parse(at.Value, time.GetUtcNow(), time.LocalTimeZone);
        await AsideCluster.UseScratchAsync(layout, layout.Backups, (scratch, stopping) => verb == "move"
            ? command.MoveAsync(claim, flags.Arguments[2], scratch, stopping)
            : command.RestoreAsync([.. flags.Arguments.Skip(1)], moment, to.Value, scratch, stopping));
        return 0;
    }

    /// <summary>Moves all local claims off a node, and then removes it.</summary>
    /// <param name="abandons">True leaves behind the claims that cannot move.</param>
    /// <param name="remove">Removes the node. Its argument is true if claims are known to stay on it.</param>
    public Task EmptyAsync(string node, bool abandons, Func<bool, CancellationToken, Task> remove) =>
        AsideCluster.UseScratchAsync(layout, layout.Backups, (scratch, stopping) => EmptyAsync(node, abandons, remove, scratch, stopping));

    private async Task EmptyAsync(
        string node, bool abandons, Func<bool, CancellationToken, Task> remove, string scratch, CancellationToken stopping)
    {
        VolumeMover mover = new(client, layout, Timeout, time, output)
        {
            Server = RunningServer.Of(layout).NodeName,
            Leaving = node,
            AllowsEmpty = abandons,
            Progress = Console.Error.WriteLine,
        };
        Dictionary<LocalClaim, KubeObject> volumes = await ClaimGroup.ListAsync(client, stopping);
        List<VolumeMove> moves = [];
        HashSet<LocalClaim> seen = [];
        bool leavesClaims = false;
        IReadOnlyList<LocalClaim> withVolume = await LocalClaims.ListAsync(client, stopping);
        IEnumerable<LocalClaim> all = withVolume.UnionBy(await LocalClaims.ListLostAsync(client, stopping), static claim => claim.Volume);
        foreach (LocalClaim claim in all.Where(c => c.MayBeOn(node) && !seen.Contains(c)))
        {
            string names = claim.Name;
            seen.Add(claim);
            try
            {
                if (!withVolume.Contains(claim))
                {
                    ProblemException lost = UncopiedClaims.Describe(claim);
                    throw new UpException(lost.Why, lost.NextStep);
                }

                if (!volumes.ContainsKey(claim))
                {
                    throw new UpException($"{node} has the volume {claim.Volume}, whose claim {claim.Name} is deleted",
                        "bind it to a claim again");
                }

                ClaimGroup group = await ClaimGroup.OfAsync(client, claim, volumes.Keys, stopping);
                seen.UnionWith(group.Claims);
                names = $"{group}";
                if (!group.IsEphemeral)
                {
                    moves.Add(await mover.PlanAsync(group, volumes, target: null, stopping));
                }
            }
            catch (UpException e) when (abandons)
            {
                output.WriteLine(VisibleText.Line($"{names} cannot move, and will stay behind: {e.Why}"));
                leavesClaims = true;
            }
            catch (UpException e) when (!e.NextStep.Contains("--abandon-volumes", StringComparison.Ordinal))
            {
                throw new UpException($"{node} is not removed: {e.Why}", $"{e.NextStep}. --abandon-volumes leaves such claims behind");
            }
        }

        async Task RemoveAsync()
        {
            // The claims that were seen and are left are ephemeral, or given up. A new one makes the removal refuse.
            bool hasNewClaim = (await LocalClaims.ListWithLostAsync(client, stopping)).Any(c => c.MayBeOn(node) && !seen.Contains(c));
            await remove(!hasNewClaim, stopping);
        }

        await RunAsync(mover, moves, asks: IsOffer || leavesClaims, RemoveAsync, scratch, stopping);
    }

    /// <summary>A dropped SSH session must not leave claims held. The command then finishes, or fails and lets the pods start.</summary>
    private static PosixSignalRegistration OutliveTerminal() =>
        PosixSignalRegistration.Create(PosixSignal.SIGHUP, static signal => signal.Cancel = true);

    /// <returns>The verb.</returns>
    private static string CheckArguments(FlagSet flags)
    {
        static bool IsClaim(string word) => word.Split('/') is [[_, ..], [_, ..]];

        string verb = flags.Arguments switch
        {
            [] or ["list"] => "list",
            ["move", string claim, _] when IsClaim(claim) => "move",
            ["restore", _, ..] when flags.Arguments.Skip(1).All(IsClaim) => "restore",
            _ => throw new FlagException("say list, move NAMESPACE/CLAIM NODE, or restore NAMESPACE/CLAIM"),
        };
        IEnumerable<string> FlagsOf(Func<string, bool> which) => Forms.Where(f => which(f.Verb)).SelectMany(static f => f.Flags.Split(' '));
        return FlagsOf(other => other != verb).Except(FlagsOf(verb.Equals)).FirstOrDefault(flags.WasSet) is { } foreign
            ? throw new FlagException($"--{foreign} is not for kapell volumes {verb}") : verb;
    }

    private async Task MoveAsync(string claim, string target, string scratch, CancellationToken stopping)
    {
        VolumeMover mover = new(client, layout, Timeout, time, output)
        {
            Server = RunningServer.Of(layout).NodeName,
            Progress = Console.Error.WriteLine,
        };
        Dictionary<LocalClaim, KubeObject> volumes = await ClaimGroup.ListAsync(client, stopping);
        ClaimGroup group = await ClaimGroup.OfAsync(client, ClaimGroup.Find(volumes.Keys, claim), volumes.Keys, stopping);
        VolumeMove move = await mover.PlanAsync(group, volumes, target, stopping);
        await RunAsync(mover, [move], asks: false, static () => Task.CompletedTask, scratch, stopping);
    }

    /// <param name="then">Runs once all files are in place, while their pods start.</param>
    /// <param name="asks">True asks even if no copy stands in for a volume.</param>
    private async Task RunAsync(
        VolumeMover mover, List<VolumeMove> moves, bool asks, Func<Task> then, string scratch, CancellationToken stopping)
    {
        foreach (string line in moves.SelectMany(move => move.Describe(time.GetUtcNow())))
        {
            output.WriteLine(line);
        }

        if (IsConfirmed && !IsDryRun && moves.SelectMany(static move => move.NewerElsewhere).FirstOrDefault() is { } newer)
        {
            throw new UpException($"nothing has moved, because {newer.Place} has a newer copy",
                $"run the command on {newer.Place}; or here without --yes, to confirm the older copy");
        }

        if (IsConfirmed && !IsDryRun && moves.SelectMany(static move => move.Copies.Values).Any(static copy => copy.Damage is not null))
        {
            throw new UpException("nothing has moved, because a newest copy is damaged",
                "run the command on another server that kapell volumes names. If it names a bucket: kapell remove NODE --abandon-volumes, "
                    + "then kapell restore URL --at now --only NAMESPACE/pvc/NAME. Or confirm the older copy here, without --yes");
        }

        if (IsConfirmed && !IsDryRun && moves.SelectMany(static move => move.Doubts).FirstOrDefault() is { } doubt)
        {
            throw new UpException($"nothing has moved, because {doubt}", "mend that; or confirm these files, without --yes");
        }

        if (IsConfirmed && !IsDryRun && moves.Find(static move => move.IsMixed) is { } mixed)
        {
            throw new UpException($"nothing has moved, because {mixed.Group} would get files of different moments",
                "confirm that, without --yes");
        }

        if (!GoesOn(asks || moves.Exists(static move => move.Copies.Count > 0 || move.Erasure is not null)))
        {
            return;
        }

        await AllowReceivingAsync(stopping);
        using PosixSignalRegistration hangUp = OutliveTerminal();
        List<Func<CancellationToken, Task>> starts = [];
        foreach (VolumeMove move in moves)
        {
            Func<CancellationToken, Task> start = await mover.RunAsync(move, scratch, stopping);
            if (moves.SkipWhile(earlier => earlier != move).Skip(1).Any(move.StopsReplicaOf))
            {
                await start(stopping);
            }

            starts.Add(start);
        }

        await then();
        foreach (Func<CancellationToken, Task> start in starts)
        {
            await start(stopping);
        }
    }

    private async Task RestoreAsync(string[] names, DateTimeOffset at, string newName, string scratch, CancellationToken stopping)
    {
        Dictionary<LocalClaim, KubeObject> volumes = await ClaimGroup.ListAsync(client, stopping);
        LocalClaim[] claims = [.. names.Distinct().Select(name => ClaimGroup.Find(volumes.Keys, name))];
        LocalClaim first = claims[0];
        bool replaces = newName.Length == 0;
        RewindChoice choice = new(new VolumeCopies(layout, time).List(), at) { AcceptsDamage = AcceptsDamage };
        choice.CheckCompanions(claims, await ClaimGroup.OfAsync(client, first, volumes.Keys, stopping), isAlone: IsAlone || !replaces);
        Dictionary<LocalClaim, SavedCopy> copies = choice.Of(claims);

        ClaimRewind rewind = new(client, layout, Timeout, time, output)
        {
            Progress = Console.Error.WriteLine,
            Command = RestoreCommandOf(claims, at),
        };
        (ClaimGroup group, bool keepsFiles, string? erasure) = await rewind.CheckAsync(copies, stopsPods: replaces, stopping);
        string fate = keepsFiles ? $"{first.Node} keeps its present files in volumes/.deleted for a week, while there is room"
            : $"its present files may be ERASED at once, because {first.Node} is short of room; "
                + "kapell backup save --backup-volumes first keeps them";
        string TargetOf(LocalClaim claim) => replaces ? claim.Name : $"{group.Namespace}/{newName}";
        foreach ((LocalClaim claim, SavedCopy copy) in copies)
        {
            output.WriteLine(VisibleText.Line($"{TargetOf(claim)} gets the files as of {copy.Describe(time.GetUtcNow())}"
                + (replaces ? $". Its pods restart, and {fate}" : "") + copy.OfferOther(claim.Name, time.GetUtcNow())));
        }

        if (erasure is not null)
        {
            output.WriteLine(VisibleText.Line($"warning: {erasure}"));
        }

        if (GoesOn(asks: replaces || erasure is not null))
        {
            await AllowReceivingAsync(stopping);
            using PosixSignalRegistration hangUp = OutliveTerminal();
            await (replaces ? rewind.ReplaceAsync(group, copies, scratch, stopping)
                : rewind.CreateAsync(ClaimGroup.KeyOf(TargetOf(first)), first, volumes[first], copies[first], scratch, stopping));
            Array.ForEach(claims, claim => output.WriteLine(VisibleText.Line($"{TargetOf(claim)} is restored")));
        }
    }

    private string RestoreCommandOf(LocalClaim[] claims, DateTimeOffset at)
    {
        string moment = at == Timeline.End ? "" : $" --at {KubeTime.Format(at)}";
        string damage = AcceptsDamage ? $" --{ClusterBackup.AcceptDamageFlag}" : "";
        string alone = IsAlone ? $" --{RewindChoice.AloneFlag}" : "";
        return $"kapell volumes restore {string.Join(' ', claims.Select(static claim => claim.Name))}{moment}{damage}{alone}";
    }

    /// <summary>A cluster that has never invited a machine lacks the workers' rights, which its own kubelet needs for this.</summary>
    private async Task AllowReceivingAsync(CancellationToken stopping)
    {
        using ClusterClient admin = new(layout, "ca", "super-admin", RunningServer.Of(layout).SecurePort);
        if (!await JoinRights.ExistAsync(admin, stopping)
            && await ComponentRights.EnsureAsync(admin, Grant.VolumeReceivers, stopping) is { } refusal)
        {
            throw new UpException($"the nodes cannot get the right to receive volumes: {refusal}", "mend that, and run the command again");
        }
    }

    /// <returns>False in a dry run.</returns>
    private bool GoesOn(bool asks)
    {
        if (IsDryRun)
        {
            output.WriteLine(ClusterCommands.NothingChanged);
        }
        else if (asks && !IsConfirmed)
        {
            new ClusterCommands(time, input, output).Ask();
        }

        return !IsDryRun;
    }
}
