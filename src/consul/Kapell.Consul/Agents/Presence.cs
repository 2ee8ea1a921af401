using Kapell.Base;
using Kapell.Consul.Cluster;
using Kapell.Consul.Http;
using Kapell.Consul.Membership;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Agents;

/// <summary>Tells the leader that this agent lives, and keeps the catalog equal to the agent's registrations.</summary>
internal sealed class Presence(
    AgentSettings settings, IdentityFile identity, Greeter greeter, LocalState local, ServerPool servers, AgentRights rights,
    TimeProvider time, ILogger log)
{
    private static readonly TimeSpan Beat = TimeSpan.FromSeconds(3), WholeInterval = TimeSpan.FromMinutes(1),
        SyncPatience = TimeSpan.FromSeconds(2);
    private readonly SemaphoreSlim _syncing = new(1);
    private readonly RepeatedFault _beatFault = new(log, "reporting to the leader"),
        _syncFault = new(log, "writing registrations to the catalog");
    private readonly TaskCompletionSource _registered = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile string _edition = ""; // the leader's last one
    private string _syncedEdition = ""; // guarded by _syncing, like _syncedAt
    private long _syncedAt;
    private volatile string[] _unreachable = []; // the IDs of the servers that have not answered, while there is no leader

    /// <summary>Completes once the catalog has had the agent's node and registrations.</summary>
    public Task Registered => _registered.Task;

    public Task RunAsync(CancellationToken stopping) => Supervisor.RunAsync([BeatAsync, FollowChangesAsync], stopping);

    /// <summary>Gives the catalog a moment to take a change, so that its caller reads it back. The change is kept if that fails.</summary>
    public async Task<Reply> SettleAsync()
    {
        await SyncAsync(CancellationToken.None).WaitAsync(SyncPatience, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return Reply.Empty;
    }

    /// <summary>Returns a member with the status that this agent sees. Without a leader, nobody records that a server fails.</summary>
    public Member Observed(Member member) =>
        member.Status == MemberStatus.Alive && _unreachable.Contains(member.ID) ? member with { Status = MemberStatus.Failed } : member;

    /// <summary>Makes the next synchronization a whole one.</summary>
    public void Repair() => Volatile.Write(ref _syncedAt, 0);

    /// <summary>Reports once, and synchronizes.</summary>
    /// <returns>False if no leader has taken the report.</returns>
    public async Task<bool> ReportAsync(CancellationToken cancellation)
    {
        Call call = Messages.ToCall($"heartbeat?datacenter={settings.Datacenter}&store={identity.Current.Plan?.Id}", identity.Self);
        try
        {
            HeartbeatAnswer answer = Messages.Read<HeartbeatAnswer>((await servers.SendAsync(call, Beat, cancellation)).Checked().Body);

            // While the store is founded, the leader's list still lacks servers that this agent has greeted. It is empty for a
            // moment after a user has deregistered the only server's node.
            bool isPartial = _edition.Length == 0 || answer.Servers is [];
            identity.Update(now => now with
            {
                HasAcls = answer.HasAcls,
                Servers = KnownServers.Merge(identity.Self, isPartial ? answer.Servers.Concat(now.Servers) : answer.Servers),
            });
            _edition = answer.Edition;
            _beatFault.Report(null);
        }
        catch (Exception e) when (e is ConsulException or IOException)
        {
            _beatFault.Report(e.Message);
            return false;
        }

        _ = SyncAsync(cancellation);
        return true;
    }

    /// <summary>
    /// Takes the agent's node out of the catalog, and a server's vote. Call it after <see cref="RunAsync"/> has ended.
    /// </summary>
    public async Task<Reply> LeaveAsync()
    {
        Reply reply = _edition.Length == 0 ? Reply.Empty
            : await servers.SendAsync(Messages.ToCall("leave", identity.Self), ServerPool.HoldDefault, CancellationToken.None);
        if (reply.Status == 200)
        {
            return Reply.Empty;
        }

        string fault = $"{reply.Text}; the agent has stopped, but may still be a member: keep its data folder, and start it again";
        Log.Failed(log, "leaving the data centre", fault);
        return Reply.OfText(500, fault);
    }

    private async Task BeatAsync(CancellationToken stopping)
    {
        for (bool isHeard = false; ;)
        {
            // A server without a store greets the others itself.
            if (settings.IsServer && identity.Current.Plan is null)
            {
                await Task.Delay(Beat / 100, time, stopping);
                continue;
            }

            // The servers may have other addresses. A running report sees those that the greetings find.
            Task greeting = isHeard ? Task.CompletedTask : GreetAsync(stopping);
            if (!settings.IsServer && identity.Current.Servers.Length == 0)
            {
                await greeting;
            }

            isHeard = await ReportAsync(stopping);
            await greeting;
            _unreachable = isHeard ? [] : _unreachable;
            await Task.Delay(isHeard ? Beat : greeter.Pause, time, stopping);
        }
    }

    private async Task GreetAsync(CancellationToken stopping)
    {
        Member[] known = identity.Current.Servers;
        Hello[] answers = await greeter.GreetAllAsync([], stopping);
        _unreachable = [.. known.Select(static server => server.ID).Except(answers.Select(static answer => answer.Self.ID))];
    }

    private async Task FollowChangesAsync(CancellationToken stopping)
    {
        while (true)
        {
            Task changed = local.Changed;
            await SyncAsync(stopping);
            await changed.WaitAsync(stopping);
        }
    }

    private async Task SyncAsync(CancellationToken cancellation)
    {
        await _syncing.WaitAsync(cancellation);
        try
        {
            string edition = _edition;
            if (edition.Length == 0)
            {
                return;
            }

            bool isWhole = edition != _syncedEdition || _syncedAt == 0 || time.GetElapsedTime(_syncedAt) > WholeInterval;
            Node node = MemberTable.NodeOf(identity.Self, settings.Datacenter, settings.Meta, settings.TaggedAddresses);
            Sync sync = local.TakeChanges(node, rights.Own.Agent, rights.Own.Default, rights.Own.Registration, isWhole);
            if (!isWhole && sync.Services.Length + sync.Checks.Length + sync.Removals.Length == 0)
            {
                return;
            }

            Reply reply = await servers.SendAsync(Messages.ToCall("sync", sync), SyncPatience, cancellation);
            if (reply.Status == 200)
            {
                (_syncedEdition, _syncedAt) = (edition, isWhole ? time.GetTimestamp() : _syncedAt);
                _syncFault.Report(Messages.Read<string[]>(reply.Body) is { Length: > 0 } refused ? string.Join("; ", refused.Take(5))
                    + (rights.HasAcls ? ". A registration needs a token with its rights: its own, or acl.tokens.default" : "")
                    : null);
                _registered.TrySetResult();
            }
            else
            {
                _syncedAt = 0;
                local.Retry(sync);
                _syncFault.Report(reply.Text);
            }
        }
        finally
        {
            _syncing.Release();
        }
    }
}
