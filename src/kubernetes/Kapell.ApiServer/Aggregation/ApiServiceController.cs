using System.Collections.Immutable;
using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Client;
using Kapell.Kinds.Resources.ApiRegistration;
using Kapell.Machinery;

namespace Kapell.ApiServer.Aggregation;

/// <summary>
/// Tracks the aggregated APIs and their availability. Also registers an APIService for each locally served group version, because clients
/// look there for a cluster's APIs.
/// </summary>
/// <remarks>Kubernetes: kube-aggregator status/available_controller.go</remarks>
internal sealed class ApiServiceController(
    IObjectStore store, CatalogueSource catalogue, AggregationProxy proxy, AvailabilityMetrics metrics, TimeProvider time)
{
    /// <summary>Group versions with only review resources, which are not stored and so have no resource definition.</summary>
    private static readonly string[] GroupsOfQuestions = ["v1.authentication.k8s.io", "v1.authorization.k8s.io"];

    private const string FailedCheck = "FailedDiscoveryCheck";
    private const string Managed = "kube-aggregator.kubernetes.io/automanaged";
    private static readonly ResourceDefinition Services = ApiServiceResource.Definition;
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(10);
    // The first retry interval while a server has not answered. It doubles up to the usual interval.
    private static readonly TimeSpan FirstPeriod = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);
    private volatile ImmutableDictionary<(string Group,
        string Version), AggregatedApi> _apis = ImmutableDictionary<(string, string), AggregatedApi>.Empty;
    private long _listed; // the revision of the last look's list

    /// <summary>The aggregated API that serves the path; null if the path is served locally.</summary>
    public AggregatedApi? Find(string path)
    {
        if (_apis.IsEmpty)
        {
            return null;
        }

        string[] parts = path.Split('/', 5); // "", apis, GROUP, VERSION, ...
        return parts.Length > 3 && parts[1] == "apis" ? _apis.GetValueOrDefault((parts[2], parts[3])) : null;
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        using CancellationTokenSource own = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        ObjectList list = await store.ListAsync(Services, "", stopping);
        await using IAsyncEnumerator<ObjectEvent> changes = store.WatchAsync(Services, "", list.ResourceVersion, own.Token)
            .GetAsyncEnumerator(own.Token);
        _listed = 0; // a former run may have seen higher revisions, before a restore of the store
        Task<bool> change = NextUnseenAsync(changes);
        TimeSpan next = FirstPeriod;
        ResourceSet? registered = null; // the kinds at the last look; null once an APIService has changed
        try
        {
            while (true)
            {
                stopping.ThrowIfCancellationRequested(); // a cancelled pause ends at once, and WhenAny does not throw
                if (!_apis.IsEmpty || !ReferenceEquals(registered, catalogue.Current.Resources))
                {
                    registered = catalogue.Current.Resources;
                    await LookAsync(stopping);
                }

                TimeSpan pause = _apis.Values.Any(static a => a.Resources is null) && next < Period ? next : Period;
                next = pause * 2;
                if (await Task.WhenAny(change, time.DelayAsync(pause, own.Token)) == change)
                {
                    (next, registered) = (FirstPeriod, null);
                    if (!await change)
                    {
                        return;
                    }

                    change = NextUnseenAsync(changes);
                }
            }
        }
        finally
        {
            await own.CancelAsync();
            await change.ContinueWith(static t => t.Exception, CancellationToken.None, TaskContinuationOptions.None, TaskScheduler.Default);
        }
    }

    /// <summary>Waits for a change that came after the last look's list, since each look checks every aggregated server.</summary>
    /// <returns>False if the watch has ended.</returns>
    private async Task<bool> NextUnseenAsync(IAsyncEnumerator<ObjectEvent> changes)
    {
        while (await changes.MoveNextAsync())
        {
            if (long.Parse(changes.Current.ResourceVersion, CultureInfo.InvariantCulture) > Volatile.Read(ref _listed))
            {
                return true;
            }
        }

        return false;
    }

    private async Task LookAsync(CancellationToken stopping)
    {
        ObjectList list = await store.ListAsync(Services, "", stopping);
        Volatile.Write(ref _listed, long.Parse(list.ResourceVersion, CultureInfo.InvariantCulture));
        await KeepOwnAsync(list.Items, stopping);
        ImmutableDictionary<(string,
            string), AggregatedApi>.Builder found = ImmutableDictionary.CreateBuilder<(string, string), AggregatedApi>();
        Dictionary<string, bool> available = [];
        foreach (KubeObject service in list.Items.Where(static s => !s.IsDeleting))
        {
            available[service.Name] = true;
            if (AggregatedApi.Of(service) is { } api)
            {
                (found[(api.Group, api.Version)], available[service.Name]) = await CheckAsync(service, api, stopping);
            }
        }

        metrics.Checked(available, FailedCheck);
        // AggregatedApi is a record, so != compares its fields.
        bool changed = found.Count != _apis.Count || found.Any(f => _apis.GetValueOrDefault(f.Key) != f.Value);
        if (changed)
        {
            // Update discovery before the routes: a client that has reached an aggregated API must find it in discovery too.
            catalogue.Aggregate([.. found.Values.Where(static a => a.Resources is not null)]);
        }

        _apis = found.ToImmutable();
    }

    /// <summary>
    /// Fetches an aggregated API's discovery document and updates its Available condition. On failure the last known resources are kept.
    /// </summary>
    private async Task<(AggregatedApi Api, bool Answers)> CheckAsync(KubeObject service, AggregatedApi api, CancellationToken stopping)
    {
        AggregatedApi? before = _apis.GetValueOrDefault((api.Group, api.Version));
        using CancellationTokenSource patience = new(Patience, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, patience.Token);
        string reason = "Passed", message = "all checks passed";
        try
        {
            JsonObject resources = await proxy.GetAsync(api, $"/apis/{api.Group}/{api.Version}", either.Token);
            bool same = before?.Resources is { } known && JsonNode.DeepEquals(known, resources);
            api = api with { Resources = same ? before!.Resources : resources };
        }
        catch (Exception e) when (e is StatusException || (e is OperationCanceledException && !stopping.IsCancellationRequested))
        {
            (reason, message) = (FailedCheck, "failing or missing response from the service: " + e.Message);
            api = api with { Resources = before?.Resources };
        }

        await SayAsync(service, reason == "Passed" ? "True" : "False", reason, message, stopping);
        return (api, reason == "Passed");
    }

    private async Task SayAsync(KubeObject service, string status, string reason, string message, CancellationToken stopping)
    {
        if (service.Status.Items("conditions")
            .Any(c => c.Text("type") == "Available" && c.Text("status") == status && c.Text("reason") == reason))
        {
            return;
        }

        try
        {
            await store.UpdateAsync(Services, service.Key, new Preconditions(service.Uid), o =>
            {
                o["status"] = new JsonObject { ["conditions"] = new JsonArray(Condition(status, reason, message)) };
                return o;
            }, stopping);
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The APIService was deleted or recreated; the next check sees that.
        }
    }

    private JsonObject Condition(string status, string reason, string message) => new()
    {
        ["type"] = "Available", ["status"] = status, ["reason"] = reason, ["message"] = message,
        ["lastTransitionTime"] = KubeTime.Format(time.GetUtcNow()),
    };

    private async Task KeepOwnAsync(IReadOnlyList<KubeObject> there, CancellationToken stopping)
    {
        ILookup<string, ResourceDefinition> served = catalogue.Current.Resources.All.Where(static r => r.Group != Services.Group)
            .ToLookup(static r => r.Version + "." + r.Group);
        HashSet<string> wanted = [.. served.Select(static g => g.Key), .. GroupsOfQuestions];
        foreach (KubeObject gone in there.Where(s => !wanted.Contains(s.Name) && s.Labels.ContainsKey(Managed) && !s.Spec.Has("service")))
        {
            await store.DeleteAsync(Services, gone.Key, new Preconditions(gone.Uid), stopping);
        }

        HashSet<string> names = [.. there.Select(static s => s.Name)];
        foreach (string name in wanted.Where(n => !names.Contains(n)))
        {
            int dot = name.IndexOf('.', StringComparison.Ordinal);
            bool isCustom = served[name].Any(static r => r.Custom is not null);
            try
            {
                await store.CreateAsync(Services, new JsonObject
                {
                    ["metadata"] = new JsonObject { ["name"] = name,
                        ["labels"] = new JsonObject { [Managed] = isCustom ? "true" : "onstart" } },
                    ["spec"] = new JsonObject
                    {
                        ["group"] = name[(dot + 1)..], ["version"] = name[..dot], ["groupPriorityMinimum"] = isCustom ? 1000 : 17000,
                        ["versionPriority"] = isCustom ? 100 : 15,
                    },
                    ["status"] = new JsonObject { ["conditions"] = new JsonArray(
                        Condition("True", "Local", "Local APIServices are always available")) },
                }, stopping);
            }
            catch (StatusException e) when (e.IsAlreadyExists)
            {
                // All API servers race to create the same APIService.
            }
        }
    }
}
