using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;
using Microsoft.Extensions.Logging;

namespace Kapell.Story.Watching;

/// <summary>Lists and watches one resource for the history, and notes a gap whenever it cannot.</summary>
internal sealed class ResourceWatcher(WatchedResource resource, KubeClient client, HistoryFolder history, Recorder recorder,
    TimeProvider time, ILogger log)
{
    private const int PageSize = 20; // a page is copied several times, and should stay off the large object heap
    private static readonly TimeSpan PauseMin = TimeSpan.FromSeconds(2), ListPauseMax = TimeSpan.FromSeconds(30);

    /// <summary>An object of a newly discovered resource that is older than this is recorded as present, not as created.</summary>
    private static readonly TimeSpan DiscoveredWithin = TimeSpan.FromMinutes(1);

    private readonly TaskCompletionSource _tried = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly string _name = Gap.NameOf(resource.Resource.Group, resource.Resource.Resource);
    private WatchedResource _resource = resource;

    /// <summary>Completes when the first list has ended, with or without success.</summary>
    public Task Tried => _tried.Task;

    /// <summary>Records changes until cancelled, or until the API server stops serving this version of the resource.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        string? version = null; // null: a list is due
        DateTimeOffset heardAt = time.GetUtcNow();
        DateTimeOffset? failedAt = null;
        TimeSpan pause = PauseMin;
        while (!cancellation.IsCancellationRequested)
        {
            try
            {
                // Ask before each watch, because the API server may have restarted with another configuration.
                bool isEncrypted = await IsEncryptedAsync(cancellation);
                if (version is not null && isEncrypted != _resource.IsEncrypted)
                {
                    history.Gaps.Add(new Gap(heardAt, null, Gap.Unwatched, _name));
                    version = null;
                }

                _resource = _resource with { IsEncrypted = isEncrypted };
                if (version is null)
                {
                    version = await ListAsync(cancellation);
                    (heardAt, failedAt, pause) = (time.GetUtcNow(), null, PauseMin);
                }

                history.Gaps.Close(name => name == _name);
                _tried.TrySetResult();
                ListOptions options = new() { ResourceVersion = version, Bookmarks = true };
                await foreach (WatchEvent change in client.WatchAsync(_resource.Resource, _resource.Namespace, options, cancellation))
                {
                    Record(change);
                    (version, heardAt, failedAt) = (change.Object.ResourceVersion, time.GetUtcNow(), null);
                }
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                // The CustomResourceDefinition was deleted, or serves other versions now. Watchers finds out which.
                if (recorder.Resources.Contains(_resource.Resource.GroupResource))
                {
                    history.Gaps.Add(new Gap(time.GetUtcNow(), null, Gap.Unlisted, _name));
                }
                else
                {
                    history.Gaps.Close(name => name == _name);
                }

                _tried.TrySetResult();
                return;
            }
            catch (StatusException e) when (e.IsGone && version is not null)
            {
                history.Gaps.Add(new Gap(heardAt, null, Gap.Expired, _name));
                version = null;
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.WatchBroke(log, _name, e.GetBaseException().Message);
                if (version is null || failedAt is not null) // a watch that resumes at the first try loses nothing
                {
                    history.Gaps.Add(new Gap(failedAt ?? time.GetUtcNow(), null, version is null ? Gap.Unlisted : Gap.Unwatched, _name));
                }

                failedAt ??= time.GetUtcNow();
                _tried.TrySetResult();
                await time.DelayAsync(pause, cancellation);
                pause = version is not null ? PauseMin : pause * 2 < ListPauseMax ? pause * 2 : ListPauseMax;
            }
        }
    }

    private void Record(WatchEvent change)
    {
        if (change.Type != WatchEventType.Bookmark)
        {
            recorder.Add(_resource, change.Object, change.Type switch
            {
                WatchEventType.Added => RecordKind.Added, WatchEventType.Deleted => RecordKind.Deleted, _ => RecordKind.Modified,
            });
        }
    }

    /// <summary>Records the differences between the resource's objects and their last recorded states.</summary>
    /// <returns>The revision of the list.</returns>
    private async Task<string> ListAsync(CancellationToken cancellation)
    {
        GroupResource type = _resource.Resource.GroupResource;
        bool hasBegun = history.Begin is not null;
        bool isNew = !history.Collections.Any(c => c.Group == type.Group && c.Resource == type.Resource);
        DateTimeOffset unseenSince = history.Gaps.OpenSince("") ?? time.GetUtcNow(), oldest = unseenSince;
        Dictionary<ObjectKey, string> listed = [];
        ListOptions options = new() { Limit = PageSize };
        KubeList page;
        do
        {
            page = await client.ListPageAsync(_resource.Resource, _resource.Namespace, options, item =>
            {
                DateTimeOffset created = isNew && item.Metadata.Get("creationTimestamp") is { ValueKind: JsonValueKind.String } text
                    && text.TryGetDateTimeOffset(out DateTimeOffset parsed) ? parsed : unseenSince;
                oldest = created < oldest ? created : oldest;
                listed[item.Key] = item.Uid;
                recorder.AddListed(_resource, item,
                    hasBegun && unseenSince - created < DiscoveredWithin ? RecordKind.Added : RecordKind.Present);
                return null;
            }, cancellation);

            options = options with { Continue = page.Continue };
        }
        while (page.Continue.Length > 0);

        recorder.DeleteUnlisted(type, listed);
        if (hasBegun && oldest < unseenSince)
        {
            history.Gaps.Add(new Gap(oldest, time.GetUtcNow(), Gap.Unwatched, _name));
        }

        return page.ResourceVersion;
    }

    /// <summary>Asks whether the store encrypts the resource. Any failure but an upstream API server's 404 stops the recording.</summary>
    private async Task<bool> IsEncryptedAsync(CancellationToken cancellation)
    {
        try
        {
            KubeObject answer = await client.GetPathAsync($"/kapell/encrypted?group={Uri.EscapeDataString(_resource.Resource.Group)}"
                + $"&resource={Uri.EscapeDataString(_resource.Resource.Resource)}", cancellation);
            return answer.Root.Bool("encrypted", absent: true);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return false;
        }
    }
}
