using Kapell.Etcd.Client;
using Medallion.Threading;

namespace Kapell.Etcd.Extensions;

/// <summary>Offers <see cref="EtcdLock"/> through the interfaces of the DistributedLock packages.</summary>
/// <param name="client">The client of the store that holds the locks.</param>
public sealed class EtcdLockProvider(EtcdClient client) : IDistributedLockProvider
{
    private readonly EtcdClient _client = client ?? throw new ArgumentNullException(nameof(client));

    /// <summary>The prefix of the locks' keys. The default is <c>locks/</c>.</summary>
    public string Prefix { get; init; } = "locks/";

    /// <summary>How long a lock outlives a dead holder, in whole seconds. The default is 15 seconds.</summary>
    public TimeSpan TimeToLive { get; init; } = EtcdSession.DefaultTimeToLive;

    /// <summary>Creates a lock without acquiring it. The name is URL-escaped in its key, so <c>a</c> does not block <c>a/b</c>.</summary>
    public IDistributedLock CreateLock(string name) => new NamedLock(_client, name, Prefix + Uri.EscapeDataString(name), TimeToLive);

    private sealed class NamedLock(EtcdClient client, string name, string key, TimeSpan timeToLive) : IDistributedLock
    {
        public string Name => name;

        public IDistributedSynchronizationHandle? TryAcquire(TimeSpan timeout, CancellationToken cancellationToken) =>
            TryAcquireAsync(timeout, cancellationToken).AsTask().GetAwaiter().GetResult();

        public IDistributedSynchronizationHandle Acquire(TimeSpan? timeout, CancellationToken cancellationToken) =>
            AcquireAsync(timeout, cancellationToken).AsTask().GetAwaiter().GetResult();

        public async ValueTask<IDistributedSynchronizationHandle?> TryAcquireAsync(TimeSpan timeout, CancellationToken cancellationToken) =>
            await EtcdLock.TryAcquireAsync(client, key, timeout, timeToLive, cancellationToken)
                .ConfigureAwait(false) is { } held ? new Handle(held) : null;

        public async ValueTask<IDistributedSynchronizationHandle> AcquireAsync(TimeSpan? timeout, CancellationToken cancellationToken) =>
            await TryAcquireAsync(timeout ?? Timeout.InfiniteTimeSpan, cancellationToken).ConfigureAwait(false)
                ?? throw new TimeoutException($"the lock {name} was still held by another owner after {timeout}");
    }

    private sealed class Handle(EtcdLock held) : IDistributedSynchronizationHandle
    {
        public CancellationToken HandleLostToken => held.Lost;

        public void Dispose() => held.Dispose();

        public ValueTask DisposeAsync() => held.DisposeAsync();
    }
}
