using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Kinds;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Implements delete, with grace periods, finalizers and propagation policies.</summary>
/// <remarks>Kubernetes: apiserver/pkg/registry generic/registry/store.go Delete, rest/delete.go</remarks>
internal sealed class Deletion(AdmissionChain admission, EtcdStorage storage, StoreMirror mirror)
{
    /// <param name="Object">The object's last state, or its state with the deletionTimestamp.</param>
    /// <param name="Removed">False if the object is only marked for deletion, because of a grace period or finalizers.</param>
    public readonly record struct Outcome(StoredObject Object, bool Removed);

    public async Task<Outcome> DeleteAsync(VerbRequest request, DeleteOptions options)
    {
        ResourceDefinition definition = request.Definition;
        Validate(options);
        if (options is { PropagationPolicy: null, OrphanDependents: null })
        {
            request.Warn(definition.OrphansWarning);
        }

        // The cached object saves a read, but may be stale. So it counts only for a compare-and-swap, or once the store has confirmed it.
        StoredObject? cached = request.DryRun || definition.Custom?.Conversion is not null ? null
            : mirror.Checked(definition)?.Get(EtcdStorage.KeyOf(request.Namespace, request.Name));
        Task<StoredObject?> ReadAsync() => storage.GetAsync(definition, request.Namespace, request.Name, request.Cancel);
        StoredObject? current = cached ?? await ReadAsync();
        async Task<bool> ReplaceIfStaleAsync() => current == cached && (current = await ReadAsync())?.Revision != cached!.Revision;
        string? admittedUid = null; // a retry skips admission, or a slow webhook would lose every race against updates
        while (true)
        {
            if (current is null)
            {
                throw new StatusException(Status.NotFound(definition.GroupResource, request.Name));
            }

            StoredObject view = current.ViewFor(definition);
            IndexedObject obj = view.Index(definition);
            Plan plan;
            try
            {
                CheckPreconditions(definition, view, obj, options.Preconditions);
                string uid = obj.Metadata.Uid.Text;
                await (uid == admittedUid ? Task.CompletedTask : AdmitAsync(request, obj, options));
                admittedUid = current == cached ? null : uid;
                plan = Decide(definition, obj, options, request.Now);
            }
            catch (StatusException)
            {
                if (await ReplaceIfStaleAsync())
                {
                    continue;
                }

                throw;
            }

            if (plan == Plan.Nothing && await ReplaceIfStaleAsync())
            {
                continue;
            }

            if (plan == Plan.Nothing || (plan == Plan.Mark && request.DryRun))
            {
                return new Outcome(plan == Plan.Nothing ? view : current.Preview(obj), false);
            }

            if (plan == Plan.Remove && request.DryRun)
            {
                return new Outcome(view, true);
            }

            if (plan == Plan.Mark)
            {
                (StoredObject? written, StoredObject? found) =
                    await storage.ReplaceAsync(definition, request.Namespace, request.Name, obj, current.Revision, request.Cancel);
                if (written is not null)
                {
                    return new Outcome(written.ViewFor(definition), false);
                }

                current = found;
                continue;
            }

            obj.Pack();
            (long revision, StoredObject? other) =
                await storage.RemoveAsync(definition, request.Namespace, request.Name, current.Revision, request.Cancel);
            if (revision > 0)
            {
                await admission.CommitAsync(request, obj, null);
                return new Outcome(view.At(revision), true);
            }

            current = other;
        }
    }

    private async Task AdmitAsync(VerbRequest request, IndexedObject obj, DeleteOptions options)
    {
        AdmissionRequest admitted = request.Admission(AdmissionOperation.Delete, request.Name, null, obj);
        admitted.Options = options.ToJson();
        await admission.MutateAsync(admitted, request.Cancel);
        await admission.ValidateAsync(admitted, request.Cancel);
        request.Warnings.AddRange(admitted.Warnings.Except(request.Warnings));
    }

    /// <exception cref="StatusException">422 as upstream's ValidateDeleteOptions.</exception>
    public static void Validate(DeleteOptions options)
    {
        List<FieldError> errors = [];
        FieldPath path = FieldPath.New("propagationPolicy");
        if (options.PropagationPolicy is { } policy && options.OrphanDependents is not null)
        {
            errors.Add(FieldError.Invalid(path, policy, "orphanDependents and deletionPropagation cannot be both set"));
        }

        if (options.PropagationPolicy is { } value && value is not ("Orphan" or "Background" or "Foreground"))
        {
            errors.Add(FieldError.NotSupported(path, value, ["Foreground", "Background", "Orphan", "nil"]));
        }

        if (errors.Count > 0)
        {
            throw new StatusException(Status.Invalid(new GroupKind("meta.k8s.io", "DeleteOptions"), "", errors));
        }
    }

