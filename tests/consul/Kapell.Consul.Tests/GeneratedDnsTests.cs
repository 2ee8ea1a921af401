using System.Text.Json;
using Kapell.Transport.Names;

namespace Kapell.Consul.Tests;

/// <summary>Asks our agent and Consul's generated DNS questions about the same generated catalog.</summary>
public sealed class GeneratedDnsTests(ITestOutputHelper output)
{
    private const int Nodes = 12, Services = 12, LargeSet = 80;
    private readonly Random _random = Draws.Seeded();

    [Theory]
    [InlineData("udp_answer_limit = 3")]
    [InlineData("""
        udp_answer_limit = 2, enable_truncate = true, only_passing = true, enable_additional_node_meta_txt = false, a_record_limit = 20
        node_ttl = "7s", service_ttl { "*" = "5s", "s1*" = "6s", "s2" = "8s" }, soa { min_ttl = 9 }, allow_stale = false
        """)]
    public async Task Questions_get_the_records_that_Consul_gives(string dns)
    {
        string consul = TestAgent.Peer;
        await using TestAgent recursor = await TestAgent.DevAsync("domain = \"test\"");
        await recursor.PutAsync("catalog/register", """{"Node":"far","Address":"192.0.2.200"}""");
        string settings = $$"""
            alt_domain = "alt.example", recursors = ["127.0.0.1:{{recursor.DnsPort}}"], dns_config { recursor_timeout = "60s", {{dns}} }
            """;
        await using TestAgent ours = await TestAgent.DevAsync(settings), theirs = await TestAgent.DevAsync(settings, consul);
        string[] catalog = [.. Catalog().Select(static item => JsonSerializer.Serialize(item))];
        await Task.WhenAll(FillAsync(ours, catalog), FillAsync(theirs, catalog));
        List<string> differences = [];
        int count = Draws.Count(600), answered = 0;
        for (int i = 0; i < count; i++)
        {
            (string name, DnsType type) = Question();
            string transport = _random.Any("tcp", "tcp", "udp", "edns");
            DnsExchange ourAnswer = await DnsExchange.AskAsync(ours, name, type, transport);
            string actual = Show(ourAnswer, name, type, transport);
            string expected = Show(await DnsExchange.AskAsync(theirs, name, type, transport), name, type, transport);
            answered += Math.Sign(ourAnswer.Answers.Length);
            differences.AddRange(actual == expected ? [] : [$"{type} {name} {transport}\n  ours   {actual}\n  Consul {expected}"]);
        }

        output.WriteLine($"{count} questions, {answered} with records, {differences.Count} differ");
        Assert.True(differences.Count == 0, string.Join('\n', differences.Take(25)));
    }

    private static async Task FillAsync(TestAgent agent, string[] catalog)
    {
        await agent.UntilAsync("health/service/consul", static a => a.Text.Contains("serfHealth", StringComparison.Ordinal));
        foreach (string registration in catalog)
        {
            await agent.PutAsync("catalog/register", registration);
        }

        const string Query = """{"Name":"q","Service":{"Service":"s1"},"DNS":{"TTL":"3s"}}""";
        Assert.Equal(200, (await agent.SendAsync("POST", "query", Query)).Status);
    }

    private static string Show(DnsExchange response, string name, DnsType type, string transport)
    {
        // Consul adds addresses of a type that was not asked for, which resolvers discard, and then omits the SOA of an empty answer.
        DnsRecord[] answers = [.. response.Answers.Where(r => r.Data is not AddressData || r.Type == type || type == DnsType.Any)];
        DnsRecord[] others = [.. response.Others.Where(r => r.Type != DnsType.Soa || response.Code != DnsCode.NoError)];
        bool isLarge = name.Contains("large", StringComparison.OrdinalIgnoreCase);
        if ((isLarge && answers is [{ Type: DnsType.A or DnsType.Srv }, ..]) || (transport == "udp" && answers.Length > 1))
        {
            // Each program picks its own part of a set that does not fit.
            int unresolved = answers.Count(r => r.Data is ServiceData service && response.Others.All(o => o.Name != service.Target));
            string number = (transport == "udp" && type == DnsType.Srv) || transport == "edns" ? "some" : $"{answers.Length}";
            return $"{number} records, {unresolved} without an address, truncated: {response.IsTruncated}";
        }

        // Consul 1.7.3 names its first domain in answers for the other; later releases do not.
        return $"{response.Code} [{DnsExchange.Show(answers)}] [{DnsExchange.Show(others)}]"
            .Replace("alt.example", "consul", StringComparison.Ordinal);
    }

