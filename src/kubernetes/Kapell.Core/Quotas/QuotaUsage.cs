using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Core.Quotas;

/// <summary>Computes how much of a ResourceQuota one object uses.</summary>
/// <remarks>Kubernetes: pkg/quota/v1/evaluator/core</remarks>
public static class QuotaUsage
{
    private const string DevicesOfClass = ".deviceclass.resource.k8s.io/devices";
    private const long ClaimDevicesMax = 32; // charged for allocationMode All: the most devices that a claim can be allocated
    private static readonly GroupResource DeviceClaims = new("resource.k8s.io", "resourceclaims");
    private static readonly Quantity One = Quantity.FromValue(1, QuantityFormat.DecimalSI);
    private static readonly string[] Counted = ["configmaps", "persistentvolumeclaims", "pods", "replicationcontrollers", "resourcequotas",
        "secrets", "services"];

    /// <summary>
    /// Returns the API resource that a key of a quota's spec.hard applies to, for keys such as <c>count/deployments.apps</c>,
    /// <c>requests.cpu</c> or <c>services.nodeports</c>.
    /// </summary>
    public static GroupResource ResourceOf(string line)
    {
        if (line.StartsWith("count/", StringComparison.Ordinal))
        {
            string[] parts = line["count/".Length..].Split('.', 2);
            return new GroupResource(parts.Length == 2 ? parts[1] : "", parts[0]);
        }

        if (line.EndsWith(DevicesOfClass, StringComparison.Ordinal))
        {
            return DeviceClaims;
        }

        string first = line.Split('.')[0];
        return line.EndsWith("requests.storage", StringComparison.Ordinal)
            || line.EndsWith("/persistentvolumeclaims", StringComparison.Ordinal) ? new GroupResource("", "persistentvolumeclaims")
            : Counted.Contains(first) ? new GroupResource("", first) : new GroupResource("", "pods");
    }

    /// <summary>Returns the object's usage by quota key, such as <c>count/pods</c> or <c>requests.cpu</c>.</summary>
    public static IReadOnlyDictionary<string, Quantity> Of(GroupResource resource, KubeObject o, DateTimeOffset now)
    {
        Dictionary<string, Quantity> usage = new(StringComparer.Ordinal)
        {
            ["count/" + (resource.Group.Length == 0 ? resource.Resource : $"{resource.Resource}.{resource.Group}")] = One,
        };
        if (resource == DeviceClaims)
        {
            Devices(usage, o);
        }

        if (resource.Group.Length > 0)
        {
            return usage;
        }

        switch (resource.Resource)
        {
            case "pods":
                Pod(usage, o, now);
                break;
            case "services":
                Service(usage, o);
                break;
            case "persistentvolumeclaims":
                Claim(usage, o);
                break;
            case string name when Counted.Contains(name):
                usage[name] = One;
                break;
        }

        return usage;
    }

    /// <summary>True if the object matches all scopes of the quota. A quota without scopes matches every object.</summary>
    public static bool InScope(KubeObject quota, GroupResource resource, KubeObject o)
    {
        IEnumerable<(string Scope, string Operator, string[] Values)> scopes =
        [
            .. quota.Spec.Items("scopes").Select(s => (s.GetString() ?? "", "Exists", Array.Empty<string>())),
            .. quota.Spec.Get("scopeSelector").Items("matchExpressions")
                .Select(e => (e.Text("scopeName"), e.Text("operator"), e.Items("values").Select(v => v.GetString() ?? "").ToArray())),
        ];
        return scopes.All(s => (resource.Group, resource.Resource, s.Scope) switch
        {
            ("", "pods", _) => Matches(o, s.Scope, s.Operator, s.Values),
            ("", "persistentvolumeclaims", "VolumeAttributesClass") =>
                AttributesClasses(o).Any(name => Selects(s.Operator, s.Values, name)),
            _ => false,
        });
    }

    private static bool Matches(KubeObject pod, string scope, string op, string[] values)
    {
        bool bestEffort = pod.Status.Text("qosClass") == "BestEffort";
        return scope switch
        {
            "Terminating" => pod.Spec.Has("activeDeadlineSeconds"),
            "NotTerminating" => !pod.Spec.Has("activeDeadlineSeconds"),
            "BestEffort" => bestEffort,
            "NotBestEffort" => !bestEffort,
            "PriorityClass" => Selects(op, values, pod.Spec.Text("priorityClassName")),
            "CrossNamespacePodAffinity" => CrossesNamespaces(pod.Spec.Get("affinity")),
            _ => false,
        };
    }

    /// <param name="name">The object's class; empty if it has none.</param>
    private static bool Selects(string op, string[] values, string name) => op switch
    {
        "In" => name.Length > 0 && values.Contains(name),
        "NotIn" => name.Length == 0 || !values.Contains(name),
        "DoesNotExist" => name.Length == 0,
        _ => name.Length > 0,
    };

