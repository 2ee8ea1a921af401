using System.Text.Json.Nodes;
using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests responses that clients expect to equal upstream's.</summary>
public class AnswerTests
{
    private const string Job =
        """{"metadata":{"name":"j"},"spec":{"template":{"spec":{"restartPolicy":"Never","containers":[{"name":"c","image":"a:1"}]}}}}""";

    [Fact]
    public async Task A_job_that_is_deleted_without_a_policy_leaves_its_pods()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post("/apis/batch/v1/namespaces/default/jobs", Job)).Is(201);
        TestAnswer answer = (await server.Send("DELETE", "/apis/batch/v1/namespaces/default/jobs/j", "")).Is(200);
        Assert.Equal("orphan", answer.Json["metadata"]!["finalizers"]![0]!.GetValue<string>());
        Assert.StartsWith("299 - \"child pods are preserved by default when jobs are deleted", answer.Warnings[0],
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("Background")]
    [InlineData("Foreground")]
    public async Task A_job_that_is_deleted_with_a_policy_follows_it(string policy)
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post("/apis/batch/v1/namespaces/default/jobs", Job)).Is(201);
        TestAnswer answer = await server.Send("DELETE", "/apis/batch/v1/namespaces/default/jobs/j?propagationPolicy=" + policy, "");
        Assert.Empty(answer.Warnings);
        string? finalizer = answer.Json["metadata"]?["finalizers"]?[0]?.GetValue<string>();
        Assert.Equal(policy == "Foreground" ? "foregroundDeletion" : null, finalizer);
    }

    [Fact]
    public async Task A_timeout_that_is_no_duration_is_refused()
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer answer = (await server.Get("/api/v1/pods?timeout=invalid")).Is(400);
        Assert.Equal("invalid timeout specified in the request URL - time: invalid duration \"invalid\"", answer.Message);
        (await server.Get("/api/v1/pods?timeout=30s")).Is(200);
    }

    [Theory]
    [InlineData("/apis/authentication.k8s.io/v1alpha7/selfsubjectreviews", 404)]
    [InlineData("/apis/authentication.k8s.io/v1/selfsubjectreviews", 201)]
    [InlineData("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", 201)]
    public async Task A_review_has_one_version(string path, int code)
    {
        await using TestServer server = await TestServer.StartAsync();
        const string Body = """{"spec":{"resourceAttributes":{"verb":"get","resource":"pods"}}}""";
        (await server.Post(path, Body)).Is(code);
        (await server.Post(path, Body, ("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io"))).Is(code == 404 ? 404 : 406);
    }

    [Fact]
    public async Task An_unreadable_object_fails_only_its_own_request()
    {
        await using TestServer server = await TestServer.StartAsync();
        const string Maps = "/api/v1/namespaces/default/configmaps";
        EtcdTxn damage = new([], [new EtcdPut("/registry/configmaps/default/bad"u8.ToArray(), "no object"u8.ToArray())], []);
        await server.Store.TxnAsync(damage, TestContext.Current.CancellationToken);
        (await server.Get(Maps + "/bad")).Is(500);
        (await server.Post(Maps, """{"metadata":{"name":"good"}}""")).Is(201);
        Assert.Equal("good", (await server.Get(Maps)).Is(200).Json["items"]!.AsArray().Single()!["metadata"]!["name"]!.GetValue<string>());
        Assert.Matches("apiserver_request_total\\{verb=\"GET\".*resource=\"configmaps\".*code=\"500\"\\} 1",
            (await server.Get("/metrics")).Text);
    }

    [Fact]
    public async Task Monitoring_and_extension_servers_find_what_they_look_for()
    {
        string authority = Path.GetTempFileName();
        await File.WriteAllTextAsync(authority, "-----BEGIN CERTIFICATE-----");
        await using TestServer server = await TestServer.StartAsync(o => o with { ClientCaFile = authority });
        string metrics = (await server.Get("/metrics")).Is(200).Text;
        Assert.All(
            ["process_cpu_seconds_total", "process_resident_memory_bytes", "process_open_fds", "process_start_time_seconds"],
            name => Assert.Contains($"\n{name} ", metrics, StringComparison.Ordinal));
        JsonNode map = (await server.Get("/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication")).Is(200).Json;
        Assert.Equal("-----BEGIN CERTIFICATE-----", map["data"]!["client-ca-file"]!.GetValue<string>());
        Assert.Matches("^[0-9a-f]{40}$", (await server.Get("/version")).Json["gitCommit"]!.GetValue<string>());
        File.Delete(authority);
    }
}
