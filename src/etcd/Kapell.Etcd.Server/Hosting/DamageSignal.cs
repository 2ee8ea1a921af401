using System.Threading.Channels;

namespace Kapell.Etcd.Server.Hosting;

/// <summary>Wakes one loop when a read has found new damage. A signal without a waiter is kept for the next wait.</summary>
internal sealed class DamageSignal(TimeProvider time)
{
    private readonly Channel<bool> _signals = Channel.CreateBounded<bool>(1);

    public void Set() => _signals.Writer.TryWrite(true);

    /// <summary>Returns at a signal, or after the timeout.</summary>
    public async Task WaitAsync(TimeSpan timeout, CancellationToken stopping)
    {
        using CancellationTokenSource late = new(timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
        await Task.WhenAny(_signals.Reader.ReadAsync(either.Token).AsTask()); // WhenAny does not throw on cancellation.
        stopping.ThrowIfCancellationRequested();
    }
}