    // While its volume is being modified, a claim counts for the wanted, the current and the pending class.
    private static IEnumerable<string> AttributesClasses(KubeObject claim)
    {
        string[] names =
        [
            claim.Spec.Text("volumeAttributesClassName"), claim.Status.Text("currentVolumeAttributesClassName"),
            claim.Status.Get("modifyVolumeStatus").Text("targetVolumeAttributesClassName"),
        ];
        return names.Where(static name => name.Length > 0).DefaultIfEmpty("");
    }

    private static bool CrossesNamespaces(JsonElement affinity) => ((string[])["podAffinity", "podAntiAffinity"]).Any(kind =>
        affinity.Get(kind).Items("requiredDuringSchedulingIgnoredDuringExecution")
            .Concat(affinity.Get(kind).Items("preferredDuringSchedulingIgnoredDuringExecution").Select(p => p.Get("podAffinityTerm")))
            .Any(term => term.Items("namespaces").Any() || term.Has("namespaceSelector")));

    // A pod that is terminal or past its deletion grace period uses no quota except for count/pods.
    private static void Pod(Dictionary<string, Quantity> usage, KubeObject pod, DateTimeOffset now)
    {
        bool overdue = KubeTime.TryParse(pod.Metadata.Text("deletionTimestamp"), out DateTimeOffset end) && end < now;
        if (pod.Status.Text("phase") is "Succeeded" or "Failed" || overdue)
        {
            return;
        }

        usage["pods"] = One;
        foreach ((string name, Quantity amount) in PodAmounts.OnNode(pod))
        {
            usage["requests." + name] = amount;
            if (name is "cpu" or "memory" or "ephemeral-storage" || name.StartsWith("hugepages-", StringComparison.Ordinal))
            {
                usage[name] = amount;
            }
        }

        foreach ((string name, Quantity amount) in PodAmounts.Limits(pod.Spec)
            .Where(static l => l.Key is "cpu" or "memory" or "ephemeral-storage"))
        {
            usage["limits." + name] = amount;
        }
    }

    // Only one alternative of a firstAvailable request is allocated, so each device class is charged the largest count among its
    // alternatives.
    private static void Devices(Dictionary<string, Quantity> usage, KubeObject claim)
    {
        foreach (JsonElement request in claim.Spec.Get("devices").Items("requests"))
        {
            JsonElement[] choices = request.Has("exactly") ? [request.Get("exactly")] : [.. request.Items("firstAvailable")];
            foreach (IGrouping<string, JsonElement> same in choices.GroupBy(static c => c.Text("deviceClassName") + DevicesOfClass))
            {
                long most = same.Max(static c => c.Text("allocationMode") == "All" ? ClaimDevicesMax : c.Long("count", 1));
                Quantity count = Quantity.FromValue(most, QuantityFormat.DecimalSI);
                usage[same.Key] = usage.TryGetValue(same.Key, out Quantity sum) ? sum.Add(count) : count;
            }
        }
    }

    private static void Service(Dictionary<string, Quantity> usage, KubeObject service)
    {
        usage["services"] = One;
        string type = service.Spec.Text("type");
        bool allocates = type == "NodePort" || service.Spec.Bool("allocateLoadBalancerNodePorts", absent: true);
        long ports = service.Spec.Items("ports").LongCount(port => allocates || port.Long("nodePort") != 0);
        if (type is "NodePort" or "LoadBalancer" && ports > 0)
        {
            usage["services.nodeports"] = Quantity.FromValue(ports, QuantityFormat.DecimalSI);
        }

        if (type == "LoadBalancer")
        {
            usage["services.loadbalancers"] = One;
        }
    }

    private static void Claim(Dictionary<string, Quantity> usage, KubeObject claim)
    {
        usage["persistentvolumeclaims"] = One;
        Quantity? storage = PodAmounts.Read(claim.Spec.Get("resources", "requests")).TryGetValue("storage", out Quantity asked) ? asked
            : null;
        string storageClass = claim.Metadata.TextMap("annotations").GetValueOrDefault("volume.beta.kubernetes.io/storage-class")
            ?? claim.Spec.Text("storageClassName");
        string prefix = storageClass.Length > 0 ? storageClass + ".storageclass.storage.k8s.io/" : "";
        if (prefix.Length > 0)
        {
            usage[prefix + "persistentvolumeclaims"] = One;
        }

        if (storage is { } amount)
        {
            // A request that was lowered after a failed expansion still uses what was allocated. Fractions of a byte are rounded up.
            Quantity allocated = PodAmounts.Read(claim.Status.Get("allocatedResources")).GetValueOrDefault("storage");
            amount = allocated > amount ? allocated : amount;
            Quantity whole = Quantity.FromValue(amount.Value, amount.Format);
            amount = whole > amount ? whole : amount;
            usage["requests.storage"] = amount;
            if (prefix.Length > 0)
            {
                usage[prefix + "requests.storage"] = amount;
            }
        }
    }
}
