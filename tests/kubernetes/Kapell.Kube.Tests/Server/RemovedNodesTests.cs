using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>
/// Tests that a removed node's certificate never passes because the list of removed nodes is unknown or stale. The store's list is empty
/// and its watch silent. Approved/Api/authentication.txt has the end of open watches.
/// </summary>
public sealed class RemovedNodesTests : IObjectStore, IDisposable
{
    private const string Refusal = "node n was removed from the cluster at 2026-01-02T00:00:00Z";
    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2026, 1, 3, 0, 0, 0, TimeSpan.Zero));
    private readonly X509Certificate2 _certificate;
    private readonly RemovedNodes _nodes;
    private readonly List<string> _damaged = [];
    private Task<KubeObject?> _answer = RemovedAt("2026-01-02T00:00:00Z");

    public RemovedNodesTests()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        _certificate = new CertificateRequest("CN=system:node:n", key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(_time.GetUtcNow().AddDays(-2), _time.GetUtcNow().AddDays(2));
        _nodes = new RemovedNodes(this, BuiltinResources.All.First(static r => r.Plural == "configmaps"), _time)
        {
            DamagedKeys = () => _damaged,
        };
    }

    public void Dispose() => _certificate.Dispose();

    [Fact]
    public async Task Before_the_first_list_the_store_is_asked()
    {
        Assert.Equal(Refusal, await FaultAsync("GET", "/api/v1/pods"));
        _answer = Task.FromException<KubeObject?>(new StatusException(Status.ServiceUnavailable("no store")));
        await Assert.ThrowsAsync<StatusException>(() => FaultAsync("GET", "/api/v1/pods"));
    }

    [Fact]
    public async Task A_time_that_cannot_be_read_refuses_the_node()
    {
        _answer = RemovedAt("today");
        Assert.NotNull(await FaultAsync("GET", "/api/v1/pods"));
    }

    [Theory]
    [InlineData("POST", "/api/v1/nodes")]
    [InlineData("PATCH", "/api/v1/nodes/n")]
    [InlineData("POST", "/apis/certificates.k8s.io/v1/certificatesigningrequests")]
    public async Task A_removed_node_cannot_return_through_a_server_whose_mirror_lags(string method, string path)
    {
        using CancellationTokenSource stopping = new();
        Task following = _nodes.RunAsync(stopping.Token);
        Assert.Null(await FaultAsync("GET", "/api/v1/pods"));
        Assert.Equal(Refusal, await FaultAsync(method, path));
        await stopping.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => following);
    }

    [Fact]
    public async Task A_list_that_the_mirror_lacks_for_its_damage_admits_no_node()
    {
        using CancellationTokenSource stopping = new();
        Task following = _nodes.RunAsync(stopping.Token);
        _damaged.Add("kube-system/kapell-removed-nodes");
        _answer = Task.FromException<KubeObject?>(new StatusException(Status.InternalError("damaged")));
        await Assert.ThrowsAsync<StatusException>(() => FaultAsync("GET", "/api/v1/pods"));
        await stopping.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => following);
    }

    Task<KubeObject?> IObjectStore.GetAsync(ResourceDefinition resource, ObjectKey key, CancellationToken cancel) => _answer;

    Task<ObjectList> IObjectStore.ListAsync(ResourceDefinition resource, string ns, CancellationToken cancel) =>
        Task.FromResult(new ObjectList([], "1"));

    IAsyncEnumerable<ObjectEvent> IObjectStore.WatchAsync(
        ResourceDefinition resource, string ns, string resourceVersion, CancellationToken cancel) => AsyncEnumerable.Empty<ObjectEvent>();

    Task<KubeObject> IObjectStore.CreateAsync(ResourceDefinition resource, JsonObject obj, CancellationToken cancel) => Write();

    Task<KubeObject> IObjectStore.UpdateAsync(ResourceDefinition resource, ObjectKey key, Preconditions? preconditions,
        Func<JsonObject, JsonObject?> change, CancellationToken cancel) => Write();

    Task<KubeObject> IObjectStore.DeleteAsync(
        ResourceDefinition resource, ObjectKey key, Preconditions? preconditions, CancellationToken cancel) => Write();

    private static Task<KubeObject> Write() => throw new InvalidOperationException("authentication writes nothing");

    private static Task<KubeObject?> RemovedAt(string time) =>
        Task.FromResult<KubeObject?>(YamlObject.Of($"{{metadata: {{name: a}}, data: {{'n': '{time}'}}}}"));

    private Task<string?> FaultAsync(string method, string path)
    {
        DefaultHttpContext context = new();
        context.Features.Set(RequestInfo.Parse(method, path, context.Request.Query));
        return _nodes.FaultOfAsync(context, _certificate, CertificateSubject.Of(_certificate), CancellationToken.None).AsTask();
    }
}
