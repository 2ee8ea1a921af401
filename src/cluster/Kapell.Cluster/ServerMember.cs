using System.Text;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Server;
using Kapell.Lifecycle;

namespace Kapell.Cluster;

/// <summary>Runs a server's <see cref="ServerLife"/> and <see cref="KeyFollower"/>, and starts and stops components as they say.</summary>
internal sealed class ServerMember
{
    /// <summary>
    /// After this long without a quorum the server looks for its peers by broadcast; after twice as long it tells the user.
    /// </summary>
    private static readonly TimeSpan PeersLostAfter = TimeSpan.FromSeconds(5);

    /// <summary>How long a machine that got the keys may take to become a member.</summary>
    private static readonly TimeSpan JoinsWithin = TimeSpan.FromMinutes(1);
    private readonly MachineRole _role;
    private readonly Action _ensureCertificates;
    private readonly OperationRunner _runner;
    private readonly MachineMark? _mark;
    private readonly ServerLife _life;
    private readonly KeyFollower _keys = new();
    private TaskCompletionSource _admitted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Action? _starting;
    private long? _admittedAt, _waitsSince;
    private bool _isUp, _isMarked;
    private IReadOnlyList<KnownServer> _lastServers = [];

    public ServerMember(MachineRole role, Action ensureCertificates)
    {
        (_role, _ensureCertificates) = (role, ensureCertificates);
        _mark = role.Options.IsHosted ? null : MachineMark.Of(role.Layout, role.Options.Durable);
        _life = new ServerLife(_mark?.Text is null ? null : _mark.File, StartLimit.Of(role.Options));
        _runner = new OperationRunner(role.Options, role.Time, line => (_isUp ? role.Parts.Say : (Action<string>)SayWhileStarting)(line))
        {
            Members = new StoreMembers(role.Layout, role.Options.EtcdPort, role.Time) { Own = role.Store, Others = role.Peers },
            Member = State,
            PeerUrl = () => role.Plan.PeerUrl,
            PerformHostStep = PerformAsync,
        };
    }

    private NextKeys Keys => new(_role.Layout, _role.Time, _role.Options.Durable);

    /// <summary>
    /// Starts the member, and waits until it has a quorum. After a power failure the servers come back one by one, so that may take any
    /// time: the waiting file lets <c>kapell up --detach</c> return, so that the user can start the next server.
    /// </summary>
    /// <param name="starting">Called when the member may run, so that other work can begin beside it.</param>
    public async Task<string> StartAsync(Action starting, CancellationToken stopping)
    {
        (_starting, _lastServers) = (starting, _role.Layout.Record.Read().Servers);
        await _runner.RunAsync(_life, stopping, async wait =>
        {
            TimeSpan waited = await SeekPeersAsync(stopping);
            if (wait.Limit is null && waited > 2 * PeersLostAfter)
            {
                _role.ShowWait(wait.Why, wait.Next);
            }

            await _role.Time.DelayAsync(waited < PeersLostAfter ? ApiServerWait.Interval(_role.Options) : PeersLostAfter / 10, stopping);
        });
        File.Delete(_role.Layout.WaitingFile);
        (_isUp, _waitsSince) = (true, null);
        SaveServers(_role.Layout.Record.Read());
        return _runner.Members.LocalUrl;
    }

    /// <returns>True while the member has no quorum, keys are being rotated, or a server is joining.</returns>
    public async Task<bool> FollowAsync(CancellationToken stopping)
    {
        if (_admitted.Task.IsCompleted)
        {
            (_admitted, _admittedAt) = (new(TaskCreationOptions.RunContinuationsAsynchronously), _role.Time.GetTimestamp());
        }

        (Step last, Facts facts) = await _runner.AdvanceAsync(_life, null, stopping);
        SaveServers(facts.Record);
        await FollowVoterAsync(facts);
        if (last is Wait wait)
        {
            // A damaged member that waits for a quorum fails this duty, so that kapell status shows the reason.
            if (await SeekPeersAsync(stopping) > 2 * PeersLostAfter && wait.Limit is null && facts.Member == MemberState.Stopped
                && facts.Record.Pending is null)
            {
                throw new UpException(wait.Why, wait.Next);
            }

            return true;
        }

        _waitsSince = null;
        return (await _runner.AdvanceAsync(_keys, facts, stopping)).Last is Wait
            || (_admittedAt is { } at && _role.Time.GetElapsedTime(at) < JoinsWithin);
    }

    /// <summary>One of these tasks completes when the member exits, or a joining server has got the keys.</summary>
    public IEnumerable<Task> Changes() =>
        _role.Parts.Find("etcd") is { IsHeld: false } member ? [member.Completion, _admitted.Task] : [_admitted.Task];

    /// <summary>Call it before another machine gets the keys.</summary>
    public void ExpectServer()
    {
        MarkMachine();
        _admitted.TrySetResult();
    }

