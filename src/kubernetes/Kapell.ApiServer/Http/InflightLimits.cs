using Kapell.Machinery;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Limits concurrent read and write requests when API Priority and Fairness is off; excess requests get 429. The group system:masters is
/// exempt, so that an administrator can reach an overloaded server.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/server/filters/maxinflight.go</remarks>
internal sealed class InflightLimits(ServerOptions options)
{
    private int _reading;
    private int _mutating;

    /// <exception cref="StatusException">429 with Retry-After.</exception>
    public IDisposable Enter(RequestInfo info, UserInfo user)
    {
        bool mutating = !info.IsReadOnly && info.Verb != "get";
        int max = mutating ? options.MaxMutatingRequestsInflight : options.MaxRequestsInflight;
        int now = mutating ? Interlocked.Increment(ref _mutating) : Interlocked.Increment(ref _reading);
        Slot slot = new(this, mutating);
        if (max > 0 && now > max && !user.Groups.Contains(UserInfo.Masters))
        {
            slot.Dispose();
            throw new StatusException(Status.TooManyRequests("Too many requests, please try again later.", 1));
        }

        return slot;
    }

    private void Leave(bool mutating)
    {
        _ = mutating ? Interlocked.Decrement(ref _mutating) : Interlocked.Decrement(ref _reading);
    }

    /// <summary>One request's in-flight slot, released on disposal.</summary>
    private sealed class Slot(InflightLimits owner, bool mutating) : IDisposable
    {
        private bool _left;

        public void Dispose()
        {
            if (!_left)
            {
                _left = true;
                owner.Leave(mutating);
            }
        }
    }
}
