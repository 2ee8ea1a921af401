using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using k8s;
using k8s.Models;
using Kapell.Client.Operators;
using Kapell.Machinery;
using Kapell.Machinery.Patches;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Models;

/// <summary>Implements <see cref="IKubeApi"/> on a <see cref="KubeClient"/>.</summary>
internal sealed record TypedApi : IKubeApi
{
    private const int AttemptsMax = 5;
    private const int PageSize = 500;
    private readonly KubeClient _client;
    private readonly ModelJson _json;
    private readonly RequestOptions _writing;
    private readonly ConcurrentDictionary<GroupVersionResource, bool> _namespaced = [];
    private readonly ConcurrentDictionary<Type, bool> _replacedKinds = [];

    public TypedApi(KubeClient client, string fieldManager, ModelJson json)
    {
        ArgumentNullException.ThrowIfNull(client);
        ArgumentException.ThrowIfNullOrEmpty(fieldManager);
        (_client, _json, Namespace) = (client, json, client.Config.Namespace);

        // Strict validation reports a property that the server's schema lacks, instead of dropping it.
        _writing = new RequestOptions { FieldManager = fieldManager, FieldValidation = "Strict" };
    }

    /// <summary>Null outside of an operator.</summary>
    public DefaultNamespace? Default { get; init; }

    /// <summary>Null outside of an operator.</summary>
    public ILogger? Log { get; init; }

    private string Namespace { get; init; }

    /// <summary>True if <see cref="In"/> has named the namespace.</summary>
    private bool IsChosen { get; init; }

    public IKubeApi In(string ns) => this with { Namespace = ns ?? throw new ArgumentNullException(nameof(ns)), IsChosen = true };

