using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.WebConsole.Cluster;

/// <summary>Lists and watches a resource, keeping only a summary of each object: a large cluster's objects need too much memory.</summary>
/// <typeparam name="T">The type of the summary.</typeparam>
internal sealed class Follower<T>(KubeClient client, GroupVersionResource resource, Func<KubeObject, T> summary, TimeProvider time)
{
    private const int PageSize = 500;
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(2);
    private readonly TaskCompletionSource _tried = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Lock _lock = new(); // guards the fields below
    private SortedDictionary<string, T> _objects = new(StringComparer.Ordinal); // by namespace/name

    /// <summary>The error of the last list or watch; null after a successful list.</summary>
    public string? Trouble { get; private set; }

    /// <summary>Completes when the first list has succeeded or failed. Before that, <see cref="All"/> is empty and meaningless.</summary>
    public Task Tried => _tried.Task;

    public IReadOnlyList<T> All
    {
        get
        {
            lock (_lock)
            {
                return [.. _objects.Values];
            }
        }
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                string version = await ListAsync(stopping);
                Trouble = null;
                _tried.TrySetResult();
                await foreach (WatchEvent change in client.WatchAsync(resource, "",
                    new ListOptions { ResourceVersion = version, Bookmarks = true },
                    stopping))
                {
                    if (change.Type != WatchEventType.Bookmark)
                    {
                        Set(change);
                    }
                }
            }
            catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
            {
                Trouble = e.GetBaseException().Message;
                _tried.TrySetResult();
                await time.DelayAsync(Pause, stopping);
            }
        }
    }

    private async Task<string> ListAsync(CancellationToken cancellation)
    {
        SortedDictionary<string, T> there = new(StringComparer.Ordinal);
        ListOptions options = new() { Limit = PageSize };
        while (true)
        {
            KubeList page = await client.ListPageAsync(resource, "", options, cancellation);
            foreach (KubeObject item in page.Items)
            {
                there[item.Key.ToString()] = summary(item);
            }

            if (page.Continue.Length == 0)
            {
                lock (_lock)
                {
                    _objects = there;
                }

                return page.ResourceVersion;
            }

            options = options with { Continue = page.Continue };
        }
    }

    private void Set(WatchEvent change)
    {
        string key = change.Object.Key.ToString();
        lock (_lock)
        {
            if (change.Type == WatchEventType.Deleted)
            {
                _objects.Remove(key);
            }
            else
            {
                _objects[key] = summary(change.Object);
            }
        }
    }
}
