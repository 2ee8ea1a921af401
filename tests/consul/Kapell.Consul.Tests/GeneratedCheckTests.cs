using System.Net;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.TestKit;

namespace Kapell.Consul.Tests;

/// <summary>Runs generated checks on our agent and on Consul's, and compares verdicts, outputs and the requests that arrive.</summary>
public sealed class GeneratedCheckTests(ITestOutputHelper output)
{
    private const int ChecksAtOnce = 25;
    private readonly Random _random = Draws.Seeded();

    [Fact]
    public Task Checks_ask_and_judge_as_in_Consul()
    {
        string consul = TestAgent.Peer;
        return OwnNetwork.RunAsync(async () =>
        {
            await CompareAsync(consul, "");
            await CompareAsync(consul, "enable_agent_tls_for_checks = true\ncheck_output_max_size = 6000");
        });
    }

    private static string Show(JsonNode? check, ScriptedServer server)
    {
        if (check?["Output"]?.ToString() is not { Length: > 0 } text)
        {
            return check is null ? "refused" : "";
        }

        // Errors have each program's own words, and we leave a URL's password out. Go 1.13 fails at a redirect without a location.
        int status = text.IndexOf(": ", StringComparison.Ordinal);
        bool isResponse = text.StartsWith("HTTP ", StringComparison.Ordinal) && !text.Contains(" Moved Output", StringComparison.Ordinal);
        return $"{check["Type"]} {check["Status"]}{(isResponse ? text[status..] : "")}\n{server.Requests}";
    }

    // A busy machine can make a probe miss its short timeout, so a check repeats until both agents agree.
    private static async Task UntilEqualAsync(TestAgent[] agents, List<Case> open, List<string> verdicts)
    {
        List<string> differences = [];
        await Wait.UntilAsync(async () =>
        {
            JsonNode[] all = await Task.WhenAll(agents.Select(static async agent => (await agent.GetAsync("agent/checks")).Json));
            differences.Clear();
            foreach (Case one in open.ToArray())
            {
                string ours = Show(all[0][one.Name], one.Servers[0]), theirs = Show(all[1][one.Name], one.Servers[1]);
                if (ours.Length == 0 || ours != theirs)
                {
                    differences.Add($"{one.Text}\n  ours   {ours}\n  Consul {theirs}");
                    continue;
                }

                open.Remove(one);
                verdicts.Add(ours.Split(':', '\n')[0]);
                await Task.WhenAll(agents.Select(agent => agent.SendAsync("PUT", "agent/check/deregister/" + one.Name)));
            }

            return open.Count == 0;
        }, () => string.Join('\n', differences), what: "equal results");
    }

    private async Task CompareAsync(string consul, string settings)
    {
        using TestAuthority authority = new();
        using X509Certificate2 forAgent = authority.Serving("n1"), forHost = authority.Serving("localhost", "127.0.0.1");
        SslStreamCertificateContext[] certificates =
            Array.ConvertAll([forAgent, forHost], static one => SslStreamCertificateContext.Create(one, null, offline: true));
        await using TestWebServer plain = await TestWebServer.StartAsync(null, TestWebServer.GrpcHealthAsync);
        await using TestWebServer secure = await TestWebServer.StartAsync(forAgent, TestWebServer.GrpcHealthAsync);
        await using TestAgent files = new("files", "");
        settings = $"{authority.Issue(files, "server")}enable_script_checks = true\ncheck_update_interval = \"0s\"\n{settings}";
        await using TestAgent ours = await TestAgent.DevAsync(settings), theirs = await TestAgent.DevAsync(settings, consul);
        TestAgent[] agents = [ours, theirs];
        List<string> verdicts = [];
        foreach (int[] batch in Enumerable.Range(0, Draws.Count(75)).Chunk(ChecksAtOnce))
        {
            List<Case> cases = [];
            foreach (int number in batch)
            {
                string[] script = HttpScript.Draw(_random);
                string json = Draw($"c{number}", script, plain.Port, secure.Port).ToJsonString();
                SslStreamCertificateContext certificate = _random.Any(certificates);
                IPAddress? address = json.Contains("[::1]", StringComparison.Ordinal) ? IPAddress.IPv6Loopback : null;
                if (address is not null) // For Consul, /etc/hosts decides whether localhost has an IPv6 address.
                {
                    script = Array.ConvertAll(script, static text => text.Replace("localhost", "[::1]", StringComparison.Ordinal));
                }

                ScriptedServer[] servers = [new(script, certificate, address), new(script, certificate, address)];
                string shown = JsonSerializer.Serialize(script.Select(static text => text[..Math.Min(text.Length, 200)]));
                cases.Add(new Case($"c{number}", $"{json} {shown}", servers));
                await Task.WhenAll(agents.Zip(servers, (agent, to) => agent.SendAsync("PUT", "agent/check/register", to.WithPort(json))));
            }

            await UntilEqualAsync(agents, [.. cases], verdicts);
            cases.ForEach(static one => Array.ForEach(one.Servers, static server => server.Dispose()));
        }

        output.WriteLine(string.Join(' ', verdicts.CountBy(static verdict => verdict)));
        Assert.Contains("http passing", verdicts);
    }

