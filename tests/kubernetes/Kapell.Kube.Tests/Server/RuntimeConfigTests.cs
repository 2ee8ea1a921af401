using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary><c>--runtime-config</c> switches APIs on and off.</summary>
public sealed class RuntimeConfigTests
{
    private const string Migrations = "/apis/storagemigration.k8s.io/v1beta1/storageversionmigrations";

    [Theory]
    [InlineData("/apis/autoscaling/v1", 200)]
    [InlineData("/apis/autoscaling/v1", 404, "autoscaling/v1=false")]
    [InlineData("/apis/autoscaling/v2", 200, "autoscaling/v1=false")]
    [InlineData("/apis/batch/v1/cronjobs", 404, "batch/v1/cronjobs=false")]
    [InlineData("/apis/batch/v1/jobs", 200, "batch/v1/cronjobs=false")]
    [InlineData("/apis/batch/v1/jobs", 404, "api/ga=false")]
    [InlineData("/apis/batch/v1/jobs", 200, "api/ga=false", "batch/v1=true")]
    [InlineData("/api/v1/pods", 200, "api/all=false")]
    [InlineData("/apis/resource.k8s.io/v1beta2/deviceclasses", 404)]
    [InlineData("/apis/resource.k8s.io/v1beta2/deviceclasses", 200, "api/beta=true")]
    public async Task The_runtime_config_selects_versions_resources_and_stages(string path, int code, params string[] config)
    {
        await using TestServer server = await TestServer.StartAsync(o => o with { RuntimeConfig = new(config) });
        (await server.Get(path)).Is(code);
    }

    [Theory]
    [InlineData("v1=false", "cannot switch off v1")]
    [InlineData("apps/v1=maybe", "must be true or false")]
    public void An_invalid_runtime_config_is_refused(string word, string message) =>
        Assert.Contains(message, Assert.Throws<FlagException>(() => new RuntimeConfig([word])).Message, StringComparison.Ordinal);

    [Fact]
    public void Entries_for_unserved_APIs_are_reported() =>
        Assert.Equal(["batch/v2alpha1"],
            new RuntimeConfig(["batch/v2alpha1=true", "v1=true", "apps/v1/deployments=true"]).Unknown(BuiltinResources.All));

    [Fact]
    public async Task Roles_apply_also_when_the_rbac_API_is_disabled()
    {
        await using TestServer server =
            await TestServer.StartAsync(static o => o with { RuntimeConfig = new(["rbac.authorization.k8s.io/v1=false"]) });
        (await server.Get("/apis/rbac.authorization.k8s.io/v1/clusterroles")).Is(404);
        (await server.Get("/api/v1/pods")).Is(200);
    }

    [Fact]
    public async Task Two_versions_show_one_object()
    {
        await using TestServer server = await TestServer.StartAsync(static o => o with { RuntimeConfig = new(["api/beta=true"]) });
        (await server.Post("/apis/resource.k8s.io/v1beta2/deviceclasses",
            """{"metadata":{"name":"gpu"},"spec":{"selectors":[{"cel":{"expression":"true"}}]}}""")).Is(201);
        foreach (string version in (string[])["resource.k8s.io/v1", "resource.k8s.io/v1beta2"])
        {
            JsonObject found = (await server.Get($"/apis/{version}/deviceclasses/gpu")).Is(200).Json;
            Assert.Equal(version, found["apiVersion"]!.GetValue<string>());
        }
    }

    [Fact]
    public async Task A_finished_migration_cannot_be_reopened()
    {
        await using TestServer server =
            await TestServer.StartAsync(static o => o with { RuntimeConfig = new(["storagemigration.k8s.io/v1beta1"]) });
        Assert.Contains("spec.resource.resource: Required value",
            (await server.Post(Migrations, """{"metadata":{"name":"m"},"spec":{"resource":{"group":"apps"}}}""")).Is(422).Message,
            StringComparison.Ordinal);
        (await server.Post(Migrations, """{"metadata":{"name":"m"},"spec":{"resource":{"group":"apps","resource":"deployments"}}}""")).Is(
            201);
        (await Say("""{"resourceVersion":"7","conditions":[{"type":"Running","status":"True","reason":"R","message":"","lastTransitionTime":"2026-01-02T03:04:05Z"}]}""")).Is(200);
        Assert.Contains("immutable", (await Say("""{"resourceVersion":"8"}""")).Is(422).Message, StringComparison.Ordinal);
        Assert.Contains("cannot both be true", (await Say("""
            {"conditions":[{"type":"Running","status":"True","reason":"R","message":"","lastTransitionTime":"2026-01-02T03:04:05Z"},
             {"type":"Failed","status":"True","reason":"R","message":"","lastTransitionTime":"2026-01-02T03:04:05Z"}]}
            """)).Is(422).Message, StringComparison.Ordinal);
        (await Say("""{"conditions":[{"type":"Succeeded","status":"True","reason":"R","message":"","lastTransitionTime":"2026-01-02T03:04:05Z"}]}""")).Is(200);
        Assert.Contains("stays true", (await Say("""{"conditions":[]}""")).Is(422).Message, StringComparison.Ordinal);

        Task<TestAnswer> Say(string status) =>
            server.Patch($"{Migrations}/m/status", "application/merge-patch+json", $$"""{"status":{{status}}}""");
    }
}
