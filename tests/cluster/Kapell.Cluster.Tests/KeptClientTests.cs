using Grpc.Core;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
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

    [Fact]
    public async Task A_member_counts_as_silent_only_if_a_new_connection_fails()
    {
        const string Url = "http://127.0.0.1:1"; // never dialled, because the reads below make no call
        CancellationToken token = TestContext.Current.CancellationToken;
        RpcException reset = new(new Status(StatusCode.Unavailable, "reset"));
        using KeptMembers members = new(_layout, static url => new(new EtcdClientOptions { Endpoints = [url] }, TimeProvider.System));
        EtcdClient first = await members.ReadAsync(Url, Task.FromResult, token);
        Assert.Same(first, await members.ReadAsync(Url, Task.FromResult, token));

        EtcdClient second = await members.ReadAsync(Url, client => client == first ? throw reset : Task.FromResult(client), token);
        Assert.Same(second, await members.ReadAsync(Url, Task.FromResult, token));

        members.KeepOnly([]);
        Assert.NotSame(second, await members.ReadAsync(Url, Task.FromResult, token));
        await Assert.ThrowsAsync<RpcException>(() => members.ReadAsync<int>(Url, _ => throw reset, token));
    }
}
