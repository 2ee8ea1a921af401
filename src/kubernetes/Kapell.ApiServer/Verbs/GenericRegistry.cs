using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Kinds;
using Kapell.Kinds.Resources;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Implements create and update for any <see cref="ResourceDefinition"/>. Delete is in <see cref="Deletion"/>.</summary>
/// <remarks>Kubernetes: apiserver/pkg/registry/generic/registry/store.go, endpoints/handlers</remarks>
internal sealed class GenericRegistry(
    IAuthorizer authorizer, AdmissionChain admission, EtcdStorage storage, StoreMirror mirror, FieldOwnership ownership,
    Func<ResourceSet> served, Func<int, int> randomBelow)
{
    private const int GeneratedNameAttempts = 8;
    private static readonly FieldPath MetadataPath = FieldPath.New("metadata");

    /// <summary>
    /// Computes the desired object from the stored one (null if absent). May run several times, and must not change the stored one.
    /// </summary>
    public delegate IndexedObject Produce(IndexedObject? current);

    /// <param name="request">The request. If it has a <c>Name</c> (create by PUT), the object's name must match.</param>
    /// <param name="obj">The decoded and defaulted object, which this method modifies.</param>
    public async Task<StoredObject> CreateAsync(VerbRequest request, IndexedObject obj)
    {
        ResourceDefinition definition = request.Definition;
        ObjectMetaView metadata = obj.Metadata;
        ObjectMeta.SetKind(obj, definition);
        ObjectMeta.WipeSystemFields(metadata);
        ObjectMeta.EnsureNamespace(metadata, definition, request.Namespace);
        request.Warn(ObjectMeta.DropOwnersSaidTwice(metadata));
        if (request.Name.Length > 0)
        {
            CheckName(request, metadata);
        }

        ownership.OnWrite(request, null, obj);
        AdmissionRequest admitted = request.Admission(AdmissionOperation.Create, metadata.Name.Text, obj, null);
        try
        {
            return await CreateAdmittedAsync(request, admitted);
        }
        catch
        {
            await AdmissionChain.UndoAsync(admitted);
            throw;
        }
    }

    /// <summary>
    /// Updates an object by compare-and-swap and retries on conflict, like upstream's GuaranteedUpdate. <c>Created</c> is true if the
    /// object did not exist.
    /// </summary>
    /// <param name="createIfAbsent">True for apply, and for PUT on kinds that allow create-on-update.</param>
    public async Task<(StoredObject Object, bool Created)> UpdateAsync(VerbRequest request, bool createIfAbsent, Produce produce)
    {
        ResourceDefinition definition = request.Definition;
        // The cached object may be stale, so a failure on it is retried once if etcd has another.
        // Kubernetes: apiserver/pkg/storage/etcd3/store.go origStateIsCurrent
        // A dry run has no compare-and-swap that would prove the cached object current.
        StoredObject? current = request.DryRun ? null : mirror.Checked(definition)?.Get(EtcdStorage.KeyOf(request.Namespace, request.Name));
        bool stale = current is not null;
        if (current is not null)
        {
            await storage.ConvertAsync(definition, [current], request.Cancel);
        }

        current ??= await storage.GetAsync(definition, request.Namespace, request.Name, request.Cancel);
        while (true)
        {
            if (current is null)
            {
                if (!createIfAbsent)
                {
                    throw new StatusException(Status.NotFound(definition.GroupResource, request.Name));
                }

                (current, bool created) = await CreateOrFindAsync(request, produce(null));
                if (created)
                {
                    return (current, true);
                }
            }

            StoredObject tried = current;
            StatusException? refusal = null;
            try
            {
                StoredObject view = current.ViewFor(definition);
                if (await PrepareUpdateAsync(request, view, current, produce) is not { } update)
                {
                    if (!stale)
                    {
                        return (view, false);
                    }
                }
                else
                {
                    // No retry after a failed write: it may have reached etcd anyway, and a second attempt could apply a patch twice.
                    stale = false;
                    (StoredObject? done, StoredObject? found) = await WriteAsync(request, current, update);
                    if (done is not null)
                    {
                        return (done.ViewFor(definition), false);
                    }

                    current = found;
                    continue;
                }
            }
            catch (StatusException e) when (stale)
            {
                refusal = e;
            }

            // The refusal or the no-op was based on the cached object, and stands only if etcd has the same.
            current = await storage.GetAsync(definition, request.Namespace, request.Name, request.Cancel);
            stale = false;
            if (current is { IsStale: false } && current.Json.AsSpan().SequenceEqual(tried.Json))
            {
                if (refusal is not null)
                {
                    throw refusal;
                }

                return (current.ViewFor(definition), false);
            }
        }
    }

    /// <summary>Creates the object of an update. If another request has just done so, returns that object for the update.</summary>
    private async Task<(StoredObject Object, bool Created)> CreateOrFindAsync(VerbRequest request, IndexedObject wanted)
    {
        if (request.FieldsAreTracked && wanted.Metadata.Uid.Text is { Length: > 0 } uid)
        {
            // An apply with a UID targets an existing object; creating one would resurrect a deleted object.
            throw new StatusException(Status.Conflict(request.Definition.GroupResource, request.Name,
                $"uid mismatch: the provided object specified uid {uid}, and no existing object was found"));
        }

        await DemandCreateAsync(request);
        try
        {
            return (await CreateAsync(request, wanted), true);
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            if (await storage.GetAsync(request.Definition, request.Namespace, request.Name, request.Cancel) is not { } found)
            {
                throw;
            }

            return (found, false);
        }
    }

    /// <summary>Authorizes the verb create for an update or patch that is about to create its object.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/update.go withAuthorization</remarks>
    private async Task DemandCreateAsync(VerbRequest request)
    {
        ResourceDefinition definition = request.Definition;
        AuthorizationAttributes create = new()
        {
            User = request.User, Verb = "create", Group = definition.Group, Version = definition.Version, Resource = definition.Plural,
            Namespace = request.Namespace, Name = request.Name,
        };
        if (!(await authorizer.AuthorizeAsync(create, request.Cancel)).Allowed)
        {
            throw new StatusException(Status.Forbidden(definition.GroupResource, request.Name, create.Denial()));
        }
    }

    private async Task<(StoredObject? Done, StoredObject? Found)> WriteAsync(
        VerbRequest request, StoredObject current, AdmissionRequest admitted)
    {
        IndexedObject next = admitted.New!;
        ResourceDefinition definition = request.Definition;
        try
        {
            if (request.DryRun)
            {
                return (current.Preview(next), null);
            }

            if (IsFinished(definition, next))
            {
                // The update removed the last finalizer of a terminating object, so the object is deleted.
                // Kubernetes: apiserver/pkg/registry/generic/registry/store.go deleteWithoutFinalizers
                (long revision, StoredObject? other) =
                    await storage.RemoveAsync(definition, request.Namespace, request.Name, current.Revision, request.Cancel);
                await (revision > 0 ? admission.CommitAsync(request, admitted.Old!, null) : AdmissionChain.UndoAsync(admitted));
                return revision > 0 ? (current.Preview(next).At(revision), null) : (null, other);
            }

            (StoredObject? written, StoredObject? found) = await storage.ReplaceAsync(
                definition, request.Namespace, request.Name, StoredZeros.Kept(current, next), current.Revision, request.Cancel);
            await (written is null ? AdmissionChain.UndoAsync(admitted) : admission.CommitAsync(request, admitted.Old!, next));

            return (written, found);
        }
        catch
        {
            await AdmissionChain.UndoAsync(admitted);
            throw;
        }
    }

    /// <summary>Computes the object that an update asks for, with the owners of its fields.</summary>
    private IndexedObject Wanted(VerbRequest request, IndexedObject old, long revision, Produce produce)
    {
        ResourceDefinition definition = request.Definition;
        IndexedObject next = produce(old);
        ObjectMetaView metadata = next.Metadata;
        ObjectMetaView oldMetadata = old.Metadata;
        CheckName(request, metadata);
        ObjectMeta.SetKind(next, definition);
        ObjectMeta.EnsureNamespace(metadata, definition, request.Namespace);
        CheckVersion(request, metadata, revision);
        ObjectMeta.CarryOver(metadata, oldMetadata);
        if (metadata.Uid.Text != oldMetadata.Uid.Text)
        {
            // The UID is a precondition only in a PUT. A patch is refused here, because some strategies restore the metadata.
            if (request.IsPatch)
            {
                throw new StatusException(Status.Invalid(definition.GroupVersionKind.GroupKind, request.Name,
                    [FieldError.Invalid(MetadataPath.Child("uid"), metadata.Uid.Text, "field is immutable")]));
            }

            string key = $"{storage.Prefix}{definition.StorageKey}/{EtcdStorage.KeyOf(request.Namespace, request.Name)}";
            throw new StatusException(Status.Conflict(definition.GroupResource, request.Name,
                $"StorageError: invalid object, Code: 4, Key: {key}, ResourceVersion: 0, AdditionalErrorMsg: Precondition failed: UID in "
                    + $"precondition: {metadata.Uid.Text}, UID in object meta: {oldMetadata.Uid.Text}"));
        }

        if (!request.IsPatch)
        {
            request.Warn(ObjectMeta.DropOwnersSaidTwice(metadata));
        }

        request.Subresource?.Convert?.Invoke(next);
        ownership.OnWrite(request, old, next);
        request.Warn(ObjectMeta.DropOwnersSaidTwice(next.Metadata)); // the manager of a patch owns its duplicates
        return next;
    }

    /// <summary>Runs admission and validation for an update. Returns null if the update is a no-op.</summary>
    /// <param name="current">The stored object in the request's version.</param>
    /// <param name="stored">The stored object in its storage version.</param>
    private async Task<AdmissionRequest?> PrepareUpdateAsync(
        VerbRequest request, StoredObject current, StoredObject stored, Produce produce)
    {
        ResourceDefinition definition = request.Definition;
        IndexedObject old = current.Index(definition);
        ResourceSet resources = served();
        request.Versions = resources.OtherVersionsOf(definition).Any() ? new ManagerVersions(request, resources, storage.Converter!) : null;
        IndexedObject Compute() => Wanted(request, old, current.Revision, produce);
        IndexedObject next = request.Versions is { } versions ? await versions.RunAsync(Compute) : Compute();
        ObjectMetaView oldMetadata = old.Metadata;
        AdmissionRequest admitted = request.Admission(AdmissionOperation.Update, request.Name, next, old);
        try
        {
            await admission.MutateAsync(admitted, request.Cancel);
            next = admitted.New!;
            List<FieldError> errors = UpdateRules.Apply(request, next, old);
            if (request.Subresource is null or { View: not null })
            {
                request.Warnings.AddRange(MetadataWarnings.Of(definition, next.Metadata, oldMetadata).Except(request.Warnings));
                bool sameSpec = oldMetadata.Generation.OrNull > 0
                    && next.Metadata.Generation.OrNull == oldMetadata.Generation.OrNull;
                request.Warnings.AddRange(sameSpec || definition.Warn is null ? [] : definition.Warn(next).Except(request.Warnings));
            }

            if (errors.Count > 0)
            {
                throw new StatusException(Status.Invalid(definition.GroupVersionKind.GroupKind, request.Name, errors));
            }

            await admission.ValidateAsync(admitted, request.Cancel);
            admitted.Warnings.ForEach(request.Warn);
            StoredZeros.DropFromUpdate(definition, stored, next);

            // An unchanged object keeps its form, as in a storage migration; but not in an apply, whose result tools compare.
            bool isUnchanged = !request.FieldsAreTracked && NoOpUpdate.Is(next, old);
            if (!isUnchanged && (AddNulls(definition, next) || request.FieldsAreTracked))
            {
                isUnchanged = NoOpUpdate.Is(next, old);
            }

            old.Pack();
            if (isUnchanged && !stored.IsStale && !IsFinished(definition, next) && !IsOfOldVersion(definition, stored))
            {
                next.Pack();
                return null;
            }

            return admitted;
        }
        catch
        {
            await AdmissionChain.UndoAsync(admitted);
            throw;
        }
    }

    private async Task<StoredObject> CreateAdmittedAsync(VerbRequest request, AdmissionRequest admitted)
    {
        ResourceDefinition definition = request.Definition;
        await admission.MutateAsync(admitted, request.Cancel);
        IndexedObject obj = admitted.New!;
        new Normalization(stored: null).Apply(definition, obj, subresource: "");
        ObjectMetaView metadata = obj.Metadata;
        metadata.Uid.Set(Uuids.Next());
        metadata.CreationTimestamp.Set(KubeTime.Format(request.Now));
        string generateName = metadata.GenerateName.Text;
        bool generated = metadata.Name.Text.Length == 0 && generateName.Length > 0;
        IndexedObject? unnamed = generated && definition.RepeatsName ? obj.Copy() : null;
        for (int attempt = 1; ; attempt++)
        {
            if (attempt > 1 && unnamed is not null)
            {
                obj = unnamed.Copy();
            }

            if (generated)
            {
                obj.Metadata.Name.Set(ObjectMeta.GenerateName(generateName, randomBelow));
            }

            if (attempt == 1 || unnamed is not null)
            {
                definition.BeforeCreate?.Invoke(obj, request.Facts);
            }

            string name = obj.Metadata.Name;
            if (attempt == 1)
            {
                await ValidateNewAsync(request, admitted, obj, name);
            }

            try
            {
                return await StoreNewAsync(request, obj, name);
            }
            catch (StatusException e) when (e.IsAlreadyExists && generated)
            {
                // Retry with another generated name, up to a limit (KEP-4420).
                if (attempt >= GeneratedNameAttempts)
                {
                    throw new StatusException(e.Status with
                    {
                        Message = $"{e.Message}, the server was not able to generate a unique name for the object", RetryAfterSeconds = 1,
                    });
                }
            }
        }
    }

    private async ValueTask ValidateNewAsync(VerbRequest request, AdmissionRequest admitted, IndexedObject obj, string name)
    {
        ResourceDefinition definition = request.Definition;
        List<FieldError> errors =
            ObjectMetaValidation.Validate(obj.Metadata, definition.Namespaced, ObjectMeta.NameCheckOf(definition));
        ObjectMeta.KubeFinalizers(errors, obj.Metadata, definition);
        errors.AddRange(definition.Check?.Invoke(obj) ?? []);
        errors.AddRange(definition.CheckCreate?.Invoke(obj) ?? []);
        if (errors.Count > 0)
        {
            throw new StatusException(Status.Invalid(definition.GroupVersionKind.GroupKind, name, errors));
        }

        request.Warnings.AddRange(MetadataWarnings.Of(definition, obj.Metadata, default));
        request.Warnings.AddRange(definition.Warn?.Invoke(obj) ?? []);
        await admission.ValidateAsync(admitted, request.Cancel);
        admitted.Warnings.ForEach(request.Warn);
    }

    private async Task<StoredObject> StoreNewAsync(VerbRequest request, IndexedObject obj, string name)
    {
        ResourceDefinition definition = request.Definition;
        AddNulls(definition, obj);
        if (!request.DryRun)
        {
            // Upstream checks this in its storage layer: after validation and admission, and not in a dry run.
            if (obj.Metadata.ResourceVersion.Text is not ("" or "0"))
            {
                throw new StatusException(
                    new Status { Code = 500, Reason = "", Message = "resourceVersion should not be set on objects to be created" });
            }

            return (await storage.CreateAsync(definition, request.Namespace, name, obj, request.Cancel)).ViewFor(definition);
        }

        return await storage.GetAsync(definition, request.Namespace, name, request.Cancel) is null
            ? StoredObject.Unstored(EtcdStorage.KeyOf(request.Namespace, name), obj.Pack())
            : throw new StatusException(Status.AlreadyExists(definition.GroupResource, name));
    }

    /// <returns>False if the object stays as it is.</returns>
    private static bool AddNulls(ResourceDefinition definition, IndexedObject obj) => definition.Custom is null && NullFields.Add(obj.Root);

    /// <summary>
    /// True if a custom resource is stored in an outdated version. Storage migration relies on a no-op update rewriting it.
    /// </summary>
    private static bool IsOfOldVersion(ResourceDefinition definition, StoredObject stored) =>
        definition.Custom is { } custom && RawJson.Text(RawJson.From(stored.Json, "apiVersion"u8)) != custom.StoredApiVersion;

    /// <summary>True if the object is marked for deletion, and has no grace period or finalizer left.</summary>
    private static bool IsFinished(ResourceDefinition definition, IndexedObject obj)
    {
        ObjectMetaView metadata = obj.Metadata;
        return metadata.DeletionTimestamp.Exists && metadata.Finalizers.IsEmpty
            && metadata.DeletionGracePeriodSeconds.OrNull == 0 && definition.HoldsDeletion?.Invoke(obj.Tree) != true;
    }

    private static void CheckName(VerbRequest request, ObjectMetaView metadata)
    {
        string name = metadata.Name.Text;
        if (name.Length == 0)
        {
            throw new StatusException(
                Status.BadRequest($"the name of the object ({request.Name} based on URL) was undeterminable: name must be provided"));
        }

        if (name != request.Name)
        {
            throw new StatusException(
                Status.BadRequest($"the name of the object ({name}) does not match the name on the URL ({request.Name})"));
        }

        string ns = metadata.Namespace.Text;
        if (request.Definition.Namespaced && ns.Length > 0 && ns != request.Namespace)
        {
            throw new StatusException(
                Status.BadRequest($"the namespace of the object ({ns}) does not match the namespace on the request ({request.Namespace})"));
        }
    }

    private static void CheckVersion(VerbRequest request, ObjectMetaView metadata, long revision)
    {
        string version = metadata.ResourceVersion.Text;
        if (version.Length == 0 || version == "0")
        {
            if (!request.Definition.UnconditionalUpdate
                && (request.Subresource is null || request is { Definition.Custom: not null, Subresource.View: null, IsPatch: false }))
            {
                // Upstream's error names the resource here, not the kind.
                // Kubernetes: apiserver/pkg/registry/generic/registry/store.go Update
                throw new StatusException(Status.Invalid(new GroupKind(request.Definition.Group, request.Definition.Plural), request.Name,
                    [FieldError.Invalid(MetadataPath.Child("resourceVersion"), 0L, "must be specified for an update")]));
            }

            metadata.ResourceVersion.Set(revision.ToString());
            return;
        }

        if (version != revision.ToString())
        {
            throw new StatusException(Status.ObjectModified(request.Definition.GroupResource, request.Name));
        }
    }
}
