using System.Net;
using Kapell.Etcd.Client;
using Kapell.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;
using Wait = Kapell.TestKit.Wait;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests the API server's store client when an endpoint has a full disk, or belongs to a store of another epoch.</summary>
public sealed class ClusterPinTests : IDisposable
{
    private static readonly EtcdRange Key = new("k"u8.ToArray());
    private static readonly EtcdTxn Write = new([], [new EtcdPut("k"u8.ToArray(), "v"u8.ToArray())], []);
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-pin-");

    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_client_that_follows_members_never_writes_to_another_cluster()
    {
        using Ports ports = new(4);
        string own = $"http://127.0.0.1:{ports.Numbers[0]}", foreign = $"http://127.0.0.1:{ports.Numbers[2]}";
        using CancellationTokenSource ownEnd = new(), foreignEnd = new();
        Task ownMember = await StartAsync(own, ports.Numbers[1], ownEnd.Token);
        Task foreignMember = await StartAsync(foreign, ports.Numbers[3], foreignEnd.Token);

        // The second endpoint is an alias of the same member: a fallback within the same cluster is used.
        string alias = own.Replace("127.0.0.1", "localhost", StringComparison.Ordinal);
        await using (EtcdClient same = Following("http://127.0.0.1:1", alias))
        {
            Assert.True((await same.TxnAsync(Write, Cancellation)).Succeeded);
        }

        await using (EtcdClient client = Following(own, foreign))
        {
            Assert.Equal(1, (await client.RangeAsync(Key, Cancellation)).Count);
            await ownEnd.CancelAsync();
            await ownMember;
            for (int attempt = 0; attempt < 2; attempt++)
            {
                await Assert.ThrowsAsync<EtcdException>(() => client.TxnAsync(Write, Cancellation));
            }
        }

        await using (EtcdClient plain = new(new EtcdClientOptions { Endpoints = [foreign] }, TimeProvider.System))
        {
            Assert.Equal(0, (await plain.RangeAsync(Key, Cancellation)).Count);
        }

        await foreignEnd.CancelAsync();
        await foreignMember;
    }

    [Fact]
    public async Task A_member_with_a_full_disk_gives_way_to_one_that_has_room()
    {
        using Ports ports = new(3);
        string full = $"http://127.0.0.1:{ports.Numbers[0]}", roomy = $"http://127.0.0.1:{ports.Numbers[1]}";
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel =>
            kestrel.Listen(IPAddress.Loopback, ports.Numbers[0], static listen => listen.Protocols = HttpProtocols.Http2));
        await using WebApplication mock = builder.Build();
        mock.Run(static context =>
        {
            IHeaderDictionary headers = context.Response.Headers;
            (headers.ContentType, headers["grpc-status"], headers["kapell-disk-full"]) = ("application/grpc", "8", "true");
            headers["grpc-message"] = "etcdserver: mvcc: database space exceeded";
            return Task.CompletedTask;
        });
        await mock.StartAsync(Cancellation);
        using CancellationTokenSource end = new();
        Task member = await StartAsync(roomy, ports.Numbers[2], end.Token);
        await using (EtcdClient both = new(new EtcdClientOptions { Endpoints = [full, roomy] }, TimeProvider.System))
        await using (EtcdClient allFull = new(new EtcdClientOptions { Endpoints = [full, full] }, TimeProvider.System))
        {
            Assert.True((await both.TxnAsync(Write, Cancellation)).Succeeded);
            Assert.Equal(EtcdErrorKind.NoSpace,
                (await Assert.ThrowsAsync<EtcdException>(() => allFull.TxnAsync(Write, Cancellation))).Kind);
        }

        await end.CancelAsync();
        await member;
    }

    private static EtcdClient Following(params string[] endpoints) =>
        new(new EtcdClientOptions { Endpoints = endpoints, FollowMembers = true }, TimeProvider.System);

    private async Task<Task> StartAsync(string url, int peerPort, CancellationToken stopping)
    {
        string peer = $"http://127.0.0.1:{peerPort}";
        Task member = Task.Run(() => Components.Etcd(
        [
            "--name=m", $"--data-dir={_folder.FullName}/{peerPort}", $"--listen-client-urls={url}", $"--advertise-client-urls={url}",
            $"--listen-peer-urls={peer}", $"--initial-advertise-peer-urls={peer}", $"--initial-cluster=m={peer}", "--unsafe-no-fsync",
        ], TimeProvider.System, (ulong)peerPort, NullLoggerFactory.Instance, TextWriter.Null, stopping), Cancellation);
        EtcdClientOptions options = new() { Endpoints = [url] };
        await Wait.UntilAsync(async () =>
            member.IsCompleted || await EtcdStatus.ReadAsync(options, TimeProvider.System, Cancellation) is { Leader: not 0 });
        Assert.False(member.IsCompleted);

        return member;
    }
}
