using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.Asking;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Neighbours;

/// <summary>
/// One object costs only itself: beside the largest objects of a namespace's editor, a neighbour's next change acts in every component.
/// <c>KAPELL_SEED</c> chooses other objects, and <c>KAPELL_OBJECT_KIB</c> their size.
/// </summary>
public sealed class NeighbourTests(ITestOutputHelper output)
{
    /// <summary>The sum of the groups' sizes in one cluster. Many large objects fill any heap; quotas limit their number.</summary>
    private const int ClusterKibibytes = 768;

    private static readonly int Kibibytes = (int)Setting("KAPELL_OBJECT_KIB", 48);

    private readonly LargeObjects _objects = new(new Prng(Setting("KAPELL_SEED", 1)), Kibibytes << 10);

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_neighbours_next_change_acts_beside_the_largest_objects_and_after_a_restart()
    {
        Programs.Require("nft", "conntrack", "unshare", "nsenter");
        Assert.SkipUnless((await TestProcess.CaptureAsync("unshare", ["--net", "true"])).ExitCode == 0, "needs root");
        foreach (string[][] groups in _objects.Groups().Chunk(Math.Max(1, ClusterKibibytes / Kibibytes)))
        {
            await using CappedCluster cluster = new();
            await cluster.RestartAsync();
            await CreateAsEditorAsync(cluster, groups);
            await ChangeNeighbourAsync(cluster, "before", port: 65_001);
            await CheckRefusalsAsync(cluster, "before");
            await cluster.RestartAsync();
            await ChangeNeighbourAsync(cluster, "after", port: 65_002);
        }
    }

    private static ulong Setting(string name, ulong usual) =>
        Environment.GetEnvironmentVariable(name) is { } text ? ulong.Parse(text, CultureInfo.InvariantCulture) : usual;

    private static async Task<KubeObject> UntilAsync(
        CappedCluster cluster, KubeClient client, GroupVersionResource resource, string ns, Func<KubeObject, bool> holds)
    {
        KubeObject? found = null;
        await cluster.UntilAsync(
            async () => (found = (await client.ListAsync(resource, ns, Token)).Items.FirstOrDefault(holds)) is not null,
            $"{resource.Resource} in {ns}");
        return found!;
    }

    private static Task UntilElementAsync(CappedCluster cluster, string map, string key) => cluster.UntilAsync(
        async () => (await cluster.RunToolAsync("nft", $"get element ip {map} {{ {key} }}")).ExitCode == 0, $"{key} in {map}");

    /// <returns>The DNS response; empty while the server does not listen.</returns>
    private static async Task<byte[]> ResolveAsync(CappedCluster cluster, KubeObject service, byte type)
    {
        IEnumerable<byte> name = $"{service.Name}.{service.Namespace}.svc.cluster.local.".Split('.')
            .SelectMany(static label => Encoding.ASCII.GetBytes(label).Prepend((byte)label.Length));
        using UdpClient udp = new("127.0.0.1", cluster.DnsPort);
        try
        {
            await udp.SendAsync((byte[])[0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, .. name, 0, type, 0, 1], Token);
            return (await udp.ReceiveAsync(Token).AsTask().WaitAsync(Wait.Deadline, Token)).Buffer;
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionRefused)
        {
            return [];
        }
    }

    private async Task CreateAsEditorAsync(CappedCluster cluster, string[][] groups)
    {
        using KubeClient admin = new(cluster.Config, TimeProvider.System);
        using KubeClient editor = new(cluster.Config with { Impersonate = new ImpersonationConfig("editor") }, TimeProvider.System);
        await CreateAsync(admin, "", "rbac.authorization.k8s.io/v1 ClusterRoleBinding editor "
            + "roleRef: {kind: ClusterRole, name: 'system:aggregate-to-edit'}, subjects: [{kind: User, name: editor}]");
        foreach ((int index, string[] shapes) in groups.Index())
        {
            await CreateNamespaceAsync(cluster, admin, $"large-{index}");
            foreach (string shape in shapes)
            {
                KubeObject made = await CreateAsync(editor, $"large-{index}", shape);
                output.WriteLine($"{TimeProvider.System.GetUtcNow():T} {made.Kind} {made.Key}: {made.Utf8.Length >> 10} KiB");
            }
        }
    }

