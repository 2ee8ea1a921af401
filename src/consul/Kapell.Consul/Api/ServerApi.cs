using System.Collections.Concurrent;
using System.Globalization;
using Kapell.Consul.Access;
using Kapell.Consul.Http;
using Kapell.Consul.Replication;
using Kapell.Consul.Tables;

namespace Kapell.Consul.Api;

/// <summary>
/// The routes that a server answers, and how they run: reads with their consistency and blocking, and writes in the leader's term. A call
/// that this server cannot serve gets <see cref="Reply.Misdirected"/>.
/// </summary>
internal sealed class ServerApi(string datacenter, TokenResolver tokens, Waiters waiters, TimeProvider time)
{
    public static readonly (string, string)[] WithLeader = [("X-Consul-KnownLeader", "true"), ("X-Consul-LastContact", "0")];
    private const int CacheBytesMax = 32 << 20, CacheEntryBytes = 512;
    private const string Consistency = "X-Consul-Effective-Consistency";
    private static readonly (string, string)[] FromLeader = [.. WithLeader, (Consistency, "leader")];
    private readonly ConcurrentDictionary<(Rights Rights, string Path, string Question), Reply> _cache = [];
    private long _cachedBytes;
    private uint _jitter;

    public Router Routes { get; } = new();

    public string Datacenter => datacenter;

    public TokenResolver Tokens => tokens;

    /// <summary>The longest wait of a blocking query that names no time, and of any.</summary>
    public (TimeSpan Default, TimeSpan Max) Waits { get; set; } = (TimeSpan.MaxValue, TimeSpan.MaxValue);

    /// <summary>Null until this server has a store.</summary>
    public Replica? Replica { get; set; }

    /// <summary>The catalog of a Kubernetes cluster; null without one.</summary>
    public Func<State>? Kubernetes { get; set; }

    /// <summary>Reads the index with which an operator allows another bootstrap of the ACLs; null without one.</summary>
    public Func<ulong?> BootstrapResetIndex { get; set; } = static () => null;

    public void AddRead(string route, Func<Call, string, Query> parse) =>
        Routes.Add(route, (call, name, cancellation) => ReadAsync(call, parse(call, name), cancellation));

    /// <summary>Adds a read that does not block.</summary>
    public void AddLookup(string route, Func<Call, string, View, Reply> answer) => Routes.Add(route, async (call, name, _) =>
        await IsReadableAsync(call) && ViewFor(call) is { } view ? answer(call, name, view) : Reply.Misdirected);

    /// <param name="parse">Reads the call, and returns the write. Parsing runs in parallel, the writes one at a time.</param>
    public void AddWrite(string route, Func<Call, string, Func<Draft, Rights, Reply>> parse) => Routes.Add(route, (call, name, _) =>
    {
        Func<Draft, Rights, Reply> write = parse(call, name);
        return WriteAsync(draft => write(draft, tokens.Resolve(draft.State, call.Token)));
    });

    public async ValueTask<Reply> WriteAsync(Func<Draft, Reply> write)
    {
        Reply? reply = null;
        return Replica?.Term is { } term && await term.WriteAsync(draft => reply = write(draft)) ? reply! : Reply.Misdirected;
    }

    /// <summary>Waits until the mirror is as current as the call demands.</summary>
    public ValueTask<bool> IsReadableAsync(Call call)
    {
        (bool isStale, bool isConsistent) = (call.Has("stale") || call.Has("max_stale"), call.Has("consistent"));
        if (isStale && isConsistent)
        {
            throw ConsulException.BadRequest("Cannot specify ?stale with ?consistent, conflicting semantics.");
        }

        // A mirror that has never been written, or that a restore has yet to fill, would answer that nothing exists.
        if (Replica is not { Holder.Current.State.Rows.Count: > 0 } replica)
        {
            return new(false);
        }

        if (isStale && !(replica.SinceLeader > call.Duration("max_stale", "Invalid max_stale value")))
        {
            return new(true);
        }

        return replica.Status is { Leader: > 0, IsLearner: false } ? replica.Holder.ConfirmAsync(trustsLease: !isConsistent) : new(false);
    }

