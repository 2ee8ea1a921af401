using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Applies the default requests and limits of a namespace's LimitRanges, and enforces their bounds on pods and PVCs.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/limitranger</remarks>
internal sealed class LimitRanger(Func<string, IEnumerable<KubeObject>> rangesOf) : IAdmission
{
    private const string Note = "kubernetes.io/limit-ranger";

    public bool Handles(AdmissionRequest request) =>
        request.Subresource is "" or "resize" && request.New is not null
            && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update
        && request.Resource.Group.Length == 0 && request.Resource.Resource is "pods" or "persistentvolumeclaims"
        && rangesOf(request.Namespace).Any();

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (request.Resource.Resource != "pods" || (request.Operation != AdmissionOperation.Create && request.Subresource != "resize"))
        {
            return ValueTask.CompletedTask;
        }

        List<string> set = [];
        JsonObject[] limits = [.. Limits(request, "Container")];
        JsonObject? spec = request.Object!.Object("spec");
        foreach ((string kind, string list) in ((string, string)[])[("container", "containers"), ("init container", "initContainers")])
        {
            foreach (JsonObject container in spec.Items(list))
            {
                List<string> requests = Fill(container, "requests", limits, "defaultRequest");
                List<string> bounds = Fill(container, "limits", limits, "default");
                set.AddRange(Say(requests, "request", kind, container));
                set.AddRange(Say(bounds, "limit", kind, container));
            }
        }

        if (set.Count > 0)
        {
            request.Object!.ObjectOrNew("metadata").ObjectOrNew("annotations")[Note] = "LimitRanger plugin set: " + string.Join("; ", set);
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        // A terminating object must be able to lose its finalizers, whatever limits came after it.
        if (request.OldObject.Object("metadata").Has("deletionTimestamp"))
        {
            return ValueTask.CompletedTask;
        }

        List<string> faults = [];
        KubeObject wanted = KubeObject.From(request.Object!);
        if (request.Resource.Resource == "persistentvolumeclaims")
        {
            foreach (JsonObject limit in Limits(request, "PersistentVolumeClaim"))
            {
                Dictionary<string, Quantity> asked = PodAmounts.Read(wanted.Spec.Get("resources", "requests"));
                Check(faults, limit, "PersistentVolumeClaim", asked, null);
            }
        }
        else if (request.Operation == AdmissionOperation.Create || request.Subresource == "resize")
        {
            foreach (JsonObject limit in Limits(request, "Container"))
            {
                foreach (System.Text.Json.JsonElement container in wanted.Spec.Items("containers")
                    .Concat(wanted.Spec.Items("initContainers")))
                {
                    Check(faults, limit, "Container", PodAmounts.Read(container.Get("resources", "requests")),
                        PodAmounts.Read(container.Get("resources", "limits")));
                }
            }

            foreach (JsonObject limit in Limits(request, "Pod"))
            {
                Check(faults, limit, "Pod", Total(wanted, "requests"), Total(wanted, "limits"));
            }
        }

        return faults.Count == 0 ? ValueTask.CompletedTask
            : throw new StatusException(
                Status.Forbidden(request.Resource, request.Name, faults.Count == 1 ? faults[0] : $"[{string.Join(", ", faults)}]"));
    }

    // Unlike a quota, a LimitRange does not count the overhead of the pod's RuntimeClass.
    private static Dictionary<string, Quantity> Total(KubeObject pod, string list)
    {
        Dictionary<string, Quantity> total = PodAmounts.OfContainers(pod.Spec, c => PodAmounts.Read(c.Get("resources", list)));
        foreach ((string name, Quantity amount) in PodAmounts.Read(pod.Spec.Get("resources", list)).Where(a => a.Key is "cpu" or "memory"))
        {
            total[name] = amount;
        }

        return total;
    }

    private IEnumerable<JsonObject> Limits(AdmissionRequest request, string type) =>
        rangesOf(request.Namespace).SelectMany(r => r.ToNode().Object("spec").Items("limits")).Where(l => l.Text("type") == type);

    private static List<string> Fill(JsonObject container, string list, JsonObject[] limits, string from)
    {
        List<string> set = [];
        foreach ((string name, JsonNode? amount) in limits.SelectMany(l => l.Object(from) ?? []))
        {
            JsonObject resources = container.ObjectOrNew("resources").ObjectOrNew(list);
            if (!resources.Has(name))
            {
                resources[name] = amount?.DeepClone();
                set.Add(name);
            }
        }

        return set;
    }

    private static string[] Say(List<string> names, string what, string kind, JsonObject container) =>
        names.Count == 0 ? [] : [$"{string.Join(", ", names.Order(StringComparer.Ordinal))} {what} for {kind} {container.Text("name")}"];

    // Whole thousandths divide exactly where fractions do not: 2.1 / 0.7 is more than 3 in floating point.
    private static double Milli(Quantity amount) => Math.Round(amount.ToDouble() * 1000);

    /// <param name="limits">Null for a claim, which has only requests.</param>
    private static void Check(
        List<string> faults, JsonObject limit, string kind, IReadOnlyDictionary<string, Quantity> requests,
        IReadOnlyDictionary<string, Quantity>? limits)
    {
        foreach ((string name, string bound) in limit.TextMap("min"))
        {
            _ = Quantity.TryParse(bound, out Quantity min);
            if (!requests.TryGetValue(name, out Quantity asked))
            {
                faults.Add($"minimum {name} usage per {kind} is {bound}.  No request is specified");
            }
            else if (asked < min)
            {
                faults.Add($"minimum {name} usage per {kind} is {bound}, but request is {asked.ToCanonicalString()}");
            }
            else if (limits is not null && limits.TryGetValue(name, out Quantity top) && top < min)
            {
                faults.Add($"minimum {name} usage per {kind} is {bound}, but limit is {top.ToCanonicalString()}");
            }
        }

        foreach ((string name, string bound) in limit.TextMap("max"))
        {
            _ = Quantity.TryParse(bound, out Quantity max);
            string bounded = limits is null ? "request" : "limit";
            if (!(limits ?? requests).TryGetValue(name, out Quantity top))
            {
                faults.Add($"maximum {name} usage per {kind} is {bound}.  No {bounded} is specified");
            }
            else if (top > max)
            {
                faults.Add($"maximum {name} usage per {kind} is {bound}, but {bounded} is {top.ToCanonicalString()}");
            }
            else if (requests.TryGetValue(name, out Quantity asked) && asked > max)
            {
                // A pod's requests exceed its limits when only some of its containers have limits.
                faults.Add($"maximum {name} usage per {kind} is {bound}, but request is {asked.ToCanonicalString()}");
            }
        }

        if (limits is null)
        {
            return;
        }

        foreach ((string name, string bound) in limit.TextMap("maxLimitRequestRatio"))
        {
            _ = Quantity.TryParse(bound, out Quantity ratio);
            if (!requests.TryGetValue(name, out Quantity asked) || asked.Sign <= 0)
            {
                faults.Add($"{name} max limit to request ratio per {kind} is {bound}, but no request is specified or request is 0");
            }
            else if (!limits.TryGetValue(name, out Quantity top) || top.IsZero)
            {
                faults.Add($"{name} max limit to request ratio per {kind} is {bound}, but no limit is specified or limit is 0");
            }
            else if (Milli(top) / Milli(asked) * 1000 > Milli(ratio))
            {
                faults.Add(string.Create(System.Globalization.CultureInfo.InvariantCulture,
                    $"{name} max limit to request ratio per {kind} is {bound}, but provided ratio is "
                        + $"{top.ToDouble() / asked.ToDouble():0.000000}"));
            }
        }
    }
}
