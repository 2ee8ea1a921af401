using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.Client;
using Kapell.Kinds.CustomResources;
using Kapell.Kinds.Resources.ApiExtensions;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Server;

/// <summary>
/// The CRD controller: accepts the names of CRDs, serves their resources, and cleans up after their deletion. Every API server runs it on
/// the same objects, so all serve the same resources. A broken CRD does not affect the others.
/// </summary>
internal sealed class CrdController(IObjectStore store, CatalogueSource catalogue,
    Func<ResourceDefinition, ObjectKey, CancellationToken, Task> delete, TimeProvider time, ILogger log)
{
    private static readonly ResourceDefinition Definitions = CustomResourceDefinitionResource.Definition;
    private static readonly TimeSpan RetryAfter = TimeSpan.FromSeconds(2);
    private readonly SortedSet<string> _unsettled = new(StringComparer.Ordinal); // the CRDs whose status could not be written
    private readonly SortedDictionary<string, JsonObject> _known = new(StringComparer.Ordinal);
    private readonly Dictionary<string, Served> _served = new(StringComparer.Ordinal);
    private readonly DefinitionCleaner _cleaner = new(store, delete, time, log);
    private readonly TaskCompletionSource _first = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes when all CRDs that existed at startup are served.</summary>
    public Task WaitForFirstAsync(CancellationToken cancellation) => _first.Task.WaitAsync(cancellation);

    public async Task RunAsync(CancellationToken stopping)
    {
        ObjectList list = await store.ListAsync(Definitions, "", stopping);
        _known.Clear();
        foreach (KubeObject crd in list.Items)
        {
            _known[crd.Name] = crd.ToNode();
        }

        Serve();
        _first.TrySetResult();
        foreach (string name in _known.Keys.ToArray())
        {
            await SettleAsync(name, stopping);
        }

        using CancellationTokenSource watching = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        await using IAsyncEnumerator<ObjectEvent> changes =
            store.WatchAsync(Definitions, "", list.ResourceVersion, watching.Token).GetAsyncEnumerator(watching.Token);
        Task<bool> change = changes.MoveNextAsync().AsTask();
        Task? retry = null;
        try
        {
            while (true)
            {
                retry ??= _unsettled.Count > 0 ? time.DelayAsync(RetryAfter, watching.Token) : null;
                if (retry is not null && await Task.WhenAny(retry, change) == retry)
                {
                    await retry;
                    retry = null;
                    await SettleAgainAsync(stopping);
                    continue;
                }

                if (!await change)
                {
                    return;
                }

                await FollowAsync(changes.Current, stopping);
                change = changes.MoveNextAsync().AsTask();
            }
        }
        finally
        {
            // An enumerator cannot be disposed while it waits.
            await watching.CancelAsync();
            await Task.WhenAny(change);
        }
    }

    private async Task SettleAgainAsync(CancellationToken stopping)
    {
        string[] names = [.. _unsettled.Where(_known.ContainsKey)];
        _unsettled.Clear();
        foreach (string name in names)
        {
            await SettleAsync(name, stopping);
        }
    }

    private async Task FollowAsync(ObjectEvent e, CancellationToken stopping)
    {
        if (e.Object is not { } crd)
        {
            return;
        }

        if (e.Type == ObjectEventType.Deleted)
        {
            _known.Remove(crd.Name);
            Serve();
            // The deleted CRD's names are free: retry the CRDs of its group whose names were not accepted.
            foreach (string other in _known.Where(
                k => k.Value.Object("spec").Text("group") == crd.Spec.Text("group") && !DefinitionNames.AreAccepted(k.Value))
                .Select(k => k.Key).ToArray())
            {
                await SettleAsync(other, stopping);
            }
        }
        else if (!IsOutdated(crd))
        {
            _known[crd.Name] = crd.ToNode();
            Serve();
            await SettleAsync(crd.Name, stopping);
        }
    }

    /// <summary>
    /// True for a change that came before this controller's own last write. It may lack Established, and would end the resource's watches.
    /// </summary>
    private bool IsOutdated(KubeObject crd) => _known.TryGetValue(crd.Name, out JsonObject? known)
        && long.TryParse(known.Object("metadata").Text("resourceVersion"), out long revision) && long.Parse(crd.ResourceVersion) < revision;

    private void Serve()
    {
        bool changed = false;
        List<CancellationTokenSource> retired = [];
        foreach (string gone in _served.Keys.Where(k => !_known.ContainsKey(k)).ToArray())
        {
            retired.Add(_served[gone].Retirement);
            changed |= _served.Remove(gone);
        }

        foreach ((string name, JsonObject crd) in _known)
        {
            JsonObject? metadata = crd.Object("metadata");
            bool isTerminating = metadata.Has("deletionTimestamp");
            string names = crd.Object("status").Object("acceptedNames")?.ToJsonString() ?? "";
            // Deletion increments the generation without changing the spec, so that increment is subtracted.
            string version = $"{metadata.Text("uid")} {metadata.LongOrNull("generation") - (isTerminating ? 1 : 0)} {names} "
                + $"{CustomDefinitions.IsEstablished(crd)}";
            Served? known = _served.GetValueOrDefault(name);
            if (known?.Version == version && known.IsTerminating == isTerminating)
            {
                continue;
            }

            if (known is not null && known.Version != version)
            {
                retired.Add(known.Retirement);
            }

            IReadOnlyList<ResourceDefinition> served = [];
            try
            {
                served = CustomDefinitions.IsEstablished(crd) ? CustomDefinitions.Of(crd) : [];
            }
            catch (Exception e) when (e is FormatException or ArgumentException or InvalidOperationException or Cel.CelException)
            {
                HttpLog.DefinitionFailed(log, name, e);
            }

            _served[name] = new Served(version, isTerminating, served, known?.Version == version ? known.Retirement : new());
            changed = true;
        }

        if (changed)
        {
            catalogue.Serve([.. _served.Values.SelectMany(static s => s.Resources.Select(r => (r, s.Retirement.Token)))]);
        }

        retired.ForEach(static r => r.Cancel()); // after the catalogue: a client that watches again gets the new definition
    }

    private async Task SettleAsync(string name, CancellationToken stopping)
    {
        JsonObject crd = _known[name];
        try
        {
            if (crd.Object("metadata").Has("deletionTimestamp"))
            {
                if (DefinitionCleaner.IsAwaitedBy(crd))
                {
                    _cleaner.Begin(crd, stopping);
                }

                return;
            }

            string group = crd.Object("spec").Text("group");
            JsonObject[] others = [.. _known.Where(k => k.Key != name && k.Value.Object("spec").Text("group") == group)
                .Select(k => k.Value)];
            // Serve the resource before writing Established: a client that waits for that condition creates objects at once.
            JsonObject soon = crd.DeepClone().AsObject();
            DefinitionNames.Settle(soon, others, time.GetUtcNow());
            if (JsonNode.DeepEquals(soon["status"], crd["status"]))
            {
                return; // an attempt to update would read the whole definition from the store, and compare it
            }

            _known[name] = soon;
            Serve();
            KubeObject settled = await store.UpdateAsync(Definitions, new ObjectKey("", name),
                new Preconditions(crd.Object("metadata").Text("uid")), current =>
            {
                JsonObject before = current.DeepClone().AsObject();
                DefinitionNames.Settle(current, others, time.GetUtcNow());
                ManagedFields.OnUpdate(before, current, "kube-apiserver", current.Text("apiVersion"), "status", time.GetUtcNow(),
                    BuiltinSchemas.Set.Get(CustomResourceDefinitionResource.Definition.SchemaName));
                return current;
            }, stopping);
            _known[name] = settled.ToNode();
            Serve();
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The CRD was deleted or recreated; the watch delivers that event.
        }
        catch (StatusException e)
        {
            HttpLog.DefinitionFailed(log, name, e);
            _unsettled.Add(name);
            _known[name] = crd;
            Serve();
        }
    }

    /// <param name="Retirement">
    /// Cancelled to end the resource's watches. They continue while the CRD terminates, and see the deletions.
    /// </param>
    private sealed record Served(
        string Version, bool IsTerminating, IReadOnlyList<ResourceDefinition> Resources, CancellationTokenSource Retirement);
}
