namespace Kapell.Etcd.Replica.Machine;

/// <summary>
/// Opaque auth tokens. Every member learns each token from the log and keeps it while clients use it on that member. Tokens are not stored
/// in checkpoints.
/// </summary>
/// <remarks>etcd: server/auth/simple_token.go</remarks>
public sealed class SimpleTokens
{
    private const long SweepMilliseconds = 1000;

    private readonly Lock _lock = new(); // Guards the fields below.
    private readonly Dictionary<string, (string User, long UsedAt)> _tokens = new(StringComparer.Ordinal);
    private long _sweptAt;

    /// <summary>How long a token stays valid after its last use.</summary>
    public TimeSpan Lifetime { get; set; } = TimeSpan.FromSeconds(300);

    /// <summary>Registers a token for a user and drops expired ones; <paramref name="now"/> is in milliseconds.</summary>
    public void Grant(string token, string user, long now)
    {
        lock (_lock)
        {
            if (now - _sweptAt >= SweepMilliseconds)
            {
                _sweptAt = now;
                Remove(entry => IsOver(entry.UsedAt, now));
            }

            _tokens[token] = (user, now);
        }
    }

    /// <summary>Returns the token's user and restarts its lifetime; null if the token is unknown or expired.</summary>
    public string? Find(string token, long now)
    {
        lock (_lock)
        {
            if (!_tokens.TryGetValue(token, out (string User, long UsedAt) entry) || IsOver(entry.UsedAt, now))
            {
                return null;
            }

            _tokens[token] = (entry.User, now);
            return entry.User;
        }
    }

    /// <summary>Invalidates all tokens of a user.</summary>
    public void Forget(string user)
    {
        lock (_lock)
        {
            Remove(entry => entry.User == user);
        }
    }

    /// <summary>Invalidates all tokens.</summary>
    public void Clear()
    {
        lock (_lock)
        {
            _tokens.Clear();
        }
    }

    private bool IsOver(long usedAt, long now) => now - usedAt > Lifetime.TotalMilliseconds;

    private void Remove(Predicate<(string User, long UsedAt)> which)
    {
        foreach (string token in _tokens.Where(t => which(t.Value)).Select(static t => t.Key).ToArray())
        {
            _tokens.Remove(token);
        }
    }
}
