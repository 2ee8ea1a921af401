namespace Kapell.Traffic.Ingress;

/// <summary>
/// Lets the requests of one HTTP/2 connection start a few at a time, while memory is short. They share one line, so a page loses little
/// time by it. Thread-safe.
/// </summary>
internal sealed class RequestTurns(TimeProvider time)
{
    private const int Places = 8;

    /// <summary>A request that takes longer gives up its place, so that long streams do not block the connection.</summary>
    private static readonly TimeSpan TurnMax = TimeSpan.FromSeconds(2);

    private readonly SemaphoreSlim _places = new(Places);

    /// <returns>The turn, which is disposed at the request's end.</returns>
    public async Task<IDisposable> TakeAsync(CancellationToken cancellation)
    {
        await _places.WaitAsync(cancellation);
        return new Turn(_places, time);
    }

    private sealed class Turn : IDisposable
    {
        private readonly ITimer _late;
        private SemaphoreSlim? _places;

        public Turn(SemaphoreSlim places, TimeProvider time)
        {
            _places = places;
            _late = time.CreateTimer(_ => End(), null, TurnMax, Timeout.InfiniteTimeSpan);
        }

        public void Dispose()
        {
            _late.Dispose();
            End();
        }

        private void End() => Interlocked.Exchange(ref _places, null)?.Release();
    }
}