    public async Task<T?> GetAsync<T>(string name, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        ObjectKey key = await KeyAsync<T>(null, name, cancellation).ConfigureAwait(false);
        try
        {
            return Read<T>(await _client.GetAsync(Resource<T>(), key, cancellation).ConfigureAwait(false));
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }

    public async Task<IReadOnlyList<T>> ListAsync<T>(string labelSelector, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        (_, KubeList list) = await ListRawAsync<T>(labelSelector, cancellation).ConfigureAwait(false);
        return [.. list.Items.Select(Read<T>)];
    }

    public async IAsyncEnumerable<KubeChange<T>> WatchAsync<T>(string labelSelector,
        [EnumeratorCancellation] CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        (string ns, KubeList list) = await ListRawAsync<T>(labelSelector, cancellation).ConfigureAwait(false);
        foreach (KubeObject item in list.Items)
        {
            yield return new(WatchEventType.Added, item.Key, () => Read<T>(item));
        }

        // The server ends each watch after some minutes. Bookmarks keep the version of the next one from expiring.
        ListOptions options = new() { LabelSelector = labelSelector, ResourceVersion = list.ResourceVersion, Bookmarks = true };
        while (true)
        {
            await foreach (WatchEvent e in _client.WatchAsync(Resource<T>(), ns, options, cancellation).ConfigureAwait(false))
            {
                options = options with { ResourceVersion = e.Object.ResourceVersion };
                if (e.Type != WatchEventType.Bookmark)
                {
                    yield return new(e.Type, e.Object.Key, () => Read<T>(e.Object));
                }
            }

            await Task.Delay(TimeSpan.FromMilliseconds(100), cancellation).ConfigureAwait(false);
        }
    }

    public async Task<T> CreateAsync<T>(T model, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        JsonObject body = _json.Write(model);
        ObjectKey collection = await KeyAsync<T>(model.Namespace(), "", cancellation).ConfigureAwait(false);
        return Read<T>(await _client.CreateAsync(Resource<T>(), collection, body, _writing, cancellation).ConfigureAwait(false));
    }

    public async Task<T> UpdateAsync<T>(T model, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        ObjectKey key = await KeyOfStoredAsync(model, cancellation).ConfigureAwait(false);
        if (Log is not null && ModelJson.IsCustom(typeof(T)) && _replacedKinds.TryAdd(typeof(T), true))
        {
            OperatorLog.UpdateReplaces(Log, typeof(T).Name);
        }

        return Read<T>(await _client.UpdateAsync(Resource<T>(), key, _json.Write(model), _writing, cancellation).ConfigureAwait(false));
    }

    public Task<T> PatchAsync<T>(T current, Action<T> change, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta> => PatchAsync(current, change, _writing, cancellation);

    public Task<T> PatchStatusAsync<T>(T current, Action<T> change, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta> =>
        PatchAsync(current, change, _writing with { Subresource = "status" }, cancellation);

    public async Task<T> ApplyAsync<T>(T desired, IKubernetesObject<V1ObjectMeta>? owner, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        JsonObject body = owner is null ? _json.Write(desired) : _json.Write(desired).OwnedBy(ModelJson.Identify(owner));
        ArgumentException.ThrowIfNullOrEmpty(desired.Name());
        ObjectKey key = await KeyAsync<T>(body["metadata"].Text("namespace"), desired.Name(), cancellation).ConfigureAwait(false);
        if (key.Namespace.Length == 0 && !string.IsNullOrEmpty(owner?.Namespace()))
        {
            throw new ArgumentException(
                $"an object in a namespace cannot own the cluster-scoped {typeof(T).Name} {key}; delete it in a finalizer", nameof(owner));
        }

        if (owner is not null)
        {
            if (IsChosen && string.IsNullOrEmpty(desired.Namespace()) && Namespace.Length > 0 && key.Namespace.Length > 0
                && key.Namespace != Namespace)
            {
                throw new ArgumentException(
                    $"an owner in {key.Namespace} cannot own an object in {Namespace}; use a finalizer", nameof(owner));
            }

            await RefuseOtherOwnerAsync<T>(key, owner, cancellation).ConfigureAwait(false);
        }

        return Read<T>(await _client.PatchAsync(Resource<T>(), key, PatchKind.Apply, body, _writing with { Force = true }, cancellation)
            .ConfigureAwait(false));
    }

    public async Task<bool> DeleteAsync<T>(string name, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        ArgumentException.ThrowIfNullOrEmpty(name); // without a name, the request would delete the whole collection
        ObjectKey key = await KeyAsync<T>(null, name, cancellation).ConfigureAwait(false);
        try
        {
            await _client.DeleteAsync(Resource<T>(), key, new DeleteOptions { PropagationPolicy = "Background" }, cancellation)
                .ConfigureAwait(false);
            return true;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return false;
        }
    }

    private static GroupVersionResource Resource<T>() => ModelJson.ResourceOf(typeof(T));

    private string NamespaceOf<T>() => IsChosen || Default is null ? Namespace : Default.For(typeof(T), Namespace);

    private T Read<T>(KubeObject stored) => _json.Read<T>(stored.WithoutManagedFields());

    private async Task<T> PatchAsync<T>(T current, Action<T> change, RequestOptions options, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        ArgumentNullException.ThrowIfNull(change);
        ObjectKey key = await KeyOfStoredAsync(current, cancellation).ConfigureAwait(false);
        for (int attempt = 1; ; attempt++)
        {
            JsonObject before = _json.Write(current);
            T changed = _json.Read<T>(KubeObject.From(before));
            change(changed);
            JsonObject after = _json.Write(changed);
            JsonObject patch = MergePatch.Diff(before, after);
            if (ModelJson.IsCustom(typeof(T)) && UnknownFields.ReplacesObjects(patch))
            {
                // A newer release may have stored fields in the list's items. If the object is stale, the precondition below fails.
                KubeObject stored = await ReadForPatchAsync<T>(key, options, cancellation).ConfigureAwait(false);
                patch = MergePatch.Diff(stored.ToNode(), UnknownFields.Carry(stored.ToNode(), before, after)!.AsObject());
            }

            if (patch.Count > 0)
            {
                // A merge patch replaces whole lists, so it needs the version as a precondition.
                patch.ObjectOrNew("metadata")["resourceVersion"] = current.ResourceVersion();
                try
                {
                    return Read<T>(await _client.PatchAsync(Resource<T>(), key, PatchKind.Merge, patch, options, cancellation)
                        .ConfigureAwait(false));
                }
                catch (StatusException e) when (e.IsConflict && attempt < AttemptsMax)
                {
                    // The change runs again below, on the newest state.
                }
            }

            // A change that leaves a stale or already edited object as it is may still change the stored one.
            KubeObject newest = await _client.GetAsync(Resource<T>(), key, cancellation).ConfigureAwait(false);
            if (newest.Uid != current.Uid())
            {
                throw Conflict($"the {typeof(T).Name} {key} was deleted, and another object has taken its name");
            }

            current = Read<T>(newest);
            if (patch.Count == 0 && (attempt > 1 || JsonNode.DeepEquals(_json.Write(current), before)))
            {
                return changed;
            }
        }
    }

    private async Task<KubeObject> ReadForPatchAsync<T>(ObjectKey key, RequestOptions options, CancellationToken cancellation)
    {
        try
        {
            return await _client.GetAsync(Resource<T>(), key, cancellation).ConfigureAwait(false);
        }
        catch (StatusException e) when (e.Code == 403)
        {
            // A role may allow patch without get.
            RequestOptions dry = options with { DryRun = true };
            return await _client.PatchAsync(Resource<T>(), key, PatchKind.Merge, new JsonObject(), dry, cancellation).ConfigureAwait(false);
        }
    }

    private static StatusException Conflict(string message) => new(new Status { Code = 409, Reason = "Conflict", Message = message });

    // One field manager writes for all owners, so the server would let a second owner replace the first.
    private async Task RefuseOtherOwnerAsync<T>(ObjectKey key, IKubernetesObject<V1ObjectMeta> owner, CancellationToken cancellation)
    {
        KubeObject stored;
        try
        {
            stored = await _client.GetAsync(Resource<T>(), key, cancellation).ConfigureAwait(false);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return;
        }

        JsonElement other = stored.Metadata.Items("ownerReferences")
            .FirstOrDefault(r => r.Bool("controller") && r.Text("uid") != owner.Uid());
        if (other.ValueKind == JsonValueKind.Object)
        {
            throw new InvalidOperationException(
                $"the {typeof(T).Name} {key} belongs to another owner, the {other.Text("kind")} {other.Text("name")}; choose another name");
        }
    }

    private async Task<(string Namespace, KubeList List)> ListRawAsync<T>(string labelSelector, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(labelSelector);
        string ns = await IsNamespacedAsync(Resource<T>(), cancellation).ConfigureAwait(false) ? NamespaceOf<T>() : "";
        ListOptions options = new() { LabelSelector = labelSelector, Limit = PageSize };
        return (ns, await _client.ListAsync(Resource<T>(), ns, options, cancellation).ConfigureAwait(false));
    }

    private Task<ObjectKey> KeyOfStoredAsync<T>(T model, CancellationToken cancellation)
        where T : class, IKubernetesObject<V1ObjectMeta>
    {
        ArgumentNullException.ThrowIfNull(model);
        if (model.Metadata is not { Name.Length: > 0, ResourceVersion.Length: > 0 })
        {
            throw new ArgumentException($"the {typeof(T).Name} has no name or no resourceVersion; read it first, or use ApplyAsync");
        }

        return KeyAsync<T>(model.Namespace(), model.Name(), cancellation);
    }

    private async Task<ObjectKey> KeyAsync<T>(string? ns, string name, CancellationToken cancellation)
    {
        if (!await IsNamespacedAsync(Resource<T>(), cancellation).ConfigureAwait(false))
        {
            return new ObjectKey("", name);
        }

        ns = string.IsNullOrEmpty(ns) ? NamespaceOf<T>() : ns;
        return ns.Length > 0 ? new ObjectKey(ns, name)
            : throw new InvalidOperationException($"the {typeof(T).Name} {name} needs a namespace; name it with In(NAMESPACE)");
    }

    // KubernetesClient's classes do not say whether their resource is namespaced; the server's discovery does.
    private async Task<bool> IsNamespacedAsync(GroupVersionResource resource, CancellationToken cancellation)
    {
        if (_namespaced.TryGetValue(resource, out bool known))
        {
            return known;
        }

        JsonElement served = default;
        try
        {
            KubeObject group = await _client.GetPathAsync(resource.BasePath, cancellation).ConfigureAwait(false);
            served = group.Root.Items("resources").FirstOrDefault(r => r.Text("name") == resource.Resource);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // A missing group is reported below, like a missing resource.
        }

        if (served.ValueKind == JsonValueKind.Undefined)
        {
            throw new StatusException(new Status
            {
                Code = 404, Reason = "NotFound",
                Message = $"the API server does not serve {resource.GroupResource} in version {resource.Version}; install its definition",
            });
        }

        return _namespaced[resource] = served.Bool("namespaced");
    }
}
