namespace Kapell.WebConsole.Live;

/// <summary>A live view that is made anew after a time at the earliest, for all browsers together.</summary>
internal sealed class LiveAnswer(string name, TimeSpan lifetime, TimeProvider time, Func<CancellationToken, ValueTask<byte[]>> make)
    : ILiveView
{
    private readonly SemaphoreSlim _turn = new(1); // guards the fields below
    private byte[]? _answer;
    private RefusedException? _refusal; // the last question failed
    private long _madeAt;

    public string Name => name;

    public async ValueTask<byte[]> ReadAsync(CancellationToken cancellation)
    {
        await _turn.WaitAsync(cancellation);
        try
        {
            if ((_answer is null && _refusal is null) || time.GetElapsedTime(_madeAt) > lifetime)
            {
                (_answer, _refusal) = (null, null);
                try
                {
                    _answer = await make(cancellation);
                }
                finally
                {
                    _madeAt = time.GetTimestamp(); // the lifetime is a rest, also after an answer that took long
                }
            }

            return _answer ?? throw _refusal!; // one of them is there
        }
        catch (RefusedException e)
        {
            _refusal = e;
            throw;
        }
        finally
        {
            _turn.Release();
        }
    }
}
