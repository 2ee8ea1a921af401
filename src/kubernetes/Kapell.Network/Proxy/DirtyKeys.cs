using Kapell.Machinery;

namespace Kapell.Network.Proxy;

/// <summary>The set of keys that changed since the last <c>TakeAsync</c>, which returns all of them as one batch.</summary>
internal sealed class DirtyKeys
{
    private readonly Lock _gate = new(); // guards both fields below
    private readonly HashSet<ObjectKey> _keys = [];
    private TaskCompletionSource _any = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public void Add(ObjectKey key)
    {
        lock (_gate)
        {
            _keys.Add(key);
            _any.TrySetResult();
        }
    }

    public async Task<IReadOnlyCollection<ObjectKey>> TakeAsync(CancellationToken cancellation)
    {
        Task any;
        lock (_gate)
        {
            any = _any.Task;
        }

        await any.WaitAsync(cancellation);
        lock (_gate)
        {
            ObjectKey[] all = [.. _keys];
            _keys.Clear();
            _any = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            return all;
        }
    }
}
