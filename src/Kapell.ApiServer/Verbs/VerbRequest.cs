using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;

namespace Kapell.ApiServer.Verbs;

/// <summary>One request to the generic registry, independent of HTTP.</summary>
internal sealed class VerbRequest
{
    public required ResourceDefinition Definition { get; init; }

    /// <summary>Null for the resource itself.</summary>
    public SubresourceDefinition? Subresource { get; init; }

    public required string Namespace { get; init; }

    /// <summary>From the URL; empty on create and for collections.</summary>
    public required string Name { get; init; }

    public required UserInfo User { get; init; }

    public bool DryRun { get; init; }

    /// <summary>Who owns the fields written (managedFields).</summary>
    public string FieldManager { get; init; } = "";

    /// <summary>An apply has written managedFields itself.</summary>
    public bool FieldsAreTracked { get; set; }

    public FieldValidation Validation { get; init; } = FieldValidation.Warn;

    public required DateTimeOffset Now { get; init; }

    public required CancellationToken Cancel { get; init; }

    /// <summary>Keys that stand twice in the YAML of the body, which its JSON does not show any more.</summary>
    public IReadOnlyList<string> RepeatedKeys { get; set; } = [];

    /// <summary>Filled on the way, sent as <c>Warning</c> headers.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>Filled on the way, for the audit log.</summary>
    public ConcurrentDictionary<string, string> AuditAnnotations { get => field ??= new(StringComparer.Ordinal); init; }

    /// <summary>One warning, once; null is none.</summary>
    public void Warn(string? warning)
    {
        if (warning is not null && !Warnings.Contains(warning))
        {
            Warnings.Add(warning);
        }
    }

    public string SubresourceName => Subresource?.Name ?? "";

    public RequestFacts Facts => new(Namespace, User.Name, Now) { User = User, NewUid = static () => Guid.NewGuid().ToString() };

    public AdmissionRequest Admission(AdmissionOperation operation, string name, JsonObject? obj, JsonObject? old) => new()
    {
        Operation = operation, Definition = Definition, Subresource = SubresourceName, Namespace = Namespace, Name = name,
        Object = obj, OldObject = old, User = User, DryRun = DryRun, AuditAnnotations = AuditAnnotations,
    };
}
