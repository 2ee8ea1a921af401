namespace Kapell.Storage.Backups;

/// <summary>Opens a bucket. The setting <see cref="IBucket.Place"/> is its URL; the others belong to the implementation.</summary>
internal delegate IBucket BucketOpener(IReadOnlyDictionary<string, string> settings);

/// <summary>A folder in an object store. Each method throws an <see cref="IOException"/> if the server fails or is unreachable.</summary>
internal interface IBucket : IDisposable
{
    const string Place = "place";

    /// <summary>Stores the next <paramref name="length"/> bytes of the content. A failure leaves the former object as it is.</summary>
    Task PutAsync(string name, Stream content, long length, CancellationToken stopping);

    Task GetAsync(string name, Stream target, CancellationToken stopping);

    /// <summary>Reads the first bytes of an object that is not empty, or all of a shorter one.</summary>
    Task<byte[]> HeadAsync(string name, int bytes, CancellationToken stopping);

    Task DeleteAsync(string name, CancellationToken stopping);

    /// <summary>Lists the names and sizes of all objects, ordered by name.</summary>
    Task<IReadOnlyList<(string Name, long Bytes)>> ListAsync(CancellationToken stopping);
}
