using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Bounds the large request bodies that are served at once, because a write makes several copies of its body. Small ones, such as
/// heartbeats, are not counted, and one user's slow uploads leave a quarter to the others. Thread-safe.
/// </summary>
internal sealed class BodyBudget(long bytesMax)
{
    private const int SmallBytes = 64 << 10;

    private readonly Lock _lock = new(); // guards the fields below
    private readonly Dictionary<string, long> _byUser = [];
    private long _bytes;

    /// <summary>Counts a request's body, which has grown to this size, until <see cref="Release"/>.</summary>
    /// <exception cref="StatusException">429: other large requests use the budget.</exception>
    public void Charge(HttpContext context, int bytes)
    {
        int before = bytes <= SmallBytes ? bytes : context.Features.Get<Charged>()?.Bytes ?? 0;
        if (bytes <= before)
        {
            return;
        }

        string user = context.Features.Get<Charged>()?.User ?? context.Caller().Name;
        lock (_lock)
        {
            long all = _bytes + bytes - before, own = _byUser.GetValueOrDefault(user) + bytes - before;
            if (all > bytes && (all > bytesMax || own > bytesMax / 4 * 3))
            {
                throw new StatusException(Status.TooManyRequests("the server has no memory for more large requests at once; try again", 1));
            }

            (_bytes, _byUser[user]) = (all, own);
        }

        context.Features.Set(new Charged(user, bytes));
    }

    public void Release(HttpContext context)
    {
        if (Volatile.Read(ref _bytes) == 0 || context.Features.Get<Charged>() is not { } charged)
        {
            return;
        }

        lock (_lock)
        {
            _bytes -= charged.Bytes;
            _byUser[charged.User] -= charged.Bytes;
            if (_byUser[charged.User] == 0)
            {
                _byUser.Remove(charged.User);
            }
        }
    }

    private sealed record Charged(string User, int Bytes);
}
