using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Kapell.Base;
using Kapell.Differential.Harness;
using Kapell.Kubelet.Probing;
using Kapell.TestKit;

namespace Kapell.Differential.Languages;

/// <summary>Compares the kubelet's HTTP probes with Go's client, set up as upstream's prober: the verdict, and what arrives.</summary>
public sealed class ProbeTests(ITestOutputHelper output)
{
    private static readonly string[][] Headers =
    [
        ["host", "shop.test"], ["accept", "a/b"], ["Accept", ""], ["User-Agent", ""], ["Authorization", "Bearer t"], ["Cookie", "a=b"],
        ["x-many", "1"], ["X-MANY", "2"], ["Content-Length", "7"], ["X-Odd", " ä\tb "], ["Connection", "keep-alive"], ["Referer", "r"],
        ["Accept-Encoding", "gzip"], ["X-Bad", "a\nb"],
    ];

    [Fact]
    public Task Generated_probes_ask_and_judge_as_in_Go()
    {
        string judge = GoJudgeTests.Judge();
        return OwnNetwork.RunAsync(() => CompareAsync(judge));
    }

    private static async Task<string> ProbeAsync(object action, string host, ScriptedServer server) =>
        await HttpCalls.GetAsync(HandlerUse.Probe, JsonSerializer.SerializeToElement(action), host, server.Port, default) switch
        {
            { IsUnknown: true } => "unknown",
            { Warning: true } => "warning",
            { Success: true } => "success",
            _ => "failure",
        };

    private async Task CompareAsync(string judge)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 own = ServingCertificate.Request("CN=pod", ["pod"], key, isAuthority: false)
            .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        SslStreamCertificateContext certificate = SslStreamCertificateContext.Create(own, null, offline: true);
        List<(int Seed, string Ours, string[] Arguments, ScriptedServer ForGo)> cases = [];
        foreach (int seed in Seeds.Range(300))
        {
            // Without stalls, no verdict depends on a timeout.
            Random random = Seeds.RandomOf("probe", seed);
            string[] script = [.. HttpScript.Draw(random).Select(static text => text.Split(HttpScript.Stall)[0])];
            string scheme = random.OneIn(5) ? "https" : "http", host = random.Pick("127.0.0.1", "127.0.0.1", "localhost", "0.0.0.0");
            string path = random.Pick<string>([.. HttpScript.Paths, "health", "http://other.test/a?b", "/a\n"]);
            string[][] headers = [.. random.GetItems(Headers, random.Next(4)), ["user-agent", "probe"]];
            using ScriptedServer server = new(script, certificate);
            object action = new { scheme, path, httpHeaders = headers.Select(static h => new { name = h[0], value = h[1] }) };
            string ours = $"{await ProbeAsync(action, host, server)} {server.Requests}";
            ScriptedServer forGo = new(script, certificate);
            cases.Add((seed, ours, [path, scheme, $"{host}:{forGo.Port}", .. headers.SelectMany(static header => header)], forGo));
        }

        using TestFolder folder = new();
        string file = folder.Write("cases.json", JsonSerializer.Serialize(cases.Select(static one => one.Arguments)));
        string[] verdicts = JsonSerializer.Deserialize<string[]>(await TestProcess.RunAsync(judge, "probe", file))!;
        cases.ForEach(static one => one.ForGo.Dispose());
        string[] differences =
        [
            .. from one in cases.Index()
               let expected = $"{verdicts[one.Index]} {one.Item.ForGo.Requests}"
               where one.Item.Ours != expected
               select $"seed {one.Item.Seed}\n  ours {one.Item.Ours}\n  Go   {expected}",
        ];
        output.WriteLine($"{string.Join(' ', verdicts.CountBy(static verdict => verdict))}; {differences.Length} differ");
        Assert.True(differences.Length == 0, string.Join('\n', differences.Take(20)));
    }
}
