using Kapell.Cluster.DataFolder;
using Xunit;

namespace Kapell.Cluster.Tests;

public sealed class KeptClientTests : IDisposable
{
    private readonly ClusterLayout _layout = new(Directory.CreateTempSubdirectory("kapell-kept").FullName);

    public void Dispose() => Directory.Delete(_layout.DataDir, recursive: true);

    [Fact]
    public async Task A_client_is_kept_until_it_fails_or_the_keys_change()
    {
        KeptClient<MemoryStream> kept = new(_layout, static () => new MemoryStream());
        MemoryStream first = await kept.UseAsync(Task.FromResult);
        Assert.Same(first, await kept.UseAsync(Task.FromResult));

        await Assert.ThrowsAsync<IOException>(() => kept.UseAsync<int>(static _ => throw new IOException()));
        MemoryStream second = await kept.UseAsync(Task.FromResult);
        Directory.CreateDirectory(_layout.PkiFile("next"));
        MemoryStream third = await kept.UseAsync(Task.FromResult);
        Assert.Equal((false, false, true), (first.CanRead, second.CanRead, third.CanRead));
        kept.Dispose();
        Assert.False(third.CanRead);
    }
}
