using System.Net;
using System.Text.Json.Nodes;
using Kapell.Kube.Tests.Client;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>A fake API server with one pod. Each patch replaces the pod's status.</summary>
internal sealed class OnePodServer : HttpMessageHandler
{
    private readonly SemaphoreSlim _patched = new(0);
    private int _seen;
    private long _version = 1;

    public int Patches { get; private set; }

    public KubeObject Pod { get; private set; } = KubeObject.From(new JsonObject());

    /// <summary>Simulates another writer's change and returns the pod. Pass an old <paramref name="version"/> for a stale event.</summary>
    public KubeObject Change(string json, long? version = null)
    {
        JsonObject pod = JsonNode.Parse(json)!.AsObject();
        JsonObject metadata = pod["metadata"] as JsonObject ?? [];
        pod["metadata"] = metadata.Parent is null ? metadata : metadata.DeepClone();
        pod["metadata"]!["uid"] = "u1";
        pod["metadata"]!["resourceVersion"] = (version ?? ++_version).ToString(System.Globalization.CultureInfo.InvariantCulture);
        return KubeObject.From(pod);
    }

    /// <summary>Waits until this many patches have arrived in total.</summary>
    public async Task PatchedAsync(int count)
    {
        for (; _seen < count; _seen++)
        {
            Assert.True(await _patched.WaitAsync(Wait.Deadline, TestContext.Current.CancellationToken));
        }
    }

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        JsonObject patch = JsonNode.Parse(await request.Content!.ReadAsStringAsync(cancellationToken))!.AsObject();
        Pod = Change(new JsonObject { ["status"] = patch["status"]!.DeepClone() }.ToJsonString());
        Patches++;
        _patched.Release();
        return FakeServer.Json(System.Text.Encoding.UTF8.GetString(Pod.Utf8), HttpStatusCode.OK);
    }
}
