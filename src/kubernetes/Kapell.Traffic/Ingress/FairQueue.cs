using Kapell.Transport.Polling;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// Runs work that may compute for long, off the threads that poll sockets. A request queues behind those of its own client, then of its
/// tenant, then of all tenants. So a flood has only one place in the queue that another client waits in.
/// </summary>
/// <param name="ofTenant">The number of one tenant's requests that compute at once.</param>
internal sealed class FairQueue(int ofTenant, int ofAll, TimeSpan waitMax, TimeProvider time)
{
    private readonly Lock _gate = new(); // guards _lines and their Users
    private readonly Dictionary<(string? Tenant, ulong? Client), Line> _lines = [];

    /// <exception cref="TimeoutException">The turn has not come in time, or the client has left.</exception>
    public async Task<T> RunAsync<T>(HttpContext context, string tenant, Func<T> work)
    {
        using CancellationTokenSource late = new(waitMax, time);
        using CancellationTokenRegistration gone = context.RequestAborted.Register(late.Cancel);
        using Line own = await EnterAsync((tenant, TrafficBudget.ClientOf(context.Connection.RemoteIpAddress)), 1, late.Token);
        using Line tenants = await EnterAsync((tenant, null), ofTenant, late.Token);
        using Line all = await EnterAsync((null, null), ofAll, late.Token);
        await PolledSockets.LeaveLoop();
        return work();
    }

    private async ValueTask<Line> EnterAsync((string?, ulong?) key, int places, CancellationToken late)
    {
        Line line;
        lock (_gate)
        {
            line = _lines[key] = _lines.GetValueOrDefault(key) ?? new Line(this, key, places);
            line.Users++;
        }

        try
        {
            await line.Places.WaitAsync(late);
            return line;
        }
        catch (OperationCanceledException e)
        {
            Forget(line);
            throw new TimeoutException("too many requests wait for their turn", e);
        }
    }

    private void Forget(Line line)
    {
        lock (_gate)
        {
            if (--line.Users == 0)
            {
                _lines.Remove(line.Key);
            }
        }
    }

    /// <summary>One queue. Each user that has entered disposes it once, to leave.</summary>
    private sealed class Line(FairQueue owner, (string?, ulong?) key, int places) : IDisposable
    {
        public (string?, ulong?) Key => key;

        public SemaphoreSlim Places { get; } = new(places);

        public int Users { get; set; }

        public void Dispose()
        {
            Places.Release();
            owner.Forget(this);
        }
    }
}