    private IEnumerable<object> Catalog()
    {
        string Status() => _random.Maybe("warning", "critical") ?? "passing";
        yield return new { Node = "host", Address = "192.0.2.100" };
        for (int i = 0; i < Nodes; i++)
        {
            yield return new
            {
                Node = _random.Any("x", "X") + i,
                Address = _random.Maybe($"2001:db8::1:{i}", "far.node.test") ?? $"192.0.2.{i}",
                TaggedAddresses = _random.Maybe<object>(new { lan_ipv6 = $"2001:db8::2:{i}" }, new { lan_ipv4 = $"192.0.2.{50 + i}" }),
                NodeMeta = _random.Maybe(new Dictionary<string, string> { [_random.Any("a", "rfc1035-a")] = _random.Any("b=`c", "ä") }),
                Check = new { Name = "node", Status = Status() },
            };
        }

        for (int i = 0; i < 3 * Services; i++)
        {
            object ipv6 = new { Address = $"2001:db8::4:{i}", Port = 6 }, ipv4 = new { Address = $"198.51.100.{100 + i}", Port = 4 };
            object service = new
            {
                ID = $"i{i}",
                Service = $"s{_random.Next(Services)}",
                Tags = _random.GetItems<string>(["a", "B", "a.b"], 2),
                Address = _random.Any("", "", $"198.51.100.{i}", $"2001:db8::3:{i}", "far.node.test"),
                TaggedAddresses = _random.Maybe<object>(new { lan_ipv6 = ipv6 }, new { lan_ipv4 = ipv4, wan = ipv6 }),
                Port = 1000 + i,
                Weights = new { Passing = _random.Next(1, 9), Warning = _random.Next(3) },
            };
            object check = new { Name = $"c{i}", ServiceID = $"i{i}", Status = Status() };
            yield return new { Node = $"x{_random.Next(Nodes)}", SkipNodeUpdate = true, Service = service, Check = check };
        }

        (string Name, string Address)[] special =
        [
            ("inner", "host.node.consul"), ("self", "self.service.consul"), ("same", "192.0.2.100"), ("lost", "none.node.test."),
            .. Enumerable.Range(0, LargeSet).Select(static i => ("large", $"203.0.113.{i}")),
        ];
        foreach ((string name, string address) in special)
        {
            yield return new { Node = "host", SkipNodeUpdate = true, Service = new { ID = address, Service = name, Address = address } };
        }
    }

    private (string Name, DnsType Type) Question()
    {
        if (_random.Next(20) == 0)
        {
            return ($"{_random.Next(Nodes)}.{_random.Any("2.0.192", "100.51.198")}.in-addr.arpa", DnsType.Ptr);
        }

        string service = _random.Maybe("large", "large", "inner", "self", "same", "lost", "none") ?? $"s{_random.Next(Services)}";
        string subject = _random.Next(10) switch
        {
            0 => $"{_random.Any("a", "b", "a.b", "none")}.{service}.service",
            1 => $"_{service}._{_random.Any("tcp", "udp", "a")}.service",
            2 or 3 => $"x{_random.Next(Nodes + 1)}.node",
            4 => _random.Any("q.query", "none.query", "c0000201.addr", "zz.addr", "service", "a.b", service + ".connect"),
            _ => service + ".service",
        };
        string name = $"{subject}{_random.Maybe(".dc1")}.{_random.Maybe("alt.example") ?? "consul"}";
        DnsType type = _random.Next(5) == 0 ? _random.Any(DnsType.Txt, DnsType.Mx, DnsType.Cname, DnsType.Soa, DnsType.Ns, DnsType.Any)
            : _random.Any(DnsType.A, DnsType.Aaaa, DnsType.Srv);

        // Consul notices only in lowercase that a service's address is its own name, and otherwise answers with a loop.
        return (_random.Next(8) == 0 && service != "self" ? name.ToUpperInvariant() : name, type);
    }
}
