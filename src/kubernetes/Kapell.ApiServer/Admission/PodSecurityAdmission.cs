using System.Text.Json;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Core.PodSecurity;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Pod Security admission: enforces, audits or warns at the levels in the namespace's labels. Workload resources are only audited and
/// warned about; enforcement applies to their pods.
/// </summary>
/// <remarks>Kubernetes: pod-security-admission/admission</remarks>
/// <param name="podsOf">The pods of a namespace.</param>
internal sealed class PodSecurityAdmission(IObjectLookup objects, Func<string, IEnumerable<KubeObject>> podsOf,
    PodSecuritySettings settings) : IAdmission
{
    private const string Note = "pod-security.kubernetes.io/";
    private const int PodsCheckedMax = 3000;
    private static readonly string[] PodParts = ["", "ephemeralcontainers", "resize"];

    // The path of the pod template in each workload resource.
    private static readonly Dictionary<string, string[]> Templates = new(StringComparer.Ordinal)
    {
        ["/replicationcontrollers"] = ["spec", "template"], ["/podtemplates"] = ["template"], ["apps/replicasets"] = ["spec", "template"],
        ["apps/deployments"] = ["spec", "template"], ["apps/statefulsets"] = ["spec", "template"],
        ["apps/daemonsets"] = ["spec", "template"],
        ["batch/jobs"] = ["spec", "template"], ["batch/cronjobs"] = ["spec", "jobTemplate", "spec", "template"],
    };

    /// <summary>The path of the pod or pod template in the request's object; null for a kind without one.</summary>
    public static string[]? PathOfPod(AdmissionRequest request) =>
        AdmissionErrors.Is(request, "", "pods") ? [] : Templates.GetValueOrDefault(KeyOf(request));

    public bool Handles(AdmissionRequest request) =>
        request.Operation is AdmissionOperation.Create or AdmissionOperation.Update && (AdmissionErrors.Is(request, "", "pods")
            ? PodParts.Contains(request.Subresource)
            : request.Subresource.Length == 0 && (AdmissionErrors.Is(request, "", "namespaces") || Templates.ContainsKey(KeyOf(request))));

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (AdmissionErrors.Is(request, "", "namespaces"))
        {
            CheckNamespace(request, KubeObject.From(request.Object!));
            return;
        }

        KubeObject? space = await objects.FindAsync("", "namespaces", new ObjectKey("", request.Namespace), cancellation);
        NamespacePolicy policy = NamespacePolicy.Of(space?.Labels ?? new Dictionary<string, string>(), settings.Defaults, []);
        bool isPod = AdmissionErrors.Is(request, "", "pods");
        if (policy.IsPrivileged || (isPod && request.Old is { } old && !IsSignificant(request.New!, old)))
        {
            return;
        }

        KubeObject obj = new(request.New!.Bytes);
        JsonElement holder = isPod ? obj.Root : obj.Root.Get(Templates[KeyOf(request)]);
        PodShape pod = new(holder.Get("metadata"), holder.Get("spec"));
        if (settings.ExemptionOf(request.Namespace, request.User.Name, pod.Spec.Text("runtimeClassName")) is { Length: > 0 } exemption)
        {
            request.AuditAnnotations[Note + "exempt"] = exemption;
            return;
        }

        if (Judge(policy.Audit, pod) is { } noted)
        {
            request.AuditAnnotations[Note + "audit-violations"] = "would violate " + noted;
        }

        if (isPod)
        {
            request.AuditAnnotations[Note + "enforce-policy"] = policy.Enforce.ToString();
            if (Judge(policy.Enforce, pod) is { } refused)
            {
                throw AdmissionErrors.Forbidden(request, "violates " + refused);
            }
        }

        if (Judge(policy.Warn, pod) is { } warned)
        {
            request.Warnings.Add("would violate " + warned);
        }
    }

    private static string KeyOf(AdmissionRequest request) => request.Definition.Group + "/" + request.Definition.Plural;

    /// <summary>Describes the pod's violations of the level; null if the pod complies.</summary>
    private static string? Judge(LevelVersion level, PodShape pod) =>
        SecurityStandards.Violations(level, pod) is { Count: > 0 } violations ? $"PodSecurity \"{level}\": {Violation.Describe(violations)}"
            : null;

    /// <summary>True if a pod update needs a new check, which is only when containers or their images changed.</summary>
    private static bool IsSignificant(IndexedObject pod, IndexedObject old)
    {
        static List<string> Of(IndexedObject pod) =>
            PodContainers.Of(pod.As<PodView>().Spec).ConvertAll(static c => $"{c.Json.Path} {c.Name} {c.Image}");

        return !Of(pod).SequenceEqual(Of(old));
    }

    private void CheckNamespace(AdmissionRequest request, KubeObject space)
    {
        List<FieldError> errors = [];
        NamespacePolicy policy = NamespacePolicy.Of(space.Labels, settings.Defaults, errors);
        List<FieldError> oldErrors = [];
        NamespacePolicy? old = request.OldObject is { } before
            ? NamespacePolicy.Of(KubeObject.From(before).Labels, settings.Defaults, oldErrors) : null;
        if (errors.Count > 0 && !errors.Select(e => e.ToString()).SequenceEqual(oldErrors.Select(e => e.ToString())))
        {
            throw new StatusException(Status.Invalid(request.Definition.GroupVersionKind.GroupKind, space.Name, errors));
        }

        bool relaxed = old is { } o && o.Enforce.Minor == policy.Enforce.Minor && policy.Enforce.Level <= o.Enforce.Level;
        if (old is not null && policy.Enforce.Level != SecurityLevel.Privileged && !relaxed
            && settings.ExemptionOf(space.Name, "", "").Length == 0)
        {
            request.Warnings.AddRange(Existing(space.Name, policy.Enforce));
        }
    }

    /// <summary>Warnings about existing pods that violate a namespace's new enforce level. The pods keep running.</summary>
    private IEnumerable<string> Existing(string space, LevelVersion level)
    {
        KubeObject[] pods =
        [
            .. podsOf(space).Where(p => settings.ExemptionOf("", "", p.Spec.Text("runtimeClassName")).Length == 0).OrderBy(p => p.Name,
                StringComparer.Ordinal),
        ];
        if (pods.Length > PodsCheckedMax)
        {
            yield return $"new PodSecurity enforce level only checked against the first {PodsCheckedMax} of {pods.Length} existing pods";
        }

        IGrouping<string, string>[] bad =
        [
            .. pods.Take(PodsCheckedMax).Select(p => (p.Name, Why: SecurityStandards.Violations(level, new PodShape(p.Metadata, p.Spec))))
                .Where(p => p.Why.Count > 0).GroupBy(p => string.Join(", ", p.Why.Select(v => v.Reason)), p => p.Name),
        ];
        if (bad.Length > 0)
        {
            yield return $"existing pods in namespace \"{space}\" violate the new PodSecurity enforce level \"{level}\"";
        }

        foreach (string line in bad.Select(g => (First: g.First(), Others: g.Count() - 1, Why: g.Key))
            .Select(g => g.First + g.Others switch { 0 => "", 1 => " (and 1 other pod)", var n => $" (and {n} other pods)" } + ": " + g.Why)
            .Order(StringComparer.Ordinal))
        {
            yield return line;
        }
    }
}
