using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Shared;

/// <summary>Validates the status updates of workloads, PodDisruptionBudgets, Services and Ingresses.</summary>
/// <remarks>Kubernetes: pkg/apis/{apps,batch,policy}/validation</remarks>
internal static class StatusValidation
{
    private const string MoreThanReplicas = "cannot be greater than status.replicas";
    private static readonly FieldPath Status = FieldPath.New("status");

    public static List<FieldError> Deployment(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = Counts(updated,
            "observedGeneration", "replicas", "updatedReplicas", "readyReplicas", "availableReplicas", "unavailableReplicas",
            "terminatingReplicas",
            "collisionCount");
        JsonObject? status = updated.Object("status");
        NoMoreThan(errors, status, "replicas", MoreThanReplicas, "updatedReplicas", "readyReplicas", "availableReplicas");
        NoMoreThan(errors, status, "readyReplicas", "cannot be greater than readyReplicas", "availableReplicas");
        NotDecremented(errors, updated, old);
        return errors;
    }

    public static List<FieldError> ReplicaSet(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = Counts(updated,
            "replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas", "terminatingReplicas", "observedGeneration");
        JsonObject? status = updated.Object("status");
        NoMoreThan(errors, status, "replicas", MoreThanReplicas, "fullyLabeledReplicas", "readyReplicas", "availableReplicas");
        NoMoreThan(errors, status, "readyReplicas", "cannot be greater than readyReplicas", "availableReplicas");
        return errors;
    }

    public static List<FieldError> StatefulSet(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = Counts(updated,
            "replicas", "readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas", "observedGeneration", "collisionCount");
        JsonObject? status = updated.Object("status");
        NoMoreThan(errors, status, "replicas", MoreThanReplicas, "readyReplicas", "currentReplicas", "updatedReplicas",
            "availableReplicas");
        NoMoreThan(errors, status, "readyReplicas", "cannot be greater than status.readyReplicas", "availableReplicas");
        NotDecremented(errors, updated, old);
        return errors;
    }

    public static List<FieldError> DaemonSet(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = Counts(updated,
            "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration",
            "updatedNumberScheduled",
            "numberAvailable", "numberUnavailable", "collisionCount");
        NotDecremented(errors, updated, old);
        return errors;
    }

    public static List<FieldError> DisruptionBudget(JsonObject updated, JsonObject old) =>
    [
        .. ConditionValidation.OfStatus(updated),
        .. Counts(updated, "disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"),
    ];

    public static List<FieldError> Service(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        FieldPath path = Status.Child("loadBalancer", "ingress");
        JsonObject? balancer = updated.Object("status").Object("loadBalancer");
        if (updated.Object("spec").Text("type") != "LoadBalancer" && balancer.HasItems("ingress"))
        {
            errors.Add(FieldError.Forbidden(path, "may only be used when `spec.type` is \"LoadBalancer\""));
            return errors;
        }

        int i = 0;
        foreach (JsonObject ingress in balancer.Items("ingress"))
        {
            FieldPath at = path.Index(i++);
            string ip = ingress.Text("ip");
            if (ip.Length > 0)
            {
                Validating.IP(errors, at.Child("ip"), ip);
                if (!ingress.Has("ipMode"))
                {
                    errors.Add(FieldError.Required(at.Child("ipMode"), "must be specified when `ip` is set"));
                }
            }
            else if (ingress.Has("ipMode"))
            {
                errors.Add(FieldError.Forbidden(at.Child("ipMode"), "may not be specified when `ip` is not set"));
            }

            if (ingress.Has("ipMode"))
            {
                Validating.OneOf(errors, at.Child("ipMode"), ingress.Text("ipMode"), "Proxy", "VIP");
            }

            Hostname(errors, at.Child("hostname"), ingress.Text("hostname"));
        }

        return errors;
    }

    public static List<FieldError> Ingress(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        foreach ((int i, JsonObject ingress) in updated.Object("status", "loadBalancer").Items("ingress").Index())
        {
            FieldPath path = Status.Child("loadBalancer", "ingress").Index(i);
            if (ingress.Text("ip") is { Length: > 0 } ip)
            {
                Validating.IP(errors, path.Child("ip"), ip);
            }

            Hostname(errors, path.Child("hostname"), ingress.Text("hostname"));
        }

        return errors;
    }

    private static void Hostname(List<FieldError> errors, FieldPath path, string name)
    {
        if (name.Length == 0)
        {
            return;
        }

        Validating.Messages(errors, path, name, Names.IsDns1123Subdomain(name));
        if (Validating.IsIP(name, out _))
        {
            errors.Add(FieldError.Invalid(path, name, "must be a DNS name, not an IP address"));
        }
    }

    public static List<FieldError> Counts(JsonObject o, params ReadOnlySpan<string> fields)
    {
        List<FieldError> errors = [];
        foreach (string field in fields)
        {
            Validating.NotNegativeNumber(errors, Status, o.Object("status"), field);
        }

        return errors;
    }

    private static void NoMoreThan(List<FieldError> errors, JsonObject? status, string limit, string words,
        params ReadOnlySpan<string> fields)
    {
        long most = status.Long(limit);
        foreach (string field in fields)
        {
            if (status.LongOrNull(field) is { } value && value > most)
            {
                errors.Add(FieldError.Invalid(Status.Child(field), value, words));
            }
        }
    }

    private static void NotDecremented(List<FieldError> errors, JsonObject updated, JsonObject old)
    {
        long? now = updated.Object("status").LongOrNull("collisionCount");
        if (old.Object("status").LongOrNull("collisionCount") is { } before && (now is null || now < before))
        {
            errors.Add(FieldError.Invalid(Status.Child("collisionCount"), now ?? 0, "cannot be decremented"));
        }
    }
}