    private JsonObject Draw(string name, string[] script, int grpcPort, int secureGrpcPort)
    {
        string host = _random.Any("127.0.0.1", "127.0.0.1", "localhost", "", "0.0.0.0", "[::]", "[::1]", "[::ffff:127.0.0.1]", "LocalHost");
        string grpcHost = host.Length > 0 ? host : "localhost"; // Without a host, ours passes and Consul's fails.
        bool usesTls = _random.Next(4) == 0;
        object kind = _random.Next(10) switch
        {
            0 => new { TCP = host + (_random.Maybe("", ":99999", ":PORT/x", ":nothing") ?? ":PORT") },
            1 => new
            {
                GRPC = $"{grpcHost}:{(usesTls ? secureGrpcPort : grpcPort)}{_random.Maybe("/", "/a.b/c", "/down")}",
                GRPCUseTLS = usesTls,
            },
            2 => new { Args = new[] { "sh", "-c", $"echo said; exit {_random.Next(4)}" }, Shell = _random.Maybe("/bin/false") },
            _ => DrawHttp(usesTls ? "https" : _random.Maybe("HTTP", "http", "http", "tcp") ?? "http", host),
        };
        bool stalls = script[^1].EndsWith(HttpScript.Stall, StringComparison.Ordinal);
        JsonObject check = JsonSerializer.SerializeToNode(kind)!.AsObject();
        check["Name"] = name;
        check["Interval"] = _random.Next(40) == 0 ? "0s" : "1s";
        check["Timeout"] = stalls ? "2s" : "100s";
        check["TLSSkipVerify"] = _random.Next(2) == 0;
        check["Status"] = _random.Maybe("passing", "warning");
        check["OutputMaxSize"] = _random.Maybe(3, 100, 5000);
        check["SuccessBeforePassing"] = _random.Maybe(stalls ? 1 : 1000);
        check["FailuresBeforeCritical"] = _random.Maybe(stalls ? 1 : 1000);
        return check;
    }

    private object DrawHttp(string scheme, string host)
    {
        string[][] headers =
        [
            ["Host", "shop.test"], ["Accept", "a/b"], ["Accept", ""], ["User-Agent", "mine"], ["Authorization", "Bearer t"],
            ["Cookie", "a=b"], ["x-many", "1", "2"], ["Content-Type", "a/b"], ["Content-Length", "77"], ["X-Odd", " ä\tb "],
            ["Connection", "keep-alive"], ["X-Empty", ""], ["X-None"], [_random.Any("X-Bad", "X Bad"), _random.Any("a", "a\nb")],
        ];
        return new
        {
            HTTP = $"{scheme}://{_random.Maybe("u:p@", "u@", ":p@", "u%40:p+%3A@", "u:p@q@")}{host}:PORT{_random.Any(HttpScript.Paths)}",
            Method = _random.Maybe("POST", "PUT", "HEAD", "OPTIONS", "DELETE", "get", "A B"),
            Body = _random.Maybe("{}", "ä"),
            Header = _random.GetItems(headers, _random.Next(4)).DistinctBy(static h => h[0])
                .ToDictionary(static h => h[0], static h => h[1..]),
            TCP = _random.Next(20) == 0 ? "127.0.0.1:PORT" : null,
        };
    }

    /// <param name="Servers">The target of our agent, and that of Consul's.</param>
    private sealed record Case(string Name, string Text, ScriptedServer[] Servers);
}
