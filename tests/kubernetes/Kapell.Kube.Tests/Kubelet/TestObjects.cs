using System.Collections.Concurrent;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Kubelet;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>The API objects that pods refer to, supplied by the test.</summary>
internal sealed class TestObjects : IObjectSource
{
    private readonly ConcurrentDictionary<(GroupVersionResource, string), KubeObject> _objects = new();

    /// <summary>The saved tokens of a kubelet without a client certificate, which saves none.</summary>
    public static SavedTokens NoSavedTokens =>
        new(new KubeletOptions { NodeName = "n", RootDir = "/", PodLogsDir = "", RuntimeEndpoint = "" }, node: null, new TestLog());

    /// <summary>The handler of TokenRequests.</summary>
    public Func<JsonObject, JsonObject> Token { get; set; } = _ => new JsonObject { ["status"] = new JsonObject { ["token"] = "token" } };

    public void Set(GroupVersionResource resource, string name, string json) =>
        _objects[(resource, name)] = new KubeObject(Encoding.UTF8.GetBytes(json));

    public Task<KubeObject?> GetAsync(GroupVersionResource resource, string ns, string name, CancellationToken cancellation) =>
        Task.FromResult(_objects.GetValueOrDefault((resource, name)));

    public Task<JsonObject> TokenAsync(string ns, string serviceAccount, JsonObject request, CancellationToken cancellation) =>
        Task.FromResult(Token(request));

    public Task<IReadOnlyList<KubeObject>> ServicesAsync(CancellationToken cancellation) => Task.FromResult<IReadOnlyList<KubeObject>>([]);
}
