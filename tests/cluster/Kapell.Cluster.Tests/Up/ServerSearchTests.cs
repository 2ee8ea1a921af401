using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Pki;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests the discovery of a cluster's servers on the local network, which is loopback here.</summary>
public sealed class ServerSearchTests : IDisposable
{
    private const string Nonce = "0123456789abcdef";
    private static readonly ServerNotice Notice = new("server1", "192.0.2.7:6443", "https://192.0.2.7:2380");
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-search-");

    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task The_servers_of_the_own_cluster_answer_and_others_do_not()
    {
        ClusterLayout own = Cluster("own"), other = Cluster("other");
        int port = Ports.Next();
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(Cancellation);
        Task answering = new ServerAnswers(own, port, static () => Notice, TimeProvider.System).ServeAsync(ending.Token);
        ServerSearch search = new(port, static () => [IPAddress.Loopback], TimeProvider.System);
        IReadOnlyList<ServerNotice> found = [];
        while (found.Count == 0) // until the port is open
        {
            found = await search.AskAsync(Authorities(own), Cancellation);
        }

        Assert.Equal([Notice], found);
        Assert.Empty(await search.AskAsync(Authorities(other), Cancellation));
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => answering);
    }

    [Fact]
    public void An_answer_is_valid_for_one_nonce_and_must_come_from_a_server()
    {
        ClusterLayout cluster = Cluster("own");
        byte[] answer = Notice.Seal(Nonce, Certificate(cluster, "apiserver"));
        Assert.Equal(Notice, Open(answer, Nonce, cluster));
        Assert.Null(Open(answer, "another", cluster));
        Assert.Null(Open(answer, Nonce, Cluster("other")));
        Assert.Null(Open(Notice.Seal(Nonce, Certificate(cluster, "kubelet")), Nonce, cluster));
        answer[^10] ^= 1;
        Assert.Null(Open(answer, Nonce, cluster));
        Assert.Null(Open("kapell-server 1\n"u8.ToArray(), Nonce, cluster));
    }

    [Fact]
    public async Task A_server_that_accepts_connections_needs_no_search()
    {
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        ServerSearch search = new(1, static () => [], TimeProvider.System);
        int taken = ((IPEndPoint)listener.LocalEndpoint).Port;
        Assert.True(await search.AnyAcceptsAsync([$"127.0.0.1:{Ports.Next()}", $"127.0.0.1:{taken}"], Cancellation));
        Assert.False(await search.AnyAcceptsAsync([$"127.0.0.1:{Ports.Next()}"], Cancellation));
        Assert.False(await search.AnyAcceptsAsync([], Cancellation));
    }

    private static ServerNotice? Open(byte[] answer, string nonce, ClusterLayout cluster) =>
        ServerNotice.Open(answer, nonce, Authorities(cluster), TimeProvider.System.GetUtcNow());

    private static X509Certificate2Collection Authorities(ClusterLayout cluster) =>
        JoinedFile.Authorities(File.ReadAllText(cluster.PkiFile("ca.crt")));

    private static X509Certificate2 Certificate(ClusterLayout cluster, string name) =>
        TlsCertificate.FromPemFile(cluster.PkiFile(name + ".crt"), cluster.PkiFile(name + ".key"));

    private ClusterLayout Cluster(string name)
    {
        ClusterLayout layout = new(Path.Combine(_folder.FullName, name));
        new ClusterPki(layout, TimeProvider.System, durable: false).Ensure("server1", "192.0.2.7", "10.96.0.1");
        return layout;
    }
}
