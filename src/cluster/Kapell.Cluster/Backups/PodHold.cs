using System.Text.Json.Nodes;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Backups;

/// <summary>The admission policy of <c>restore --hold-pods</c>, which gives no pod a node. A taint could be tolerated.</summary>
internal static class PodHold
{
    public const string Name = "kapell-hold-pods";

    public const string Release =
        $"kubectl label namespace NAME {Label}=true starts those of a namespace, and kubectl delete validatingadmissionpolicy {Name} all";

    private const string Label = "kapell.io/run-pods";

    // The objects are written into a snapshot, so they spell out their defaults.
    private const string Policy = $$"""
        {
          "failurePolicy": "Fail",
          "matchConstraints": {
            "matchPolicy": "Equivalent", "objectSelector": {},
            "namespaceSelector": {"matchExpressions": [{"key": "{{Label}}", "operator": "NotIn", "values": ["true"]}]},
            "resourceRules": [{
              "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
              "resources": ["pods", "pods/binding", "bindings"], "scope": "*"
            }]
          },
          "validations": [{
            "expression": "request.kind.kind == 'Pod' && !has(object.spec.nodeName)", "message": "this copy holds its pods: {{Release}}"
          }]
        }
        """;

    public static IEnumerable<(string Resource, JsonObject Json)> Objects(DateTimeOffset now)
    {
        JsonObject Stored(string kind, JsonNode? spec) => new()
        {
            ["apiVersion"] = "admissionregistration.k8s.io/v1",
            ["kind"] = kind,
            ["metadata"] = new JsonObject
            {
                ["name"] = Name,
                ["uid"] = $"{Guid.NewGuid()}",
                ["generation"] = 1,
                ["creationTimestamp"] = KubeTime.Format(now),
            },
            ["spec"] = spec,
        };
        JsonObject binding = new() { ["policyName"] = Name, ["validationActions"] = new JsonArray("Deny") };
        yield return ("validatingadmissionpolicies", Stored("ValidatingAdmissionPolicy", JsonNode.Parse(Policy)));
        yield return ("validatingadmissionpolicybindings", Stored("ValidatingAdmissionPolicyBinding", binding));
    }

    /// <returns>Null for the mirror of a static pod, which the scheduler must not place.</returns>
    public static JsonObject? Unbind(JsonObject pod)
    {
        if (pod.Object("metadata", "annotations").Has(MirrorPods.Annotation))
        {
            return null;
        }

        if (pod["status"].Text("phase") is not ("Succeeded" or "Failed"))
        {
            pod.ObjectOrNew("spec").Remove("nodeName");
            pod["status"] = new JsonObject { ["phase"] = "Pending", ["qosClass"] = pod["status"].Text("qosClass") };
        }

        return pod;
    }
}
