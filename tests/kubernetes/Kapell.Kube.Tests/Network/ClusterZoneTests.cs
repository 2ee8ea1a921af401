using System.Net;
using Kapell.Machinery;
using Kapell.Network.Dns;
using Kapell.Transport.Names;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>The Kubernetes DNS specification, record by record, through the wire format.</summary>
public sealed class ClusterZoneTests
{
    private static readonly FakeObjects Objects = new(
        "{kind: Service, metadata: {name: web, namespace: shop}, spec: {clusterIP: 10.96.0.20, clusterIPs: [10.96.0.20, 'fd00::20'], "
            + "ports: [{name: http, port: 80}, {name: dns, protocol: UDP, port: 53}]}}",
        "{kind: Service, metadata: {name: db, namespace: shop}, spec: {clusterIP: None, clusterIPs: [None], ports: [{name: pg, port: "
            + "5432}]}}",
        "{kind: Service, metadata: {name: '7', namespace: shop}, spec: {clusterIP: 10.96.0.7, clusterIPs: [10.96.0.7], ports: [{name: "
            + "http, port: 80}]}}",
        "{kind: Service, metadata: {name: out, namespace: shop}, spec: {type: ExternalName, externalName: Example.org.}}",
        """
        {kind: EndpointSlice, metadata: {name: db-1, namespace: shop, labels: {kubernetes.io/service-name: db}}, addressType: IPv4, ports: [{name: pg, port: 5432}],
         endpoints: [{addresses: [10.244.0.5], hostname: db-0}, {addresses: [10.244.0.6]}, {addresses: [10.244.0.7], conditions: {ready: false}}]}
        """);

    [Theory]
    [InlineData("dns-version.cluster.local", "Txt", "1.1.0")]
    [InlineData("web.shop.svc.cluster.local", "A", "10.96.0.20")]
    [InlineData("WEB.shop.svc.cluster.local", "Aaaa", "fd00::20")]
    [InlineData("_http._tcp.web.shop.svc.cluster.local", "Srv", "80 web.shop.svc.cluster.local")]
    [InlineData("_dns._udp.web.shop.svc.cluster.local", "Srv", "53 web.shop.svc.cluster.local")]
    [InlineData("db.shop.svc.cluster.local", "A", "10.244.0.5 10.244.0.6")]
    [InlineData("db-0.db.shop.svc.cluster.local", "A", "10.244.0.5")]
    [InlineData("10-244-0-6.db.shop.svc.cluster.local", "A", "10.244.0.6")]
    [InlineData("_pg._tcp.db.shop.svc.cluster.local", "Srv",
        "5432 db-0.db.shop.svc.cluster.local 5432 10-244-0-6.db.shop.svc.cluster.local")]
    [InlineData("7.shop.svc.cluster.local", "A", "10.96.0.7")] // since Kubernetes 1.36 a service's name may begin with a digit
    [InlineData("_http._tcp.7.shop.svc.cluster.local", "Srv", "80 7.shop.svc.cluster.local")]
    [InlineData("7.0.96.10.in-addr.arpa", "Ptr", "7.shop.svc.cluster.local")]
    [InlineData("out.shop.svc.cluster.local", "Cname", "example.org")]
    [InlineData("10-1-2-3.shop.pod.cluster.local", "A", "10.1.2.3")]
    [InlineData("20.0.96.10.in-addr.arpa", "Ptr", "web.shop.svc.cluster.local")]
    [InlineData("5.0.244.10.in-addr.arpa", "Ptr", "db-0.db.shop.svc.cluster.local")]
    [InlineData("0.2.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa", "Ptr", "web.shop.svc.cluster.local")]
    public async Task A_name_has_its_records(string name, string type, string wanted) =>
    Assert.Equal(wanted, Text(await AskAsync(name, Enum.Parse<DnsType>(type))));