    /// <summary>
    /// Decides what a delete does. For <see cref="Plan.Mark"/>, <paramref name="obj"/> is changed to the state to be stored.
    /// </summary>
    internal static Plan Decide(ResourceDefinition definition, IndexedObject obj, DeleteOptions options, DateTimeOffset now)
    {
        ObjectMetaView metadata = obj.Metadata;
        bool deleting = metadata.DeletionTimestamp.Exists;
        bool shortened = false;
        long? asked = options.GracePeriodSeconds is < 0 ? 1 : options.GracePeriodSeconds;
        if (definition.GraceOf is not null && deleting && metadata.DeletionGracePeriodSeconds.OrNull > 0)
        {
            long old = metadata.DeletionGracePeriodSeconds.Value;
            if (asked is null || asked >= old)
            {
                return Plan.Nothing;
            }

            Shorten(metadata, old, asked.Value, now);
            shortened = true;
        }

        bool finalizersChanged = UpdateFinalizers(metadata, options, definition.OrphansDependents);
        bool held = !metadata.Finalizers.IsEmpty || definition.HoldsDeletion?.Invoke(obj.Tree) == true;
        long grace = deleting ? metadata.DeletionGracePeriodSeconds.Value : definition.GraceOf?.Invoke(obj, asked) ?? 0;
        if (grace == 0 && !held)
        {
            return Plan.Remove;
        }

        if (!deleting)
        {
            metadata.DeletionTimestamp.Set(KubeTime.Format(now.PlusSeconds(grace)));
            metadata.DeletionGracePeriodSeconds.Set(grace);
            if (metadata.Generation.OrNull > 0)
            {
                metadata.Generation.Set(metadata.Generation + 1);
            }

            definition.PrepareForDelete?.Invoke(obj.EditTree());
            return Plan.Mark;
        }

        return shortened || finalizersChanged ? Plan.Mark : Plan.Nothing;
    }

    private static void Shorten(ObjectMetaView metadata, long old, long asked, DateTimeOffset now)
    {
        _ = KubeTime.TryParse(metadata.DeletionTimestamp.Text, out DateTimeOffset deadline);
        DateTimeOffset moved = deadline.PlusSeconds(asked - old);
        if (moved < now)
        {
            moved = now;
            asked = asked == 0 ? 0 : 1;
        }

        metadata.DeletionTimestamp.Set(KubeTime.Format(moved));
        metadata.DeletionGracePeriodSeconds.Set(asked);
    }

    /// <summary>Sets the orphan and foregroundDeletion finalizers according to the propagation policy; true if they changed.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/registry/generic/registry/store.go deletionFinalizersForGarbageCollection</remarks>
    private static bool UpdateFinalizers(ObjectMetaView metadata, DeleteOptions options, bool orphansDependents)
    {
        List<string> finalizers = ObjectMeta.Finalizers(metadata);
        bool hasOrphan = finalizers.Contains(ObjectMeta.OrphanFinalizer);
        bool hasForeground = finalizers.Contains(ObjectMeta.ForegroundFinalizer);
        bool orphan;
        bool foreground;
        if (options.OrphanDependents is { } legacy)
        {
            (orphan, foreground) = (legacy, false);
        }
        else if (options.PropagationPolicy is { } policy)
        {
            (orphan, foreground) = (policy == "Orphan", policy == "Foreground");
        }
        else
        {
            (orphan, foreground) = (hasOrphan || (orphansDependents && !hasForeground), hasForeground && !hasOrphan);
        }

        if (orphan == hasOrphan && foreground == hasForeground)
        {
            return false;
        }

        finalizers.RemoveAll(f => f is ObjectMeta.OrphanFinalizer or ObjectMeta.ForegroundFinalizer);
        if (orphan)
        {
            finalizers.Add(ObjectMeta.OrphanFinalizer);
        }

        if (foreground)
        {
            finalizers.Add(ObjectMeta.ForegroundFinalizer);
        }

        ObjectMeta.SetFinalizers(metadata, finalizers);
        return true;
    }

    private static void CheckPreconditions(ResourceDefinition definition, StoredObject current, IndexedObject obj,
        Preconditions? preconditions)
    {
        string uid = obj.Metadata.Uid.Text;
        GroupResource resource = new(definition.Group, definition.Kind);
        if (preconditions?.Uid is { } wantedUid && wantedUid != uid)
        {
            throw new StatusException(Status.Conflict(resource, current.Name,
                $"the UID in the precondition ({wantedUid}) does not match the UID in record ({uid}). The object might have been deleted "
                    + $"and then recreated"));
        }

        if (preconditions?.ResourceVersion is { } wanted && wanted != current.Revision.ToString())
        {
            throw new StatusException(Status.Conflict(resource, current.Name,
                $"the ResourceVersion in the precondition ({wanted}) does not match the ResourceVersion in record ({current.Revision}). "
                    + $"The object might have been modified"));
        }
    }

    /// <summary>The action that a delete request results in.</summary>
    internal enum Plan
    {
        /// <summary>The object is already terminating, and the request changes nothing.</summary>
        Nothing,
        Mark,
        Remove,
    }
}
