using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.Base;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the audit webhook backend.</summary>
public sealed class AuditWebhookTests : IDisposable
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-audit-");
    private readonly List<string[]> _batches = []; // also serves as its own lock

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task Batches_are_sent_when_full_or_old_enough_and_the_rest_when_the_server_stops()
    {
        await using (TestServer server = await StartAsync("--audit-webhook-batch-max-size=3", "--audit-webhook-truncate-enabled",
            "--audit-webhook-truncate-max-event-size=2000"))
        {
            for (int i = 0; i < 4; i++)
            {
                (await server.Post(Maps,
                    $$$"""{"metadata":{"name":"c{{{i}}}"},"data":{"a":"{{{(i == 0 ? new string('x', 3000) : "b")}}}"}}""")).Is(201);
            }

            await server.Until(() => server.Get("/livez"), _ => Task.FromResult(Batches() >= 2));
            Assert.Equal(["c0 False", "c1 True", "c2 True"], _batches[0]); // the large event was sent without its objects
            Assert.Equal(["c3 True"], _batches[1]);
            (await server.Post(Maps, """{"metadata":{"name":"last"}}""")).Is(201);
            Assert.Equal(2, Batches());
        }

        Assert.Equal(["last True"], _batches[2]);
    }

    [Theory]
    [InlineData("blocking", 201)]
    [InlineData("blocking-strict", 500)]
    public async Task Blocking_modes_send_the_event_before_the_response_and_the_strict_one_fails_without_it(string mode, int code)
    {
        await using TestServer server = await StartAsync("--audit-webhook-mode=" + mode);
        (await server.Post(Maps, """{"metadata":{"name":"a"}}""")).Is(201);
        Assert.Equal(["a True"], Assert.Single(_batches, static b => b[0].EndsWith("True", StringComparison.Ordinal)));

        server.Backends.Webhook = _ => throw new InvalidOperationException("closed");
        Task<TestAnswer> asked = server.Post(Maps, """{"metadata":{"name":"b"}}""");
        await server.Until(() => server.Get("/livez"), _ => Task.FromResult(asked.IsCompleted));
        TestAnswer answer = (await asked).Is(code);
        Assert.Equal(code == 500 ? "Internal error occurred: failed to store audit event" : "", answer.Message);
        Assert.Contains(server.Log.Lines, static l => l.Contains("1 audit records are lost", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("invalid argument \"never\"", "--audit-webhook-mode=never")]
    [InlineData("--audit-webhook-batch-max-size must be a positive number", "--audit-webhook-config-file=f",
        "--audit-webhook-batch-max-size=0")]
    [InlineData("must be greater than", "--audit-webhook-config-file=f", "--audit-webhook-truncate-max-batch-size=1")]
    public void Invalid_flags_are_refused(string why, params string[] flags) =>
        Assert.Contains(why, Assert.Throws<FlagException>(() => Read(flags)).Message, StringComparison.Ordinal);

    private static AuditWebhookOptions? Read(params string[] flags)
    {
        ApiServerFlags all = new();
        all.Set.Parse(["--etcd-servers=http://127.0.0.1:1", "--audit-policy-file=p", .. flags]);
        return all.ToOptions().AuditWebhook;
    }

    private int Batches()
    {
        lock (_batches)
        {
            return _batches.Count;
        }
    }

    private async Task<TestServer> StartAsync(params string[] flags)
    {
        string policy = Path.Combine(_folder.FullName, "policy.yaml");
        bool isBatch = !flags[0].Contains("mode", StringComparison.Ordinal);
        await File.WriteAllTextAsync(policy, """
            {apiVersion: audit.k8s.io/v1, kind: Policy, omitStages: [@], rules: [{level: Request, verbs: [create], resources: [{group: "", resources: [configmaps]}], namespaces: [default]}]}
            """.Replace("@", isBatch ? "RequestReceived" : "", StringComparison.Ordinal), TestContext.Current.CancellationToken);
        AuditWebhookOptions options =
            Read(["--audit-webhook-config-file=" + TestKubeconfig.Write(_folder), "--audit-webhook-initial-backoff=10ms", .. flags])!;
        TestServer server = await TestServer.StartAsync(o => o with { AuditPolicyFile = policy, AuditWebhook = options });
        server.Backends.Webhook = list =>
        {
            Assert.Equal("EventList audit.k8s.io/v1", $"{list["kind"]} {list["apiVersion"]}");
            string[] records = [.. list["items"]!.AsArray().Select(static i => Shown(i!))];
            lock (_batches)
            {
                _batches.Add(records);
            }

            return new JsonObject();
        };
        return server;
    }

    private static string Shown(JsonNode record) =>
        $"{record["requestObject"]?["metadata"]!["name"] ?? record["objectRef"]!["name"] ?? "c0"} {record["requestObject"] is not null}";
}
