using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>The cache of a resource that the API server may not serve or may forbid. Empty until the resource can be listed.</summary>
internal sealed class OptionalInformer(GroupVersionResource resource, KubeClient client, InformerFactory informers, TimeProvider time)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);
    private volatile Informer? _informer;

    public GroupVersionResource Resource => resource;

    public bool IsServed => _informer is not null;

    public KubeObject? Get(ObjectKey key) => _informer?.Get(key);

    public IReadOnlyList<KubeObject> List() => _informer?.List() ?? [];

    /// <summary>Creates the informer if the resource can be listed. Retries while the server is unreachable or fails.</summary>
    public async Task ProbeAsync(CancellationToken stopping)
    {
        while (_informer is null)
        {
            try
            {
                await client.ListPageAsync(resource, "", new ListOptions { Limit = 1, MetadataOnly = true }, stopping);
                _informer = informers.For(resource);
            }
            catch (StatusException e) when (e.Code is 403 or 404)
            {
                return; // an older server's roles do not name the resource, so it answers 403 before it could answer 404
            }
            catch (Exception e) when (!stopping.IsCancellationRequested
                && e is StatusException or HttpRequestException or TimeoutException or IOException)
            {
                await time.DelayAsync(RetryPause, stopping);
            }
        }
    }

    /// <summary>Adds a handler as soon as the resource is served, for which it probes once a minute.</summary>
    public async Task FollowAsync(InformerHandler handler, CancellationToken stopping)
    {
        while (_informer is null)
        {
            await time.DelayAsync(Pause, stopping);
            await ProbeAsync(stopping);
        }

        _informer.AddHandler(handler);
    }
}
