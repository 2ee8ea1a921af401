using Kapell.Consul.Text;

namespace Kapell.Consul.Tables;

/// <summary>
/// The timers of sessions, agents, lock delays, tokens and tombstones. They exist only in the leader's memory and count only the time in
/// which it leads, so neither an election nor a stall ends a session.
/// </summary>
internal sealed class Expiry
{
    /// <summary>How long an agent may be silent before its node is critical.</summary>
    public static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan DeadMemberLife = TimeSpan.FromHours(72), TombstoneLife = TimeSpan.FromMinutes(15);
    private static readonly TimeSpan StepMax = TimeSpan.FromSeconds(1);
    private readonly Dictionary<string, TimeSpan> _deadlines = [];
    private readonly string _datacenter;
    private readonly TimeSpan _reconnectTimeout;
    private TimeSpan _led, _nextReaping = TombstoneLife;
    private ulong _reapable;

    public Expiry(State state, string datacenter, DateTimeOffset now, TimeSpan? reconnectTimeout = null)
    {
        _reconnectTimeout = reconnectTimeout ?? DeadMemberLife;
        (_datacenter, _reapable) = (datacenter, state.Index);
        foreach (Row row in new[] { Keys.Sessions, Keys.Members, Keys.Delays, Keys.Tokens }.SelectMany(state.Range))
        {
            Restart(row.Key, state, now);
        }
    }

    /// <summary>Restarts the timers of the rows that a write has changed or renewed.</summary>
    public void Observe(Draft draft)
    {
        foreach (string key in draft.Changed.Concat(draft.Renewed).Where(static key => key[0] is 's' or 'm' or 'd' or 't'))
        {
            Restart(key, draft.State, draft.Now);
        }
    }

    /// <summary>Advances the timers, and deletes what has expired.</summary>
    public void Step(Draft draft, TimeSpan elapsed)
    {
        _led += elapsed < StepMax ? elapsed : StepMax;
        foreach (Row ended in draft.State.Range(Keys.Ending))
        {
            draft.ReleaseKeys(ended.As<Session>());
        }

        foreach (string key in _deadlines.Where(d => d.Value <= _led).Select(static d => d.Key).ToArray())
        {
            draft.Renewed.Add(key);
            if (key.StartsWith(Keys.Sessions, StringComparison.Ordinal))
            {
                draft.EndSession(key[Keys.Sessions.Length..]);
            }
            else if (key.StartsWith(Keys.Members, StringComparison.Ordinal))
            {
                Expire(draft, draft.State.Get<Member>(key)!);
            }
            else if (key.StartsWith(Keys.Delays, StringComparison.Ordinal))
            {
                draft.Delete(key);
            }
            else if (draft.State.Get<Token>(key) is { } token && token.ExpirationTime <= draft.Now.UtcDateTime)
            {
                draft.DeleteToken(token);
            }
        }

        draft.RetireRoots();
        if (_led >= _nextReaping)
        {
            Reap(draft);
            (_nextReaping, _reapable) = (_led + TombstoneLife, draft.State.Index);
        }
    }

    private void Expire(Draft draft, Member member)
    {
        if (member.Status == MemberStatus.Alive)
        {
            draft.SetMember(member with { Status = MemberStatus.Failed }, _datacenter);
        }
        else if (member.Status == MemberStatus.Left || member.StorePort == 0) // A failed server stays: it may still be a Raft member.
        {
            draft.Delete(Keys.Member(member.Name));
            if (member.Status == MemberStatus.Failed)
            {
                draft.DeleteNode(member.Name);
            }
        }
    }

    /// <summary>Replaces old tombstones, and the marks of nodes and services that are gone, by the floor.</summary>
    private void Reap(Draft draft)
    {
        State state = draft.State;
        bool IsOrphan(Row mark) => mark.Key.Split('/', 3) is [_, var kind, var name]
            && (kind is "node" or "checks" ? state[Keys.Node(name)] is null : !state.Range(Keys.Instances(name)).Any());
        foreach (Row row in state.Range(Keys.Tombstones).Concat(state.Range(Keys.Marks).Where(IsOrphan))
            .Where(r => r.ModifyIndex <= _reapable))
        {
            draft.Delete(row.Key);
            draft.Mark(Keys.Floor);
        }
    }

    private void Restart(string key, State state, DateTimeOffset now)
    {
        // Consul ends a session after twice its TTL, and clients such as Patroni count on that.
        TimeSpan? life = state[key] is not { } row ? null : key[0] switch
        {
            's' => row.As<Session>().TTL is { Length: > 0 } ttl && Fields.ParseDuration(ttl) is { Ticks: > 0 } once ? once * 2 : null,
            'm' when row.As<Member>() is { Status: MemberStatus.Failed } failed => failed.ReconnectTimeout ?? _reconnectTimeout,
            'm' => row.As<Member>().Status == MemberStatus.Alive ? SilenceMax : DeadMemberLife,
            'd' => KeyTable.LockDelayMax + StepMax,
            _ => row.As<Token>().ExpirationTime - now.UtcDateTime,
        };
        if (life is null)
        {
            _deadlines.Remove(key);
        }
        else
        {
            _deadlines[key] = _led + life.Value;
        }
    }
}
