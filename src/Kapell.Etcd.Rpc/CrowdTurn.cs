using System.Runtime.CompilerServices;

namespace Kapell.Etcd.Rpc;

/// <summary>An awaitable that continues its caller at the end of the <see cref="CrowdQueue"/>.</summary>
internal readonly struct CrowdTurn : INotifyCompletion
{
    public bool IsCompleted => false;

    public CrowdTurn GetAwaiter() => this;

    public void GetResult()
    {
        // A turn has no result.
    }

    public void OnCompleted(Action continuation) => CrowdQueue.Post(new Continuation(continuation));

    private sealed class Continuation(Action resume) : IThreadPoolWorkItem
    {
        public void Execute() => resume(); // an async method restores its own execution context
    }
}