    private static bool IsOfStore(string part) => part is "etcd" or "apiserver";

    private MemberState State() => _role.Parts.Find("etcd") switch
    {
        null or { IsHeld: true } => MemberState.Stopped,
        { Completion.IsCompleted: false } => MemberState.Running,
        { Completion: { IsCompletedSuccessfully: true } ended } when ended.Result == EtcdCommand.LogIsOutdated => MemberState.Outdated,
        { Completion: { IsCompletedSuccessfully: true } ended } when ended.Result == EtcdCommand.DataIsDamaged => MemberState.Damaged,
        _ => MemberState.Failed,
    };

    private async Task PerformAsync(HostStep step, CancellationToken stopping)
    {
        switch (step)
        {
            case StartMember when _role.Parts.Find("etcd") is null:
                Task listening = _role.Parts.StartServerAsync("etcd", EtcdCommand.RunAndSignalAsync, () => _role.Plan.Etcd(), stopping);
                _starting?.Invoke();
                await listening;
                break;
            case StartMember:
                _role.Parts.Release(IsOfStore);
                break;
            case StopMember:
                await _role.Parts.HoldAsync(IsOfStore);
                break;
            case ReportMemberFailure:
                throw _role.Parts.Find("etcd")!.Failure();
            case ApplyKeys apply:
                Keys.Apply(apply.KeyStep);
                await ReloadKeysAsync(apply.KeyStep);
                break;
            case RetireKeys:
                Keys.RetireFormer();
                await ReloadKeysAsync(KeyStep.Retire);
                break;
        }
    }

    /// <summary>Restarts the components that cache keys. Those that only are clients cache none that changes before or after Use.</summary>
    private Task ReloadKeysAsync(KeyStep step)
    {
        _ensureCertificates();
        return _role.Parts.RestartAsync(part => step == KeyStep.Use || IsOfStore(part) || part == "controller-manager"
            || part.StartsWith("kubelet", StringComparison.Ordinal));
    }

    /// <summary>
    /// Restarts the API server beside a learner when another server's address has changed. A learner refuses MemberList, so that API server
    /// knows the voters' addresses only from its flags. Other changes of the flags need no restart, which would drop every watch.
    /// </summary>
    private async Task FollowVoterAsync(Facts facts)
    {
        if (facts.Survey.Own is not { } own)
        {
            return;
        }

        bool hasMoved = facts.Record.Servers.Any(now => _lastServers.Any(before => before.Name == now.Name && before.Url != now.Url));
        if (hasMoved && own.IsLearner && !_role.Options.IsHosted && _role.Parts.Find("apiserver") is { IsHeld: false, IsOutdated: true })
        {
            await _role.Parts.RestartAsync(static (string part) => part == "apiserver");
        }

        _lastServers = facts.Record.Servers;
    }

    private void SayWhileStarting(string line)
    {
        _role.Output.WriteLine("  " + line);
        _role.Output.Flush();
    }

    private void SaveServers(MachineRecord record)
    {
        new ApiServers(_role.Layout).Write([.. record.Servers.Select(s => $"{new Uri(s.Url).Host}:{_role.Options.SecurePort}")]);
        if (record.Servers.Count > 1)
        {
            MarkMachine();
        }
    }

    private void MarkMachine()
    {
        if (!_isMarked && _mark?.TryWrite(_role.Options.NodeName) is { } warning)
        {
            _role.Parts.Say(warning);
        }

        _isMarked = true;
    }

    /// <summary>
    /// Discovers peers by broadcast and saves their URLs for etcd. Without a quorum, members cannot learn new addresses from the member
    /// list.
    /// </summary>
    /// <returns>How long the member has been waiting.</returns>
    private async Task<TimeSpan> SeekPeersAsync(CancellationToken stopping)
    {
        ClusterLayout layout = _role.Layout;
        TimeSpan waited = _role.Time.GetElapsedTime(_waitsSince ??= _role.Time.GetTimestamp());
        if (waited > PeersLostAfter && !_role.Options.IsHosted && layout.Record.Read().Servers.Count > 1)
        {
            IReadOnlyList<ServerNotice> found = await new ServerSearch(_role.Options.SecurePort, HostFacts.BroadcastAddresses, _role.Time)
                .AskAsync(JoinedFile.Authorities(await File.ReadAllTextAsync(layout.PkiFile("ca.crt"), stopping)), stopping);
            string text = string.Concat(found.Where(s => s.PeerUrl != _role.Plan.PeerUrl).Select(static s => s.PeerUrl + "\n"));
            if (text.Length > 0
                && !(File.Exists(layout.PeerAddressesFile) && await File.ReadAllTextAsync(layout.PeerAddressesFile, stopping) == text))
            {
                PrivateFile.WritePublic(layout.PeerAddressesFile, Encoding.ASCII.GetBytes(text));
            }
        }

        return waited;
    }
}
