using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Storage;

/// <summary>Validates CSIDrivers, CSINodes and VolumeAttachments.</summary>
/// <remarks>Kubernetes: pkg/apis/storage/validation</remarks>
internal static class CsiValidation
{
    private const int NodeIdMax = 256;
    private const int MetadataBytesMax = 256 * 1024;
    private const int ErrorBytesMax = 1024;
    private const int UpdateSecondsMin = 10;
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static List<FieldError> Driver(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        foreach (string field in new[] { "attachRequired", "podInfoOnMount", "storageCapacity" })
        {
            if (!spec.Has(field))
            {
                errors.Add(FieldError.Required(Spec.Child(field), ""));
            }
        }

        Validating.OneOf(errors, Spec.Child("fsGroupPolicy"), spec.Text("fsGroupPolicy"), "File", "None", "ReadWriteOnceWithFSType");
        HashSet<string> audiences = new(StringComparer.Ordinal);
        int i = 0;
        foreach (JsonObject request in spec.Items("tokenRequests"))
        {
            string audience = request.Text("audience");
            if (request.LongOrNull("expirationSeconds") is < 600 and var seconds)
            {
                errors.Add(FieldError.Invalid(Spec.Child("tokenRequests").Index(i).Child("expirationSeconds"), seconds,
                    "may not specify a duration less than 10 minutes"));
            }

            if (request.LongOrNull("expirationSeconds") is > 1L << 32 and var tooLong)
            {
                errors.Add(FieldError.Invalid(Spec.Child("tokenRequests").Index(i).Child("expirationSeconds"), tooLong,
                    "may not specify a duration larger than 2^32 seconds"));
            }

            if (!audiences.Add(audience))
            {
                errors.Add(FieldError.Duplicate(Spec.Child("tokenRequests").Index(i).Child("audience"), audience));
            }

            i++;
        }

        if (spec.LongOrNull("nodeAllocatableUpdatePeriodSeconds") is < UpdateSecondsMin and var period)
        {
            errors.Add(FieldError.Invalid(Spec.Child("nodeAllocatableUpdatePeriodSeconds"), period,
                $"must be greater than or equal to {UpdateSecondsMin} seconds"));
        }

        if (spec.Has("serviceAccountTokenInSecrets") && !spec.HasItems("tokenRequests"))
        {
            errors.Add(FieldError.Invalid(Spec.Child("serviceAccountTokenInSecrets"), spec.Bool("serviceAccountTokenInSecrets"),
                "serviceAccountTokenInSecrets is set but no tokenRequests are specified"));
        }

        foreach (string mode in spec.Texts("volumeLifecycleModes"))
        {
            Validating.OneOf(errors, Spec.Child("volumeLifecycleModes"), mode, "Ephemeral", "Persistent");
        }

        return errors;
    }

    public static List<FieldError> DriverUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        foreach (string field in new[] { "attachRequired", "volumeLifecycleModes" })
        {
            Validating.Immutable(errors, Spec.Child(field), updated.Object("spec")?[field], old.Object("spec")?[field]);
        }

        return errors;
    }

    public static List<FieldError> Node(JsonObject o)
    {
        List<FieldError> errors = [];
        HashSet<string> names = new(StringComparer.Ordinal);
        int i = 0;
        foreach (JsonObject driver in o.Object("spec").Items("drivers"))
        {
            FieldPath path = Spec.Child("drivers").Index(i++);
            string name = driver.Text("name");
            Validating.CsiDriver(errors, path.Child("name"), name);
            if (!names.Add(name))
            {
                errors.Add(FieldError.Duplicate(path.Child("name"), name));
            }

            Validating.RequiredText(errors, path, driver, "nodeID");
            if (driver.Text("nodeID").Length > NodeIdMax)
            {
                errors.Add(FieldError.Invalid(path.Child("nodeID"), driver.Text("nodeID"), $"must be {NodeIdMax} characters or less"));
            }

            Validating.NotNegativeNumber(errors, path.Child("allocatable"), driver.Object("allocatable"), "count");
            foreach (string key in driver.Texts("topologyKeys").GroupBy(static k => k).Where(static g => g.Count() > 1)
                .Select(static g => g.Key))
            {
                errors.Add(FieldError.Duplicate(path, key));
            }

            foreach (string key in driver.Texts("topologyKeys"))
            {
                Validating.RequiredName(errors, path, key, Names.IsQualifiedName);
            }
        }

        return errors;
    }

    public static List<FieldError> Attachment(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        Validating.CsiDriver(errors, Spec.Child("attacher"), spec.Text("attacher"));
        bool inline = spec.Object("source").Has("inlineVolumeSpec");
        bool named = spec.Object("source").Has("persistentVolumeName");
        if (inline && named)
        {
            errors.Add(FieldError.Forbidden(Spec.Child("source"), "must specify exactly one of inlineVolumeSpec and persistentVolumeName"));
        }
        else if (!inline && !named)
        {
            errors.Add(FieldError.Required(Spec.Child("source"), "must specify either inlineVolumeSpec and persistentVolumeName"));
        }

        Validating.Optional(errors, Spec.Child("source"), spec.Object("source"), "persistentVolumeName", Names.IsDns1123Subdomain);
        if (inline && !named)
        {
            StorageValidation.InlineVolume(errors, spec.Object("source", "inlineVolumeSpec"), Spec.Child("source", "inlineVolumeSpec"));
        }

        Validating.RequiredName(errors, Spec.Child("nodeName"), spec.Text("nodeName"), Names.IsDns1123Subdomain);
        return errors;
    }

    public static List<FieldError> AttachmentStatus(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        FieldPath path = FieldPath.New("status");
        Validating.MapNotTooLarge(errors, path, updated.Object("status"), "attachmentMetadata", MetadataBytesMax);
        foreach (string field in (ReadOnlySpan<string>)["attachError", "detachError"])
        {
            Validating.NotTooLong(errors, path.Child(field), updated.Object("status", field), "message", ErrorBytesMax);
            Validating.InRange(errors, path.Child(field), updated.Object("status", field), "errorCode", 0, int.MaxValue);
        }

        return errors;
    }

    /// <summary>A registered driver may change only its allocatable count. For other changes it must be removed first.</summary>
    public static List<FieldError> NodeUpdate(JsonObject updated, JsonObject old)
    {
        ILookup<string, JsonObject> stored = old.Object("spec").Items("drivers").ToLookup(static d => d.Text("name"));
        bool Changed(JsonObject driver, string field) => stored[driver.Text("name")].Any(d => !d[field].SameAs(driver[field]));
        return
        [
            .. updated.Object("spec").Items("drivers").Where(d => Changed(d, "nodeID") || Changed(d, "topologyKeys"))
                .Select(static d => FieldError.Invalid(Spec.Child("drivers"), d, Validating.FieldIsImmutable)),
        ];
    }
}
