using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Resolves the PriorityClass of a pod or PodGroup to spec.priority, and a pod's to spec.preemptionPolicy. Allows only one global default.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/admission/priority</remarks>
internal sealed class PriorityAdmission(Func<IEnumerable<KubeObject>> classes,
    Func<ObjectKey, CancellationToken, ValueTask<KubeObject?>> find) : IAdmission
{
    private const string PreemptionDefault = "PreemptLowerPriority";

    public bool Handles(AdmissionRequest request) =>
        request.Subresource.Length == 0
        && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update
        && request.Definition is { Group: "", Plural: "pods" } or { Group: "scheduling.k8s.io", Plural: "priorityclasses" or "podgroups" };

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (request.Definition.Plural == "priorityclasses")
        {
            return;
        }

        JsonView spec = request.New!.Root.FieldOrNull("spec").EnsureObject(); // of a pod or a PodGroup
        if (request.Operation == AdmissionOperation.Update)
        {
            KeepOld(spec, request.Old?.Root.Field("spec") ?? default);
            return;
        }

        string name = spec.Field("priorityClassName").AsText() ?? "";
        long priority = 0;
        string preemption = PreemptionDefault;
        KubeObject? chosen;
        if (name.Length == 0)
        {
            // If a race left several global defaults, the one with the lowest value is used.
            // Kubernetes: plugin/pkg/admission/priority getDefaultPriorityClass
            chosen = classes().Where(c => c.Root.Bool("globalDefault")).MinBy(c => c.Root.Long("value"));
            if (chosen is not null)
            {
                spec.FieldOrNull("priorityClassName").Set(chosen.Name);
            }
        }
        else
        {
            chosen = await find(new ObjectKey("", name), cancellation)
                ?? throw AdmissionErrors.Forbidden(request, $"no PriorityClass with name {name} was found");
        }

        if (chosen is not null)
        {
            priority = chosen.Root.Long("value");
            preemption = chosen.Root.Text("preemptionPolicy") is { Length: > 0 } own ? own : PreemptionDefault;
        }

        bool isGroup = request.Definition.Plural == "podgroups";
        if (spec.Field("priority").AsLong() is { } given && given != priority)
        {
            throw AdmissionErrors.Forbidden(request, isGroup
                ? $"priority set in the pod group ({given}) must match the priority computed ({priority}) based on the priority class "
                    + "set in the spec"
                : $"the integer value of priority ({given}) must not be provided in pod spec; priority admission controller "
                    + $"computed {priority} from the given PriorityClass name");
        }

        spec.FieldOrNull("priority").Set(priority);
        if (isGroup)
        {
            return;
        }

        if (spec.Field("preemptionPolicy").AsText() is { } policy && policy != preemption)
        {
            throw AdmissionErrors.Forbidden(
                request, $"the string value of PreemptionPolicy ({policy}) must not be provided in pod spec; priority admission controller "
                    + $"computed {preemption} from the given PriorityClass name");
        }

        spec.FieldOrNull("preemptionPolicy").Set(preemption);
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (!AdmissionErrors.Is(request, "scheduling.k8s.io", "priorityclasses") || !request.Object.Bool("globalDefault"))
        {
            return ValueTask.CompletedTask;
        }

        string own = request.Object.Object("metadata").Text("name");
        KubeObject? other = classes().FirstOrDefault(c => c.Root.Bool("globalDefault"));
        if (other is not null && (request.Operation == AdmissionOperation.Create || other.Name != own))
        {
            throw AdmissionErrors.Forbidden(request,
                $"PriorityClass {other.Name} is already marked as default. Only one default can exist");
        }

        return ValueTask.CompletedTask;
    }

    private static void KeepOld(JsonView spec, JsonView old)
    {
        foreach (string name in (ReadOnlySpan<string>)["priority", "preemptionPolicy"])
        {
            if (!spec.Field(name).Exists)
            {
                spec.TakeFrom(name, old);
            }
        }
    }
}