    public View? ViewFor(Call call, bool needsKubernetes = false) => Replica?.Holder.Current?.State is { } state
        ? new View(state, needsKubernetes ? Kubernetes?.Invoke() : null, tokens.Resolve(state, call.Token)) : null;

    public async ValueTask<Reply> ReadAsync(Call call, Query query, CancellationToken cancellation)
    {
        // Up to a sixteenth is added to the wait, so that clients which started together drift apart.
        (ulong seen, TimeSpan wait, long began) = (call.MinIndex, WaitOf(call), time.GetTimestamp());
        wait += seen == 0 ? TimeSpan.Zero : wait * (Interlocked.Increment(ref _jitter) % 64 / 1024.0);
        for (bool mustConfirm = true, isOver = seen == 0; !mustConfirm || await IsReadableAsync(call);)
        {
            // Join before reading, or a change in between would be missed.
            Waiters.Topic? topic = isOver ? null : waiters.Join(query.Watched, query.IsPrefix);
            try
            {
                if (ViewFor(call, query.ReadsCatalog) is not { } view)
                {
                    break;
                }

                ulong index = query.Index(view);
                if (topic is null || index > seen)
                {
                    return Render(call, query, view, index) with { Headers = HeadersFor(call, query) };
                }

                TimeSpan left = wait - time.GetElapsedTime(began);
                await topic.Task.WaitAsync(left.Ticks > 0 ? left : TimeSpan.Zero, time, cancellation)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                cancellation.ThrowIfCancellationRequested();
                isOver = !topic.Task.IsCompleted;
                mustConfirm = isOver || Replica?.KnowsLeader != true;
            }
            finally
            {
                if (topic is not null)
                {
                    waiters.Leave(topic);
                }
            }
        }

        return Reply.Misdirected;
    }

    private TimeSpan WaitOf(Call call)
    {
        TimeSpan limit = call.Has("wait") || Waits.Max < Waits.Default ? Waits.Max : Waits.Default;
        return TimeSpan.FromTicks(Math.Min(call.Wait.Ticks, limit.Ticks));
    }

    private Reply Render(Call call, Query query, View view, ulong index)
    {
        if (query.Caching == Caching.Never || (query.Caching == Caching.ForWaiters && !call.Has("index")))
        {
            return query.Render(view) with { Index = index };
        }

        (Rights, string Path, string Question) key = (view.Rights, call.Path, call.Has("near") ? call.Node + call.Question : call.Question);
        if (_cache.TryGetValue(key, out Reply? known) && known.Index == index)
        {
            return known;
        }

        Reply reply = query.Render(view) with { Index = index };
        if (Interlocked.Add(ref _cachedBytes,
            CacheEntryBytes + reply.Body.Length + (2 * (key.Path.Length + key.Question.Length))) > CacheBytesMax)
        {
            Volatile.Write(ref _cachedBytes, 0);
            _cache.Clear();
        }

        return _cache[key] = reply;
    }

    private (string, string)[] HeadersFor(Call call, Query query)
    {
        TimeSpan since = call.Has("stale") ? Replica?.SinceLeader ?? default : default;
        (string, string)[] leader = since == TimeSpan.Zero ? WithLeader
            : [("X-Consul-KnownLeader", "false"),
                ("X-Consul-LastContact", ((long)since.TotalMilliseconds).ToString(CultureInfo.InvariantCulture))];
        if (!query.ReadsCatalog)
        {
            return leader;
        }

        if (call.Has("stale"))
        {
            return [.. leader, (Consistency, "stale")];
        }

        return call.Has("consistent") ? [.. leader, (Consistency, "consistent")] : FromLeader;
    }
}
