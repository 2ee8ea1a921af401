using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Machinery;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class StatusManagerTests
{
    /// <summary>
    /// After a restart the first status may have no address while the API server still has the old one. Each address list must be replaced
    /// as a whole, or the old address stays beside the new one and the status is refused.
    /// </summary>
    [Fact]
    public async Task Addresses_replace_those_that_the_server_has()
    {
        using Server server = new();
        using KubeClient client = new(new RestConfig { Server = new Uri("http://127.0.0.1:1") }, server, TimeProvider.System);
        StatusManager manager = new(client, TimeProvider.System, NullLogger.Instance);
        Pod pod = PodFixtures.Pod("{}", status: """{"podIPs":[{"ip":"10.244.0.2"}]}""");
        manager.Set(pod, new JsonObject { ["phase"] = "Running" });
        await manager.FlushAsync(pod.Uid, TestContext.Current.CancellationToken);
        manager.Set(pod, new JsonObject
        {
            ["phase"] = "Running",
            ["hostIPs"] = new JsonArray(new JsonObject { ["ip"] = "192.0.2.2" }),
            ["podIPs"] = new JsonArray(new JsonObject { ["ip"] = "10.244.0.3" }),
        });
        await manager.FlushAsync(pod.Uid, TestContext.Current.CancellationToken);
        Assert.Equal(2, server.Patches.Count);
        JsonElement status = JsonElement.Parse(server.Patches[1]).GetProperty("status");
        Assert.Equal("""[{"$patch":"replace"},{"ip":"10.244.0.3"}]""", status.GetProperty("podIPs").GetRawText());
        Assert.Equal("""[{"$patch":"replace"},{"ip":"192.0.2.2"}]""", status.GetProperty("hostIPs").GetRawText());
    }

    /// <summary>While a node is unreachable, the node controller marks its pods not ready, although the pods have not changed.</summary>
    [Fact]
    public async Task A_status_that_another_writer_changed_is_sent_again()
    {
        using OnePodServer server = new();
        using KubeClient client = new(new RestConfig { Server = new Uri("http://127.0.0.1:1") }, server, TimeProvider.System);
        FakeTimeProvider clock = new();
        StatusManager manager = new(client, clock, NullLogger.Instance);
        using CancellationTokenSource stop = new();
        Task running = manager.RunAsync(stop.Token);
        Pod pod = PodFixtures.Pod("{}");
        manager.Set(pod, JsonNode.Parse(
            """{"phase":"Running","conditions":[{"type":"Ready","status":"True","reason":null}]}""")!.AsObject());
        await server.PatchedAsync(1);

        // No resend for a stale event of the kubelet's own patch, or for another writer's metadata or condition.
        manager.Compare(pod.Uid, server.Change("""{"status":{"phase":"Pending"}}""", version: 1));
        manager.Compare(pod.Uid,
            server.Change("""{"metadata":{"labels":{"a":"b"}},"status":{"phase":"Running","conditions":[{"type":"Ready","status":"True"},{"type":"Gate","status":"True"}]}}"""));
        await manager.FlushAsync(pod.Uid, TestContext.Current.CancellationToken);
        Assert.Equal(1, server.Patches);

        KubeObject silent = server.Change("""{"status":{"phase":"Running","conditions":[{"type":"Ready","status":"False"}]}}""");
        manager.Compare(pod.Uid, silent);
        await server.PatchedAsync(2);
        Assert.Equal("True", server.Pod.Status.Items("conditions").Single().Text("status"));

        // Repeated overwrites are repaired too, but rate limited.
        manager.Compare(pod.Uid, server.Change("""{"status":{"phase":"Running","conditions":[{"type":"Ready","status":"False"}]}}"""));
        await manager.FlushAsync(pod.Uid, TestContext.Current.CancellationToken);
        Assert.Equal(2, server.Patches);
        clock.Advance(TimeSpan.FromSeconds(11));
        await server.PatchedAsync(3);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
    }

    [Fact]
    public async Task A_restored_status_is_corrected_though_the_first_patch_changed_nothing()
    {
        static KubeObject At(int version, string phase) => YamlObject.Of(
            $"{{metadata: {{name: web, namespace: default, uid: u1, resourceVersion: '{version}'}}, status: {{phase: {phase}}}}}");
        Pod pod = new(At(9, "Running")) { IsFromApi = true };
        using Server server = new() { Answer = pod.Object.Root.GetRawText() };
        using KubeClient client = new(new RestConfig { Server = new Uri("http://127.0.0.1:1") }, server, TimeProvider.System);
        StatusManager manager = new(client, TimeProvider.System, NullLogger.Instance);
        manager.Set(pod, new JsonObject { ["phase"] = "Running" });
        await manager.FlushAsync(pod.Uid, TestContext.Current.CancellationToken);

        manager.Compare(pod.Uid, At(5, "Pending"));
        await manager.FlushAsync(pod.Uid, TestContext.Current.CancellationToken);

        Assert.Equal(2, server.Patches.Count);
    }

    private sealed class Server : HttpMessageHandler
    {
        public List<string> Patches { get; } = [];

        public string Answer { get; init; } =
            """{"apiVersion":"v1","kind":"Pod","metadata":{"name":"web","namespace":"default","uid":"u1"}}""";

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Patches.Add(await request.Content!.ReadAsStringAsync(cancellationToken));
            return new HttpResponseMessage(HttpStatusCode.OK)
            {
                Content = new StringContent(Answer, Encoding.UTF8, "application/json"),
            };
        }
    }
}
