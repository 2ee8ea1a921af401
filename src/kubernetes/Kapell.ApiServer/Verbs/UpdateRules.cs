using Kapell.Kinds;
using Kapell.Kinds.Resources;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Runs a kind's strategy and validation on an admitted update, and leaves out what the update has not changed.</summary>
internal static class UpdateRules
{
    /// <returns>The faults that the stored object does not have.</returns>
    public static List<FieldError> Apply(VerbRequest request, IndexedObject next, IndexedObject old)
    {
        bool keepsSpec = ApplyStrategy(request, next, old);
        return keepsSpec && HasValidMetadata(request, next, old) ? [] : NewFaults(request, next, old);
    }

    /// <summary>
    /// Applies the kind's strategy to an admitted update. A spec that is as stored needs neither normalization nor validation, because both
    /// spare what is stored.
    /// </summary>
    /// <returns>True if only the metadata is left to validate.</returns>
    private static bool ApplyStrategy(VerbRequest request, IndexedObject next, IndexedObject old)
    {
        next.Metadata.Generation.Json.Take(old.Metadata.Generation);
        if (request is { Subresource: null, Definition.ValidateMetadataUpdate: not null }
            && old.Root.Field("spec"u8) is { Exists: true } spec && spec.DeepEquals(next.Root.Field("spec"u8)))
        {
            next.Root.TakeFrom("status", old.Root);
            return true;
        }

        PrepareForUpdate(request, next, old);
        ValidateView(request, next);
        return false;
    }

    private static bool HasValidMetadata(VerbRequest request, IndexedObject next, IndexedObject old) =>
        MetadataFaults(request, next, old).Count == 0 && request.Definition.ValidateMetadataUpdate!(next, old).Count == 0;

    private static List<FieldError> MetadataFaults(VerbRequest request, IndexedObject next, IndexedObject old)
    {
        // Ratcheting excuses the faults of unchanged values, which it finds by validating the stored object against itself.
        List<FieldError> errors = ObjectMetaValidation.ValidateUpdate(next.Metadata, old.Metadata, checksUnchanged: next == old);
        ObjectMeta.ChangedGenerateName(errors, next.Metadata, old.Metadata, request);
        ObjectMeta.KubeFinalizers(errors, next.Metadata, request.Definition);
        return errors;
    }

    private static List<FieldError> Faults(VerbRequest request, IndexedObject next, IndexedObject old)
    {
        List<FieldError> errors = MetadataFaults(request, next, old);
        errors.AddRange(request.Subresource?.CheckUpdate?.Invoke(next, old) ?? []);

        // A view such as scale writes into the parent's spec, so the parent's validation applies.
        if (request.Subresource is null or { View: not null })
        {
            errors.AddRange(request.Definition.Check?.Invoke(next) ?? []);
            errors.AddRange(request.Definition.CheckUpdate?.Invoke(next, old) ?? []);
        }

        return errors;
    }

    private static List<FieldError> NewFaults(VerbRequest request, IndexedObject next, IndexedObject old)
    {
        if (request.Definition.Custom is null)
        {
            return ValidationRatcheting.Validate(next, old, (a, b) => Faults(request, a, b), request.Definition.SetDefaults, request.Warn);
        }

        // A custom resource ratchets its own errors, except those of transition rules.
        List<FieldError> errors = Faults(request, next, old);
        return errors.Count == 0 ? errors
            : ValidationRatcheting.Subtract(errors, next.Tree, MetadataFaults(request, old, old), old.Tree);
    }

    /// <summary>Validates a view such as Scale by its own rules, before the parent is validated, as upstream's ScaleREST does.</summary>
    private static void ValidateView(VerbRequest request, IndexedObject next)
    {
        if (request.Subresource is { View: { } view, ValidateView: { } validate } sub
            && validate(view(next.Tree)) is { Count: > 0 } errors)
        {
            throw new StatusException(Status.Invalid(sub.Kind.GroupKind, request.Name, errors));
        }
    }

    private static void PrepareForUpdate(VerbRequest request, IndexedObject next, IndexedObject old)
    {
        new Normalization(old).Apply(request.Definition, next, request.SubresourceName);
        if (request.Subresource is { } sub)
        {
            sub.BeforeUpdate?.Invoke(next, old, request.Facts);
            return;
        }

        request.Definition.BeforeUpdate?.Invoke(next, old, request.Facts);
    }
}
