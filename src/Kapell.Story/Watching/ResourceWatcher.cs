using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;
using Microsoft.Extensions.Logging;

namespace Kapell.Story.Watching;

/// <summary>Follows one resource, and lists it where a file of the history begins.</summary>
internal sealed class ResourceWatcher(WatchedResource resource, KubeClient client, Recorder recorder, TimeProvider time, ILogger log)
{
    private const int PageSize = 20; // a page is in memory several times, and should stay out of the large object heap
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(2);

    /// <summary>The plural of the resource.</summary>
    public string Name => resource.Resource.Resource;

    /// <summary>
    /// True after a watch that could not resume. A list does not name the objects that were deleted meanwhile: only a new file of the
    /// history ends them. Its owner resets it.
    /// </summary>
    public bool HasMissedChanges { get; set; }

    /// <summary>Records all objects that are there.</summary>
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

    /// <summary>Records changes until the resource is gone.</summary>
    /// <param name="version">Where to begin.</param>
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
                return; // a definition that was deleted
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

    /// <returns>The revision of the list; null when the resource is gone.</returns>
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
