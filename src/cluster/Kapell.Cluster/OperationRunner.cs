using System.Security.Cryptography;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Lifecycle;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster;

/// <summary>
/// Runs the state machines of <c>Kapell.Lifecycle</c> on this machine: observes, and performs their steps. It decides nothing.
/// </summary>
/// <param name="say">Prints a line for the user.</param>
internal sealed class OperationRunner(ClusterOptions options, TimeProvider time, Action<string> say)
{
    private const int MisreadsMax = 6;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(500), SilenceMax = TimeSpan.FromSeconds(12);
    private readonly ClusterLayout _layout = new(options.DataDir);
    private readonly long _began = time.GetTimestamp();
    private IReadOnlyList<string> _olderPods = [];

    /// <summary>Asks the members with this folder's certificate, or with a backup's.</summary>
    public StoreMembers Members { get; init; } = new(new ClusterLayout(options.DataDir), options.EtcdPort, time);

    /// <summary>The state of this machine's member. For a command, it runs while a process holds the data folder.</summary>
    public Func<MemberState> Member { get; init; } =
        () => InstanceLock.Holder(new ClusterLayout(options.DataDir)) is null ? MemberState.Stopped : MemberState.Running;

    public Func<KubeClient> Connect { get; init; } =
        () => ClusterRequests.AsAdministrator(new ClusterLayout(options.DataDir), options.SecurePort, time);

    public Func<string> PeerUrl { get; init; } = static () => "";

    public Func<HostStep, CancellationToken, Task> PerformHostStep { get; init; } =
        static (step, _) => throw new InvalidOperationException($"this command cannot perform the step {step}");

    /// <summary>See <see cref="Facts.Content"/>. The host steps set it.</summary>
    public StoreContent? Content { get; set; }

    private NextKeys Keys => new(_layout, time, options.Durable);

    /// <summary>Runs an operation to its end. A step that fails for a transient reason is decided anew.</summary>
    /// <param name="waiting">Waits before the next observation; by default for half a second.</param>
    /// <exception cref="UpException">The operation is refused.</exception>
    public async Task RunAsync(Operation operation, CancellationToken stopping, Func<Wait, Task>? waiting = null)
    {
        (string lasting, long since, bool isSaid) = ("", 0, false); // the reason of the present wait
        for (int misreads = 0; ;)
        {
            Step step;
            try
            {
                (step, _) = await AdvanceAsync(operation, null, retries: true, stopping);
                misreads = 0;
            }
            catch (Exception e) when (e is CryptographicException or FileNotFoundException && ++misreads < MisreadsMax)
            {
                // The server of this folder is replacing its keys, one file after the other.
                await time.DelayAsync(Pause, stopping);
                continue;
            }

            if (step is not Wait wait)
            {
                return;
            }

            (lasting, since, isSaid) = wait.Why == lasting ? (lasting, since, isSaid) : (wait.Why, time.GetTimestamp(), false);
            if (waiting is null && wait.Limit is { } limit && !isSaid && time.GetElapsedTime(since) > SilenceMax)
            {
                isSaid = true;
                say($"waiting for up to {limit.TotalSeconds:0} s: {wait.Why}");
            }

            await (waiting?.Invoke(wait) ?? time.DelayAsync(Pause, stopping));
        }
    }

    /// <summary>Performs steps until the operation is done or waits. The failure of a step is thrown.</summary>
    /// <param name="seen">Facts that have just been observed; null to observe them.</param>
    public Task<(Step Last, Facts Facts)> AdvanceAsync(Operation operation, Facts? seen, CancellationToken stopping) =>
        AdvanceAsync(operation, seen, retries: false, stopping);

    public async Task<Facts> ObserveAsync(Operation operation, CancellationToken stopping)
    {
        Facts facts = WithLocalFacts(new Facts { Name = options.NodeName, DataDir = _layout.DataDir, Member = Member() });
        KnownServer[] servers = [.. operation.Servers(facts.Record)];
        Task<IReadOnlyList<KnownServer>> listening = Members.ListeningAsync(operation.NeedsUnreadable(facts.Record) ? servers : [],
            stopping);
        Survey survey = await Members.SurveyAsync(servers, facts.Member == MemberState.Running ? facts.Name : null, stopping);
        facts = facts with { Survey = survey with { Unreadable = [.. (await listening).Where(s => survey.All.All(a => a.Url != s.Url))] } };
        if (facts.Quorum is null && facts.HasStore && (survey.Own is not null || operation.NeedsUnreadable(facts.Record)))
        {
            IEnumerable<KnownServer> silent = facts.Record.Servers.Where(s => s.Name != facts.Name && survey.All.All(a => a.Url != s.Url));
            IReadOnlyList<string> rekeyed = await new PeerKeys(_layout, time).FindRekeyedAsync(silent, stopping);
            facts = facts with { Survey = facts.Survey with { Rekeyed = rekeyed } };
        }

        if (!operation.NeedsApi || facts.Quorum is null)
        {
            return facts;
        }

        try
        {
            using KubeClient client = Connect();
            ApiSteps api = new(client, _layout, time);
            return facts with { Api = await api.ObserveAsync(operation, survey.All.Where(facts.IsOurs), stopping) };
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return facts; // the operation says that the API server does not answer
        }
    }

