using System.Collections.Concurrent;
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

    Task<JsonObject> TokenAsync(string ns, string serviceAccount, JsonObject request, CancellationToken cancellation);

    /// <summary>Lists all services. Waits for the informer to sync, because a container's environment cannot be corrected later.</summary>
    Task<IReadOnlyList<KubeObject>> ServicesAsync(CancellationToken cancellation);

    /// <summary>Lists the services for a static pod, which may be the API server itself: empty while they cannot be read.</summary>
    Task<IReadOnlyList<KubeObject>> KnownServicesAsync(CancellationToken cancellation) => ServicesAsync(cancellation);
}

/// <summary>
/// Reads objects from the API server through a short-lived cache, so that the containers of a pod and the pods of a Deployment share one
/// request. Serves stale entries while the server is unreachable, so that running pods keep their volumes.
/// </summary>
internal sealed class ApiObjectSource(KubeClient client, Informer services, TimeProvider time) : IObjectSource
{
    private static readonly TimeSpan FreshFor = TimeSpan.FromSeconds(2);
    private const int EntriesMax = 2000;

    // Static pods wait for the service list only until this time; a running API server has answered by then.
    private readonly DateTimeOffset _patientUntil = time.GetUtcNow().AddSeconds(2);
    private readonly ConcurrentDictionary<(GroupVersionResource, string, string), (KubeObject? Object, DateTimeOffset At)> _cache = new();

    public async Task<IReadOnlyList<KubeObject>> ServicesAsync(CancellationToken cancellation)
    {
        await services.WaitForSyncAsync(cancellation);
        return services.List();
    }

    public async Task<IReadOnlyList<KubeObject>> KnownServicesAsync(CancellationToken cancellation)
    {
        if (!services.HasSynced && time.GetUtcNow() < _patientUntil)
        {
            using CancellationTokenSource done = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            await await Task.WhenAny(services.WaitForSyncAsync(done.Token), time.DelayAsync(_patientUntil - time.GetUtcNow(), done.Token));
            await done.CancelAsync();
        }

        return services.List();
    }

    public async Task<KubeObject?> GetAsync(GroupVersionResource resource, string ns, string name, CancellationToken cancellation)
    {
        (GroupVersionResource, string, string) key = (resource, ns, name);
        bool known = _cache.TryGetValue(key, out (KubeObject? Object, DateTimeOffset At) entry);
        if (known && time.GetUtcNow() - entry.At < FreshFor)
        {
            return entry.Object;
        }

        KubeObject? found;
        try
        {
            found = await client.GetAsync(resource, new ObjectKey(ns, name), cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            found = null;
        }
        catch (Exception e) when (known && e is HttpRequestException or TimeoutException)
        {
            return entry.Object;
        }

        if (_cache.Count > EntriesMax)
        {
            _cache.Clear();
        }

        _cache[key] = (found, time.GetUtcNow());
        return found;
    }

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
