using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Reads the API objects that pods refer to: ConfigMaps, Secrets, tokens and Services. A missing object is returned as null.
/// </summary>
internal interface IObjectSource
{
    Task<KubeObject?> GetAsync(GroupVersionResource resource, string ns, string name, CancellationToken cancellation);

    /// <summary>Refreshes an object in the background, so that a container can restart with it while the API server is away.</summary>
    void Prefetch(GroupVersionResource resource, string ns, string name)
    {
    }

    Task<JsonObject> TokenAsync(string ns, string serviceAccount, JsonObject request, CancellationToken cancellation);

    /// <summary>Lists all services. Waits for the informer to sync, because a container's environment cannot be corrected later.</summary>
    Task<IReadOnlyList<KubeObject>> ServicesAsync(CancellationToken cancellation);

    /// <summary>Lists the services for a static pod, which may be the API server itself: empty while they cannot be read.</summary>
    Task<IReadOnlyList<KubeObject>> KnownServicesAsync(CancellationToken cancellation) => ServicesAsync(cancellation);
}

/// <summary>Reads objects from the API server, through an <see cref="ObjectCache"/>.</summary>
internal sealed class ApiObjectSource(KubeClient client, Informer services, TimeProvider time) : IObjectSource
{
    // Static pods wait for the service list only until this time; a running API server has answered by then.
    private readonly DateTimeOffset _patientUntil = time.GetSteadyNow().AddSeconds(2);
    private readonly ObjectCache _cache = new(client, time);

    public async Task<IReadOnlyList<KubeObject>> ServicesAsync(CancellationToken cancellation)
    {
        await services.WaitForSyncAsync(cancellation);
        return services.List();
    }

    public async Task<IReadOnlyList<KubeObject>> KnownServicesAsync(CancellationToken cancellation)
    {
        if (!services.HasSynced && time.GetSteadyNow() < _patientUntil)
        {
            using CancellationTokenSource done = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            TimeSpan left = _patientUntil - time.GetSteadyNow();
            await await Task.WhenAny(services.WaitForSyncAsync(done.Token), time.DelayAsync(left, done.Token));
            await done.CancelAsync();
        }

        return services.List();
    }

    public Task<KubeObject?> GetAsync(GroupVersionResource resource, string ns, string name, CancellationToken cancellation) =>
        _cache.GetAsync(resource, new ObjectKey(ns, name), cancellation);

    public void Prefetch(GroupVersionResource resource, string ns, string name) => _cache.Prefetch(resource, new ObjectKey(ns, name));

    public async Task<JsonObject> TokenAsync(string ns, string serviceAccount, JsonObject request, CancellationToken cancellation)
    {
        KubeObject answer = await client.CreateAsync(
            Resources.ServiceAccounts, new ObjectKey(ns, serviceAccount), request, RequestOptions.For("token"), cancellation);
        return answer.ToNode();
    }
}

/// <summary>The empty object source of a kubelet without an API server, whose static pods must not refer to API objects.</summary>
internal sealed class NoObjects : IObjectSource
{
    public Task<IReadOnlyList<KubeObject>> ServicesAsync(CancellationToken cancellation) => Task.FromResult<IReadOnlyList<KubeObject>>([]);

    public Task<KubeObject?> GetAsync(GroupVersionResource resource, string ns, string name, CancellationToken cancellation) =>
        Task.FromResult<KubeObject?>(null);

    public Task<JsonObject> TokenAsync(string ns, string serviceAccount, JsonObject request, CancellationToken cancellation) =>
        throw new StatusException(Status.ServiceUnavailable("this kubelet runs without an API server"));
}