    private async Task<(Step Last, Facts Facts)> AdvanceAsync(Operation operation, Facts? seen, bool retries, CancellationToken stopping)
    {
        while (true)
        {
            Facts facts = WithLocalFacts(seen ?? await ObserveAsync(operation, stopping));
            Step step = operation.Next(facts);
            try
            {
                await PerformAsync(step, stopping);
            }
            catch (Exception e) when (retries && step is StoreStep or ApiStep && Polling.IsTransient(e, stopping))
            {
                operation.Failed(Polling.Reason(e));
                return (new Wait(Polling.Reason(e), "see kapell status", null), facts);
            }

            if (step.Says.Length > 0)
            {
                say(step.Says);
            }

            if (step is Done or Wait)
            {
                return (step, facts);
            }

            operation.Completed(step);

            // A survey takes seconds while a server is down, so it is kept over local steps. A new pending operation asks other servers.
            seen = step is LocalStep && _layout.Record.Read().Pending == facts.Record.Pending ? facts : null;
        }
    }

    private Facts WithLocalFacts(Facts facts) => facts with
    {
        Record = _layout.Record.Read(),
        PeerUrl = PeerUrl(),
        NextKeys = Keys.Id,
        Authorities = Keys.TrustedAuthorities,
        TrustsNextKeys = Keys.AreTrusted,
        UsesNextKeys = Keys.AreUsed,
        Folders =
        [
            .. FoldersIn(_layout.DataDir, Facts.StoreFolder + "*"), .. FoldersIn(_layout.Etcd, Facts.StoreFolder + "*"),
            .. FoldersIn(_layout.Etcd, "member"),
        ],
        StorePlace = PlaceOfStore(),
        CanRestoreDamaged = facts.Member == MemberState.Damaged && ClusterBackup.List(_layout.Backups).Count > 0,
        IsStoreEmpty = facts.Member == MemberState.Stopped && Directory.Exists(_layout.Etcd) && !_layout.HasStoreFiles,
        IsLogCut = facts.Member == MemberState.Stopped && Directory.Exists(_layout.LogAsFound),
        OlderPods = _olderPods,
        Content = Content,
        Clock = time.GetElapsedTime(_began),
        Now = time.GetUtcNow(),
        Random = RandomNumberGenerator.GetHexString(8, lowercase: true),
    };

    private IEnumerable<string> FoldersIn(string parent, string pattern) => !Directory.Exists(parent) ? []
        : Directory.GetDirectories(parent, pattern).Select(path => Path.GetRelativePath(_layout.DataDir, path));

    private StorePlace PlaceOfStore()
    {
        if (!Platform.IsLinux || !Directory.Exists(_layout.Etcd))
        {
            return StorePlace.Folder;
        }

        if (new DirectoryInfo(_layout.Etcd).LinkTarget is not null)
        {
            return StorePlace.Link;
        }

        return MountTable.IsMountPoint(_layout.Etcd) ? StorePlace.MountPoint : StorePlace.Folder;
    }

    private async Task PerformAsync(Step step, CancellationToken stopping)
    {
        KeyHandover handover = new(_layout, Keys, options.Durable);
        switch (step)
        {
            case Refuse refusal:
                throw new UpException(refusal.Why, refusal.Next) { Ends = refusal.StopsPods ? Ending.HostAndPods : Ending.Host };
            case SaveRecord save:
                _layout.RecordOn(options.Durable ? new FileDisk() : new UnsyncedDisk(new FileDisk())).Write(save.Record);
                break;
            case RenameStore rename:
                DurableFile.Rename(Path.Combine(_layout.DataDir, rename.From), Path.Combine(_layout.DataDir, rename.To));
                if (rename.From == Facts.StoreFolder)
                {
                    File.Delete(Path.Combine(_layout.DataDir, rename.To, Path.GetFileName(_layout.StoreReserve))); // only zeros
                }

                break;
            case DeleteDamagedStore damaged:
                FolderTree.Delete(Path.Combine(_layout.DataDir, damaged.Folder));
                break;
            case MakeKeys make:
                Keys.Make(make.Id, make.WithPhrase ? RecoveryPhrase.New() : "");
                break;
            case TakeKeys take:
                handover.Take(take);
                break;
            case ForgetKeys:
                Keys.Delete();
                break;
            case HostStep host:
                await PerformHostStep(host, stopping);
                break;
            case StoreStep store:
                await Members.PerformAsync(
                    store switch
                    {
                        AskForKeys ask => handover.Ask(ask, options.NodeName),
                        GiveKeys give => handover.Give(give),
                        _ => store
                    },
                    stopping);
                break;
            case ApiStep request:
                await RequestAsync(request, stopping);
                break;
        }
    }

    private async Task RequestAsync(ApiStep step, CancellationToken stopping)
    {
        using KubeClient client = Connect();
        if (step is FindOlderPods find)
        {
            _olderPods = await new KeyUsers(client, _layout).OlderPodsAsync(find.Since, stopping);
        }
        else if (await new ApiSteps(client, _layout, time).PerformAsync(step, stopping) is { Length: > 0 } line)
        {
            say(line);
        }
    }
}
