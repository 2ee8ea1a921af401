using Kapell.Storage.Backups;

namespace Kapell.Cluster.Tests.Up;

internal sealed class MemoryBucket(SortedDictionary<string, byte[]> objects) : IBucket
{
    public async Task PutAsync(string name, Stream content, long length, CancellationToken stopping) =>
        await content.ReadExactlyAsync(objects[name] = new byte[length], stopping);

    public Task GetAsync(string name, Stream target, CancellationToken stopping) => target.WriteAsync(objects[name], stopping).AsTask();

    public Task<byte[]> HeadAsync(string name, int bytes, CancellationToken stopping) =>
        Task.FromResult<byte[]>([.. objects[name].Take(bytes)]);

    public Task DeleteAsync(string name, CancellationToken stopping) =>
        objects.Remove(name) ? Task.CompletedTask : throw new InvalidOperationException($"there is no {name}");

    public Task<IReadOnlyList<(string Name, long Bytes)>> ListAsync(CancellationToken stopping) =>
        Task.FromResult<IReadOnlyList<(string, long)>>([.. objects.Select(static o => (o.Key, (long)o.Value.Length))]);

    public void Dispose()
    {
    }
}
