using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>One request to the generic registry, independent of HTTP.</summary>
internal sealed class VerbRequest
{
    public required ResourceDefinition Definition { get; init; }

    /// <summary>The requested subresource; null for the resource itself.</summary>
    public SubresourceDefinition? Subresource { get; init; }

    public required string Namespace { get; init; }

    /// <summary>The name from the URL; empty on create and for collections.</summary>
    public required string Name { get; init; }

    public required UserInfo User { get; init; }

    public bool DryRun { get; init; }

    /// <summary>The field manager that managedFields records for this write.</summary>
    public string FieldManager { get; init; } = "";

    /// <summary>True for server-side apply, which updates managedFields itself.</summary>
    public bool FieldsAreTracked { get; set; }

    public FieldValidation Validation { get; init; } = FieldValidation.Warn;

    public required DateTimeOffset Now { get; init; }

    public required CancellationToken Cancel { get; init; }

    /// <summary>The duplicate keys of a YAML body, which are lost in its conversion to JSON.</summary>
    public IReadOnlyList<string> RepeatedKeys { get; set; } = [];

    /// <summary>The warnings collected while handling the request, sent as <c>Warning</c> headers.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>The annotations collected for the request's audit event.</summary>
    public ConcurrentDictionary<string, string> AuditAnnotations { get => field ??= new(StringComparer.Ordinal); init; }

    /// <summary>Adds a warning unless it is null or already present.</summary>
    public void Warn(string? warning)
    {
        if (warning is not null && !Warnings.Contains(warning))
        {
            Warnings.Add(warning);
        }
    }

    public bool IsPatch { get; init; }

    /// <summary>True for a POST, and for each object of a deletecollection.</summary>
    public bool UrlLacksName { get; init; }

    /// <summary>The query's <c>fieldManager</c> and <c>fieldValidation</c>; null if it has neither.</summary>
    public JsonObject? Options { get; init; }

    /// <summary>The object's other API versions during an update; null if it has none.</summary>
    public ManagerVersions? Versions { get; set; }

    public string SubresourceName => Subresource?.Name ?? "";

    public RequestFacts Facts => new(Namespace, User.Name, Now) { User = User, NewUid = static () => Guid.NewGuid().ToString() };

    public AdmissionRequest Admission(AdmissionOperation operation, string name, IndexedObject? obj, IndexedObject? old) => new()
    {
        Operation = operation, Definition = Definition, Subresource = SubresourceName, Namespace = Namespace, Name = name,
        New = obj, Old = old, User = User, DryRun = DryRun, AuditAnnotations = AuditAnnotations, IsPatch = IsPatch,
        UrlLacksName = UrlLacksName, Options = Options,
    };
}
