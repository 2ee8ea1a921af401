using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;
using Microsoft.Extensions.Logging;

namespace Kapell.Story.Watching;

/// <summary>Watches one resource for the history, and lists it for the snapshot at the start of each file.</summary>
internal sealed class ResourceWatcher(WatchedResource resource, KubeClient client, Recorder recorder, TimeProvider time, ILogger log)
{
    private const int PageSize = 20; // a page is copied several times, and should stay off the large object heap
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(2);

    /// <summary>The plural of the resource.</summary>
    public string Name => resource.Resource.Resource;

    /// <summary>
    /// True after a watch could not resume (410 Gone). A relist does not report deletions, so the history needs a new file.
    /// <see cref="Watchers"/> resets the flag.
    /// </summary>
    public bool HasMissedChanges { get; set; }

    /// <summary>Records all existing objects of the resource.</summary>
    /// <returns>The revision of the list.</returns>
    public async Task<string> ListAsync(CancellationToken cancellation)
    {
        ListOptions options = new() { Limit = PageSize, MetadataOnly = resource.MetadataOnly };
        while (true)
        {
            KubeList page = await client.ListPageAsync(resource.Resource, resource.Namespace, options, cancellation);
            foreach (KubeObject item in page.Items)
            {
                recorder.Add(resource, item, RecordKind.Present);
            }

            if (page.Continue.Length == 0)
            {
                return page.ResourceVersion;
            }

            options = options with { Continue = page.Continue };
        }
    }

    /// <summary>Records changes until cancelled, or until the API server stops serving the resource.</summary>
    /// <param name="version">The resourceVersion after which the watch starts.</param>
    public async Task FollowAsync(string version, CancellationToken cancellation)
    {
        while (!cancellation.IsCancellationRequested)
        {
            try
            {
                ListOptions options = new() { ResourceVersion = version, Bookmarks = true, MetadataOnly = resource.MetadataOnly };
                await foreach (WatchEvent change in client.WatchAsync(resource.Resource, resource.Namespace, options, cancellation))
                {
                    version = change.Object.ResourceVersion;
                    if (change.Type != WatchEventType.Bookmark)
                    {
                        recorder.Add(resource, change.Object, change.Type switch
                        {
                            WatchEventType.Added => RecordKind.Added, WatchEventType.Deleted => RecordKind.Deleted,
                            _ => RecordKind.Modified,
                        });
                    }
                }
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                return; // the CustomResourceDefinition was deleted
            }
            catch (StatusException e) when (e.IsGone)
            {
                HasMissedChanges = true;
                if (await ListAgainAsync(cancellation) is not { } listed)
                {
                    return;
                }

                version = listed;
            }
            catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
            {
                Log.WatchBroke(log, resource.Resource.Resource, e.GetBaseException().Message);
                await time.DelayAsync(Pause, cancellation);
            }
        }
    }

    /// <returns>The revision of the list; null if the API server has stopped serving the resource.</returns>
    private async Task<string?> ListAgainAsync(CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                return await ListAsync(cancellation);
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                return null;
            }
            catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
            {
                Log.WatchBroke(log, resource.Resource.Resource, e.GetBaseException().Message);
                await time.DelayAsync(Pause, cancellation);
            }
        }
    }
}
