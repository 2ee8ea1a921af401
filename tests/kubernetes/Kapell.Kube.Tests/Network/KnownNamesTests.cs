using System.Net;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Client.Informers;
using Kapell.Kube.Tests.Client;
using Kapell.Kube.Tests.Kubelet;
using Kapell.Machinery;
using Kapell.Network.Dns;
using Kapell.TestKit;
using Kapell.Transport.Names;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>Tests that a node's DNS server answers from its saved state when the API server is unreachable.</summary>
public sealed partial class KnownNamesTests : IDisposable
{
    private const string Name = "web.shop.svc.cluster.local";
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-names-");

    private string StateFile => Path.Combine(_folder.FullName, "dns", "names.json");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task Saved_names_are_answered_without_the_API_server()
    {
        await KeepAsync();
        string kubeconfig = Path.Combine(_folder.FullName, "kubeconfig");
        // Connections to port 1 are refused, so the API server is unreachable.
        await File.WriteAllTextAsync(kubeconfig, """
            clusters: [{name: c, cluster: {server: "http://127.0.0.1:1"}}]
            contexts: [{name: c, context: {cluster: c}}]
            current-context: c
            """, None);
        using CancellationTokenSource stop = new();
        (Task<int> first, IPEndPoint address) = await StartAsync(["--kubeconfig=" + kubeconfig, "--permit-port-sharing", "--port=0"],
            stop.Token);
        Assert.Equal("10.96.0.20", await AskAsync(address));

        // The next server takes over while the first still listens; it needs no kubeconfig.
        using CancellationTokenSource stopSecond = new();
        (Task<int> second, _) = await StartAsync(["--permit-port-sharing", $"--port={address.Port}"], stopSecond.Token);
        await stop.CancelAsync();
        Assert.Equal(0, await first);
        Assert.Equal("10.96.0.20", await AskAsync(address));
        await stopSecond.CancelAsync();
        Assert.Equal(0, await second);
    }

    [Fact]
    public async Task A_damaged_state_file_is_reported_and_not_used()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(StateFile)!);
        await File.WriteAllTextAsync(StateFile, """{"services":[{"metadata":""", None);
        using TestLog log = new();
        using StringWriter said = new();
        Assert.Equal(2, await DnsCommand.RunAsync(["--state-file=" + StateFile, "--bind-address=127.0.0.1", "--port=0"],
            TimeProvider.System, 1, log, said, None));
        Assert.Contains("holds no names", said.ToString(), StringComparison.Ordinal);
        Assert.True(log.Has("cannot be used"));
    }

    /// <summary>Writes the state file as a DNS server with a reachable API server does.</summary>
    private async Task KeepAsync()
    {
        using FakeServer api = new(
            static (request, _) => request.RequestUri!.Query.Contains("watch=", StringComparison.Ordinal) ? FakeServer.Json("")
                : FakeServer.Json(request.RequestUri.AbsolutePath switch
        {
            "/api/v1/namespaces" => """{"kind":"NamespaceList","metadata":{"resourceVersion":"5"},"items":[{"metadata":{"name":"shop"}}]}""",
            "/api/v1/services" => """{"kind":"ServiceList","metadata":{"resourceVersion":"5"},"items":[{"metadata":{"name":"web","namespace":"shop"},"spec":{"clusterIP":"10.96.0.20","clusterIPs":["10.96.0.20"]}}]}""",
            _ => """{"kind":"EndpointSliceList","metadata":{"resourceVersion":"5"},"items":[]}""",
        }));
        using TestLog log = new();
        InformerFactory informers = new(api.Client(TimeProvider.System), TimeProvider.System, new Prng(1), log);
        ZoneObjects zone = new(informers);
        using CancellationTokenSource stop = new();
        Task reading = informers.RunAsync(stop.Token),
            keeping = new ZoneFile(StateFile, TimeProvider.System, log).KeepAsync(zone, stop.Token);
        await Wait.UntilAsync(() => File.Exists(StateFile));

        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => keeping);
        await reading;
    }

    private async Task<(Task<int> Running, IPEndPoint Address)> StartAsync(string[] flags, CancellationToken stopping)
    {
        TestLog log = new();
        StringWriter said = new();
        Task<int> running = DnsCommand.RunAsync([.. flags, "--state-file=" + StateFile, "--bind-address=127.0.0.1"], TimeProvider.System, 1,
            log, said, stopping);
        Match? Serving() => log.Lines.Select(static l => Serves().Match(l)).FirstOrDefault(static m => m.Success);
        await Wait.UntilAsync(() => running.IsCompleted || Serving() is not null, said.ToString);
        Assert.False(running.IsCompleted, said.ToString());
        return (running, IPEndPoint.Parse(Serving()!.Groups[1].Value));
    }

    private static async Task<string> AskAsync(IPEndPoint server)
    {
        DnsAnswer answer = await new Forwarder([server], TimeProvider.System, new Prng(1)).AskAsync(Name, DnsType.A, None);
        return string.Join(' ', answer.Answers.Select(static a => (a.Data as AddressData)?.Address.ToString()));
    }

    [GeneratedRegex("are answered on (.*)")]
    private static partial Regex Serves();
}
