using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>Reads and writes the objects of one namespace from the test's own process, so that a wait starts no kubectl.</summary>
/// <param name="ns">The namespace. As in the API, an empty one is for cluster-scoped objects, and lists all namespaces.</param>
internal sealed class ClusterApi(KubeClient client, string ns)
{
    private static readonly TimeSpan WaitMax = 4 * Wait.Deadline;

    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    /// <summary>Connects to a lab's API server as its administrator.</summary>
    public static async Task<KubeClient> ConnectAsync(MachineLab lab) =>
        new((await lab.CredentialsAsync()) with { Timeout = WaitMax }, TimeProvider.System);

    /// <summary>Creates the namespace, and waits for the service account that its pods need.</summary>
    public async Task CreateNamespaceAsync()
    {
        await new ClusterApi(client, "").CreateAsync($"apiVersion: v1\nkind: Namespace\nmetadata: {{name: {ns}}}");
        await UntilAsync(Resources.ServiceAccounts, "default", static _ => true);
    }

    /// <summary>Creates the object of each YAML document. An unknown field is an error.</summary>
    public async Task CreateAsync(string manifests)
    {
        RequestOptions strict = new() { FieldValidation = "Strict" };
        foreach (JsonNode manifest in YamlToJson.ConvertAll(Encoding.UTF8.GetBytes(manifests)).OfType<JsonNode>())
        {
            await client.CreateAsync(ResourceOf(KubeObject.From(manifest)), new ObjectKey(ns, ""), manifest, strict, Cancellation);
        }
    }

    public Task<KubeObject> GetAsync(GroupVersionResource resource, string name) =>
        client.GetAsync(resource, new ObjectKey(ns, name), Cancellation);

    public async Task<IReadOnlyList<KubeObject>> ListAsync(GroupVersionResource resource, string labels = "") =>
        (await client.ListAsync(resource, ns, new ListOptions { LabelSelector = labels }, Cancellation)).Items;

    /// <param name="patch">A merge patch as YAML.</param>
    public Task<KubeObject> PatchAsync(GroupVersionResource resource, string name, string patch, string subresource = "")
    {
        byte[] json = YamlToJson.ToUtf8(Encoding.UTF8.GetBytes(patch), out _);
        return client.PatchAsync(resource, new ObjectKey(ns, name), PatchKind.Merge, json, RequestOptions.For(subresource), Cancellation);
    }

    public Task DeleteAsync(GroupVersionResource resource, string name) =>
        client.DeleteAsync(resource, new ObjectKey(ns, name), DeleteOptions.None, Cancellation);

    /// <summary>Waits until the object exists and the condition holds for it.</summary>
    public async Task<KubeObject> UntilAsync(
        GroupVersionResource resource, string name, Func<KubeObject, bool> holds,
        [CallerArgumentExpression(nameof(holds))] string what = "")
    {
        ListOptions named = new() { FieldSelector = $"metadata.name={name}" };
        return (await WatchAsync(resource, named, found => found is [var only] && holds(only), $"{name}: {what}"))[0];
    }

    public Task<IReadOnlyList<KubeObject>> UntilListAsync(
        GroupVersionResource resource,
        Func<IReadOnlyList<KubeObject>, bool> holds,
        string labels = "",
        [CallerArgumentExpression(nameof(holds))] string what = "") =>
        WatchAsync(resource, new ListOptions { LabelSelector = labels }, holds, what);

    public Task UntilGoneAsync(GroupVersionResource resource, string name) => WatchAsync(
        resource, new ListOptions { FieldSelector = $"metadata.name={name}" }, static found => found.Count == 0, $"the end of {name}");

    public Task<KubeObject> UntilReadyAsync(string pod) => UntilAsync(Resources.Pods, pod, static found => found.Is("Ready"));

    /// <summary>Waits for an event about the named object whose message contains the text.</summary>
    public Task UntilEventAsync(string name, string text) => WatchAsync(
        Resources.Events,
        new ListOptions { FieldSelector = $"involvedObject.name={name}" },
        events => events.Any(e => e.Root.Text("message").Contains(text, StringComparison.Ordinal)),
        $"{name}: {text}");

    private static GroupVersionResource ResourceOf(KubeObject manifest)
    {
        string kind = manifest.Kind.ToLowerInvariant();
        string plural = kind[^1] switch
        {
            's' => $"{kind}es",
            'y' => $"{kind[..^1]}ies",
            _ => $"{kind}s",
        };
        string[] version = manifest.ApiVersion.Split('/');
        return new GroupVersionResource(version.Length == 2 ? version[0] : "", version[^1], plural);
    }

    /// <summary>Tries the condition on every state of the selected objects, which are sorted by name.</summary>
    private async Task<IReadOnlyList<KubeObject>> WatchAsync(
        GroupVersionResource resource, ListOptions selection, Func<IReadOnlyList<KubeObject>, bool> holds, string what)
    {
        using CancellationTokenSource deadline = CancellationTokenSource.CreateLinkedTokenSource(Cancellation);
        deadline.CancelAfter(RunLimit.Shorten(WaitMax));
        IReadOnlyList<KubeObject> found = [];
        try
        {
            while (true)
            {
                KubeList list = await client.ListAsync(resource, ns, selection, deadline.Token);
                found = list.Items;
                if (holds(found))
                {
                    return found;
                }

                ListOptions later = selection with { ResourceVersion = list.ResourceVersion };
                await foreach ((WatchEventType type, KubeObject changed) in client.WatchAsync(resource, ns, later, deadline.Token))
                {
                    IEnumerable<KubeObject> others = found.Where(other => other.Key != changed.Key);
                    IEnumerable<KubeObject> all = type == WatchEventType.Deleted ? others : others.Append(changed);
                    found = [.. all.OrderBy(static o => o.Name, StringComparer.Ordinal)];
                    if (holds(found))
                    {
                        return found;
                    }
                }
            }
        }
        catch (OperationCanceledException e) when (!Cancellation.IsCancellationRequested)
        {
            string last = string.Join('\n', found.TakeLast(10).Select(static o => o.WithoutManagedFields().Root));
            throw new TimeoutException($"Timed out waiting for {resource.Resource} {what}\nLast state: {found.Count} objects\n{last}", e);
        }
    }
}
