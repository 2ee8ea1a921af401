using Grpc.Net.Client;
using Kapell.Etcd.Client;
using Kapell.Etcd.Protocol;
using Xunit;
using EtcdEntry = Kapell.Etcd.Client.EtcdEntry;

namespace Kapell.Libraries.Tests;

public sealed class KeyTests : StoreTest
{
    [Fact]
    public async Task Text_is_written_read_and_deleted()
    {
        await Etcd.PutAsync("a/1", "één");
        await Etcd.PutAsync("a/2", "two");
        await Etcd.PutAsync("b", "");
        Assert.Equal("één", (await Etcd.GetAsync("a/1"))?.ValueText());
        Assert.Null(await Etcd.GetAsync("a/"));
        Assert.Equal(["a/1", "a/2", "b"], (await Etcd.GetPrefixAsync("")).Select(static e => e.KeyText()));
        await Assert.ThrowsAsync<EtcdException>(() => Etcd.DeletePrefixAsync(""));
        Assert.Equal(2, await Etcd.DeletePrefixAsync("a/"));
        Assert.True(await Etcd.DeleteAsync("b"));
        Assert.False(await Etcd.DeleteAsync("b"));
    }

    [Fact]
    public async Task Conditions_choose_the_branch()
    {
        EtcdKey key = new("owner");
        EtcdTxnBuilder claim = Etcd.If(key.IsMissing()).Then(key.Put("me")).Else(key.Get());
        Assert.True((await claim.CommitAsync()).Succeeded);
        EtcdEntry read = (await claim.CommitAsync()).Reads.Single().Entries.Single();
        Assert.True((await Etcd.If(key.IsUnchanged(read)).Then(key.Put("you")).CommitAsync()).Succeeded);
        (EtcdCompare Condition, bool Holds)[] cases =
        [
            (key.Exists(), true), (new EtcdKey("other").Exists(), false), (key.IsUnchanged(read), false), (key.IsUnchanged(null), false),
            (key.HasValue("you"), true), (key.HasValue("me"), false),
            (key.Has(EtcdCompareTarget.Version, EtcdCompareOperator.Less, 3), true),
            (key.Has(EtcdCompareTarget.Version, EtcdCompareOperator.Greater, 3), false),
            (key.Has(EtcdCompareTarget.Version, EtcdCompareOperator.NotEqual, 2), false),
            (key.Has(EtcdCompareTarget.Lease, EtcdCompareOperator.Equal, 0), true),
        ];
        Assert.Equal(cases.Select(static c => c.Holds),
            (await Task.WhenAll(cases.Select(c => Etcd.If(c.Condition).CommitAsync()))).Select(static r => r.Succeeded));
    }

    [Fact]
    public async Task A_write_waits_for_a_store_that_is_down_and_happens_once()
    {
        await Store.StopAsync();
        await using EtcdClient hasty = Connect("WaitForReady=false"), patient = Connect("CallTimeout=3m");
        Task<long> put = patient.PutAsync("k", "v", cancellation: Late);
        Assert.True((await Assert.ThrowsAsync<EtcdException>(() => hasty.PutAsync("k", "v"))).NothingSent);
        Assert.False(put.IsCompleted);
        await Store.RestartAsync(Late);
        await put;
        Assert.Equal(1, (await Etcd.GetAsync("k"))?.Version);
    }

    [Fact]
    public async Task A_user_logs_in_again_when_the_token_is_refused()
    {
        await using EtcdClient root = Connect("User=root;Password=\"se;cret\""), wrong = Connect("User=root;Password=no");
        await root.PutAsync("k", "before authentication is on");
        using GrpcChannel channel = GrpcChannel.ForAddress(Store.Endpoint);
        Auth.AuthClient auth = new(channel);
        await auth.UserAddAsync(new AuthUserAddRequest { Name = "root", Password = "se;cret" });
        await auth.UserGrantRoleAsync(new AuthUserGrantRoleRequest { User = "root", Role = "root" });
        await auth.AuthEnableAsync(new AuthEnableRequest());

        await root.PutAsync("k", "logged in");
        await using EtcdCache cache = await EtcdCache.StartAsync(root, "k", Late);
        await Store.RestartAsync(Late); // Tokens do not survive a restart.
        Assert.Equal("logged in", (await root.GetAsync("k"))?.ValueText());
        await root.PutAsync("k", "again");
        await cache.WaitUntilAsync(static s => s.Entries["k"].ValueText() == "again", Late);
        Assert.Equal(EtcdErrorKind.NotAllowed, (await Assert.ThrowsAsync<EtcdException>(() => wrong.GetAsync("k"))).Kind);
        Assert.Equal(EtcdErrorKind.NotAllowed, (await Assert.ThrowsAsync<EtcdException>(() => Etcd.GetAsync("k"))).Kind);
    }
}