    [Theory]
    [InlineData("none.shop.svc.cluster.local", "A", "NoSuchName")]
    [InlineData("web.nowhere.svc.cluster.local", "A", "NoSuchName")]
    [InlineData("_x._tcp.web.shop.svc.cluster.local", "Srv", "NoSuchName")]
    [InlineData("10-1-2-3.nowhere.pod.cluster.local", "A", "NoSuchName")]
    [InlineData("web.shop.svc.cluster.local", "Txt", "NoError")]
    [InlineData("db.shop.svc.cluster.local", "Aaaa", "NoError")]
    [InlineData("shop.svc.cluster.local", "A", "NoError")]
    [InlineData("example.org", "A", "Refused")]
    [InlineData("9.9.9.9.in-addr.arpa", "Ptr", "Refused")]
    public async Task An_empty_answer_says_whether_the_name_exists(string name, string type, string wanted)
    {
        DnsAnswer answer = await AskAsync(name, Enum.Parse<DnsType>(type));
        Assert.Equal((wanted, 0), (answer.Code.ToString(), answer.Answers.Count));
    }

    [Fact]
    public void An_answer_that_is_too_long_for_UDP_is_marked_truncated()
    {
        DnsRecord[] many = [.. Enumerable.Range(0, 100)
            .Select(i => new DnsRecord("a.b", DnsType.A, 5, new AddressData(new IPAddress([10, 0, 0, (byte)i]))))];
        byte[] answer = DnsWriter.Answer(new DnsQuestion(7, "a.b", DnsType.A, true, false, 512), new DnsAnswer(DnsCode.NoError, many), 512);
        (DnsAnswer read, bool truncated) = DnsReader.Answer(answer, 7);
        Assert.True(truncated && answer.Length is > 490 and <= 512, $"{answer.Length} bytes");
        Assert.Equal((answer.Length - 21) / 16, answer[7]); // the count of records: each takes 16 bytes
        Assert.Equal(DnsCode.NoError, read.Code);
    }

    [Fact]
    public void No_input_makes_the_reader_hang_or_throw_an_unexpected_exception()
    {
        byte[] good = DnsWriter.Question(1, "web.shop.svc.cluster.local", DnsType.A);
        Random random = new(1);
        for (int i = 0; i < 20_000; i++)
        {
            byte[] bad = [.. good.Take(random.Next(good.Length + 1))];
            for (int j = 0; j < 3 && bad.Length > 0; j++)
            {
                bad[random.Next(bad.Length)] = (byte)random.Next(256);
            }

            try
            {
                _ = DnsReader.Question(bad).Name.Length;
                _ = DnsReader.Answer(bad, 1);
            }
            catch (DnsFormatException)
            {
                // DnsFormatException is the only exception that the reader may throw.
            }
        }
    }

    private static async Task<DnsAnswer> AskAsync(string name, DnsType type)
    {
        DnsQuestion question = DnsReader.Question(DnsWriter.Question(9, name, type));
        DnsAnswer answer = await new Resolver(new ClusterZone("cluster.local", () => Objects), new NoForwarder()).ResolveAsync(
            question.Name, question.Type, CancellationToken.None);
        return DnsReader.Answer(DnsWriter.Answer(question, answer, 4096), 9).Answer;
    }

    private static string Text(DnsAnswer answer) => string.Join(' ', answer.Answers.Select(r => r.Data switch
    {
        AddressData a => a.Address.ToString(),
        NameData n => n.Target,
        OpaqueData txt => System.Text.Encoding.ASCII.GetString(txt.Bytes.AsSpan(1)),
        ServiceData s => $"{s.Port} {s.Target}",
        _ => "?",
    }));

    private sealed class FakeObjects(params string[] yaml) : IZoneObjects
    {
        private readonly KubeObject[] _all = [.. yaml.Select(YamlObject.Of)];

        public bool HasNamespace(string name) => name == "shop";

        public KubeObject? Service(ObjectKey key) => _all.FirstOrDefault(o => o.Kind == "Service" && o.Key == key);

        public IReadOnlyList<KubeObject> Slices(ObjectKey service) =>
            [.. _all.Where(o => o.Kind == "EndpointSlice" && o.Labels["kubernetes.io/service-name"] == service.Name)];

        public IReadOnlyList<KubeObject> ServicesAt(string address) =>
            [.. _all.Where(o => o.Kind == "Service" && o.Spec.Items("clusterIPs").Any(i => i.GetString() == address))];

        public IReadOnlyList<KubeObject> SlicesAt(string address) =>
            [.. _all.Where(o => o.Kind == "EndpointSlice" && o.Root.ToString().Contains(address, StringComparison.Ordinal))];
    }
}