    private async Task ChangeNeighbourAsync(CappedCluster cluster, string ns, int port)
    {
        const byte A = 1, Srv = 33;
        using KubeClient client = new(cluster.Config, TimeProvider.System);
        await CreateNamespaceAsync(cluster, client, ns);
        await CreateAsync(client, ns, "apps/v1 Deployment web spec: {%pods}");
        await CreateAsync(client, ns, "apps/v1 StatefulSet db spec: {%pods}");
        await CreateAsync(client, ns, "networking.k8s.io/v1 NetworkPolicy closed spec: {}");
        await CreateAsync(client, ns, "v1 Secret orphan metadata: {ownerReferences: [{apiVersion: v1, kind: Pod, name: a, uid: a}]}");
        KubeObject service = await CreateAsync(client, ns,
            $"v1 Service web spec: {{type: LoadBalancer, selector: {{app: a}}, ports: [{{port: {port}, protocol: SCTP}}]}}");

        await UntilAsync(cluster, client, Resources.Deployments, ns, static d => d.Status.Long("availableReplicas") == 1);
        KubeObject pod = await UntilAsync(cluster, client, Resources.Pods, ns, static p => p.Name == "db-0" && p.Status.Has("podIP"));
        await UntilAsync(cluster, client, Resources.Endpoints, ns, static e => e.Root.Items("subsets").Any());
        await UntilElementAsync(cluster, "kapell-proxy ips_1", $"192.0.2.1 . sctp . {port}");
        await UntilElementAsync(cluster, "kapell-proxy-policies incoming", pod.Status.Text("podIP"));
        await cluster.UntilAsync(async () => (await client.ListAsync(Resources.Secrets, ns, Token)).Items.Count == 0);

        byte[] address = IPAddress.Parse(service.Spec.Text("clusterIP")).GetAddressBytes();
        await cluster.UntilAsync(async () => (await ResolveAsync(cluster, service, A)).AsSpan().EndsWith(address));
        foreach (KubeObject any in (await client.ListAsync(Resources.Services, "", Token)).Items)
        {
            Assert.Equal((any.Key, 0), (any.Key, (await ResolveAsync(cluster, any, Srv))[3] & 0xF)); // RCODE
        }

        HistoryQuery pods = new() { Resource = Resources.Pods.GroupResource };
        await cluster.UntilAsync(async () => (await new HistoryClient(client).AskAsync(pods, Token)).Writes.Any(w => w.Uid == pod.Uid));

        // One oversized allocation fails without ending the process.
        Assert.Empty(cluster.Log.Where(static line => line.Contains("OutOfMemory", StringComparison.Ordinal)
            || line.Contains("unexpectedly", StringComparison.Ordinal) || line.Contains("could not be written", StringComparison.Ordinal)));
        output.WriteLine($"{TimeProvider.System.GetUtcNow():T} the changes of {ns} have acted");
    }

    /// <summary>Objects beyond the proxy's limits get an event, and the flows of a Service with many UDP ports are still reset.</summary>
    private async Task CheckRefusalsAsync(CappedCluster cluster, string ns)
    {
        using KubeClient client = new(cluster.Config, TimeProvider.System);
        await CreateAsync(client, ns, "v1 Service large spec: {externalIPs: [<<500*%ip>>], ports: [<<500*{name: p%n, port: %n}>>]}");
        await CreateAsync(client, ns, "networking.k8s.io/v1 NetworkPolicy large spec: {egress: [{ports: [<<4*{port: %n}>>, "
            + "<<4*{port: %n, protocol: UDP}>>], to: [<<2600*{ipBlock: {cidr: 0.0.0.0/0, except: [%ip/32]}}>>]}]}");
        foreach (string kind in (string[])["Service", "NetworkPolicy"])
        {
            await UntilAsync(cluster, client, Resources.Events, ns,
                e => e.Root.Text("reason") == "RulesRefused" && e.Root.Get("involvedObject").Text("kind") == kind);
        }

        const string Flow = "-p udp -s 192.0.2.8 -d 192.0.2.9 --sport 9 --dport 7";
        Assert.Equal(0, (await cluster.RunToolAsync("conntrack", $"-I {Flow} -t 3600")).ExitCode);
        await CreateAsync(client, ns,
            "v1 Service udp spec: {selector: {app: a}, externalIPs: [192.0.2.9], ports: [<<50*{name: p%n, port: %n, protocol: UDP}>>]}");
        await cluster.UntilAsync(async () => await cluster.RunToolAsync("conntrack", "-L " + Flow) is { ExitCode: 0, Output: "" });
    }

    private async Task CreateNamespaceAsync(CappedCluster cluster, KubeClient client, string name)
    {
        await CreateAsync(client, "", $"v1 Namespace {name} spec: {{}}");
        await UntilAsync(cluster, client, Resources.ServiceAccounts, name, static account => account.Name == "default");
    }

    /// <summary>Creates an object of a shape, and shrinks it while the API server finds it too large.</summary>
    private async Task<KubeObject> CreateAsync(KubeClient client, string ns, string shape)
    {
        for (double scale = 1; ; scale *= 0.8)
        {
            try
            {
                (GroupVersionResource resource, JsonObject document) = _objects.Make(shape, scale);
                return await client.CreateAsync(resource, ns, document, Token);
            }
            catch (StatusException e) when (scale > 0.1 && e.Code is 413 or 500)
            {
                output.WriteLine(e.Message);
            }
        }
    }
}
