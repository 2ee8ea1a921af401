using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Network.Dns;
using Kapell.Transport.Names;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>In the texts of these tests, <c>|</c> ends a line.</summary>
public sealed class CustomZonesTests
{
    private const string Hosts = "hosts {|192.0.2.7 NAS.home.test other.test|";
    private const string Template = "template IN A {|match ^n.*test\\.$|answer \"{{ .Name }} 60 IN A 192.0.2.8\"|";

    [Theory]
    [InlineData(Hosts + "}", "nas", "192.0.2.7")]
    [InlineData(Hosts + "}|forward . 192.0.2.1", "tv", "ServerFailure")]
    [InlineData(Hosts + "fallthrough|}", "tv", "ServerFailure")]
    [InlineData("hosts {|2001:db8::1 nas.home.test|fallthrough|}", "nas", "NoError")]
    [InlineData(Hosts + "}|" + Template + "}", "nas", "192.0.2.8")]
    [InlineData(Template + "}", "tv", "ServerFailure")]
    [InlineData("template ANY ANY {|rcode NXDOMAIN|}", "tv", "NoSuchName")]
    [InlineData(Hosts + "}|rewrite name tv.home.test nas.home.test", "tv", "192.0.2.7")]
    [InlineData(Hosts + "}|rewrite name suffix .a.home.test .home.test answer auto", "nas.a", "192.0.2.7")]
    [InlineData(Hosts + "}|rewrite stop {|name regex (.*)-1\\.home {1}.home.test|answer name (.*) {1}|}", "nas-1", "192.0.2.7")]
    [InlineData(Hosts + "}|rewrite continue name prefix tv nb|rewrite name substring nb nas", "tv", "192.0.2.7")]
    [InlineData("forward . 192.0.2.1|" + Hosts + "fallthrough|}", "tv", "asked 192.0.2.1:53")]
    [InlineData("forward . /etc/resolv.conf", "tv", "asked upstream")]
    [InlineData("forward . 10.96.0.10", "tv", "asked upstream")]
    [InlineData("rewrite name tv.home.test a..b|forward . 192.0.2.1", "tv", "ServerFailure")]
    public async Task A_server_block_answers_for_its_zone_only(string plugins, string host, string expected)
    {
        KubeObject map = Map(("a.server", $"home.test:53 {{|errors|{plugins}|}}"));
        Assert.Empty(new CustomZones(map).Faults);
        Assert.Equal(expected, await AskAsync(map, host + ".home.test"));
        Assert.Equal("asked upstream", await AskAsync(map, "other.test"));
    }

    [Theory]
    [InlineData("a.test {|file /db|}")]
    [InlineData("a.test {|forward . tls://192.0.2.1|}")]
    [InlineData("a.test {|forward . /etc/other|}")]
    [InlineData("a.test {|rewrite name regex ( b|}")]
    [InlineData("a.test {|template IN A {|answer \"{{ .Name }} IN A {{ .Group.a }}\"|}|}")]
    [InlineData(". {|forward . 192.0.2.1|}")]
    [InlineData("a.test {")]
    public async Task A_key_that_is_not_served_is_named_and_costs_only_itself(string text)
    {
        KubeObject map = Map(("bad.server", text), ("good.override", "forward a.test 192.0.2.2"));
        Assert.Contains("bad.server:", Assert.Single(new CustomZones(map).Faults), StringComparison.Ordinal);
        Assert.Equal("asked 192.0.2.2:53", await AskAsync(map, "a.test"));
    }

    [Theory]
    [InlineData("bad.server", "b.test, corp:53 {|forward . 192.0.2.1|unknown|}")]
    [InlineData("bad.server", "corp { forward . 192.0.2.1 }")]
    [InlineData("bad.override", "forward corp tls://192.0.2.1")]
    [InlineData("bad.override", "hosts {|192.0.2.7 nas.corp|fallthrough|}|whoami")]
    [InlineData("bad.override", @"rewrite name regex (.*\.)?nas\.corp\.$ {1}.svc|whoami")]
    [InlineData("bad.server", "corp {|health {|}|template IN A {|answer \"{{ .Name }} IN A {{ .Zone }}\"|}|}")]
    public async Task The_names_of_a_key_that_is_not_served_do_not_leave_the_cluster(string key, string text)
    {
        Assert.Equal("ServerFailure", await AskAsync(Map((key, text)), "nas.corp"));
        Assert.Equal("ServerFailure", await AskAsync(Map((key, text), ("all.override", "forward . 192.0.2.9")), "nas.corp"));
        foreach (string top in (string[])["org", "in", "name", "zone", "health"])
        {
            Assert.Equal("asked upstream", await AskAsync(Map((key, text)), "example." + top));
        }
    }

    private static KubeObject Map(params (string Key, string Text)[] data) => KubeObject.From(new JsonObject
    {
        ["data"] = new JsonObject(data.Select(static d => KeyValuePair.Create(d.Key, (JsonNode?)d.Text.Replace('|', '\n')))),
    });

    /// <summary>Asks as the standby server does, which reads the ConfigMap from the state file.</summary>
    private static async Task<string> AskAsync(KubeObject map, string name)
    {
        using MemoryStream file = new();
        new ZoneSnapshot([], [], []) { Custom = map }.Write(file);
        file.Position = 0;
        KnownZone known = new(ZoneSnapshot.Read(file));
        CustomForwarder forwarder = new(() => known.Custom, new ClusterZone("cluster.local", () => known), new Named("upstream"),
            static servers => new Named($"{servers[0]}"), static server => $"{server}" == "10.96.0.10:53", NullLogger.Instance);
        DnsAnswer answer = await forwarder.AskAsync(name, DnsType.A, TestContext.Current.CancellationToken);
        return answer.Answers.SingleOrDefault(record => record.Name == name)?.Data switch
        {
            AddressData found => $"{found.Address}",
            TextData server => "asked " + server.Text,
            _ => $"{answer.Code}",
        };
    }

    private sealed class Named(string server) : IForwarder
    {
        public Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation) =>
            Task.FromResult(new DnsAnswer(DnsCode.NoError, [new DnsRecord(name, DnsType.Txt, 1, new TextData(server))]));
    }
}
