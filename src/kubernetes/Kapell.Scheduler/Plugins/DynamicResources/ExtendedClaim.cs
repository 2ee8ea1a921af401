using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Core.Devices;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>The ResourceClaim that the scheduler creates for those extended resources of a pod that devices provide.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/dynamicresources/extendeddynamicresources.go</remarks>
internal sealed class ExtendedClaim
{
    private readonly KubeObject _pod;
    private readonly JsonArray _requests = [];
    private readonly JsonArray _mappings = [];

    /// <param name="classes">The extended resources with the names of their device classes.</param>
    public ExtendedClaim(KubeObject pod, IReadOnlyList<(string Resource, string Class)> classes)
    {
        _pod = pod;
        for (int i = 0; i < classes.Count; i++)
        {
            AddRequests(i, classes[i].Resource, classes[i].Class);
        }

        Draft = KubeObject.From(Document(new JsonObject { ["name"] = pod.Name + "-extended-resources", ["uid"] = pod.Uid }));
    }

    /// <summary>An in-memory stand-in for the claim, used to allocate devices before the claim is created. Its UID is the pod's.</summary>
    public KubeObject Draft { get; }

    /// <summary>Returns the UID of the pod for whose extended resources the claim was created; null for any other claim.</summary>
    public static string? OwnerOf(KubeObject claim) => ExtendedResourceClaim.PodOf(claim)?.Uid;

    /// <summary>Deletes the claims of earlier attempts, which frees their devices.</summary>
    public static async Task DeleteAsync(KubeClient client, KubeObject pod, IEnumerable<KubeObject> leftOver, CancellationToken stopping)
    {
        // An earlier binding may have succeeded although its response was lost; the pod then uses one of these claims.
        if ((await client.GetAsync(Resources.Pods, pod.Key, stopping)).Spec.Has("nodeName"))
        {
            throw new DeviceException("the pod is already bound");
        }

        foreach (KubeObject claim in leftOver)
        {
            JsonObject changed = claim.ToNode();
            changed.ObjectOrNew("metadata").Array("finalizers")?.RemoveAll(static f => (string?)f == ClaimMarks.Finalizer);
            await client.UpdateAsync(DeviceApi.Claims, claim.Key, changed, stopping);
            await client.DeleteAsync(DeviceApi.Claims, claim.Key, new DeleteOptions { PreconditionUid = claim.Uid }, stopping);
        }
    }

    public Task<KubeObject> CreateAsync(KubeClient client, CancellationToken stopping) =>
        client.CreateAsync(DeviceApi.Claims, _pod.Namespace,
            Document(new JsonObject { ["generateName"] = _pod.Name + "-extended-resources-" }), stopping);

    /// <summary>Writes the pod's status.extendedResourceClaimStatus, from which the kubelet gives each container its devices.</summary>
    public Task AnnounceAsync(KubeClient client, string claim, CancellationToken stopping) =>
        client.PatchAsync(Resources.Pods, _pod.Key, PatchKind.Merge, new JsonObject
        {
            ["metadata"] = new JsonObject { ["uid"] = _pod.Uid },
            ["status"] = new JsonObject
            {
                ["extendedResourceClaimStatus"] = new JsonObject
                {
                    ["resourceClaimName"] = claim, ["requestMappings"] = _mappings.DeepClone(),
                },
            },
        }, RequestOptions.For("status"), stopping);

    private JsonObject Document(JsonObject metadata)
    {
        metadata["namespace"] = _pod.Namespace;
        metadata["annotations"] = new JsonObject { [ExtendedResourceClaim.Annotation] = "true" };
        metadata["ownerReferences"] = new JsonArray(
            new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Pod", ["name"] = _pod.Name, ["uid"] = _pod.Uid, ["controller"] = true });
        return new JsonObject
        {
            ["apiVersion"] = DeviceApi.Claims.ApiVersion, ["kind"] = "ResourceClaim", ["metadata"] = metadata,
            ["spec"] = new JsonObject { ["devices"] = new JsonObject { ["requests"] = _requests.DeepClone() } },
        };
    }

    /// <summary>
    /// Adds the requests for one resource. Containers are visited from last to first, because an init container that runs to completion
    /// reuses the devices of those that start after it.
    /// </summary>
    private void AddRequests(int number, string resource, string deviceClass)
    {
        JsonElement[] containers = [.. _pod.Spec.Items("initContainers"), .. _pod.Spec.Items("containers")];
        int inits = _pod.Spec.Items("initContainers").Count();
        List<(string Name, long Count)> later = [];
        for (int i = containers.Length - 1; i >= 0; i--)
        {
            long missing = DeviceCapacity.Read(containers[i].Get("resources", "requests").Get(resource)).Value;
            bool reuses = i < inits && containers[i].Text("restartPolicy") != "Always";
            List<string> used = [];
            for (int k = 0; reuses && k < later.Count && missing > 0; k++)
            {
                used.Add(later[k].Name);
                missing -= later[k].Count;
            }

            if (missing > 0)
            {
                string name = $"container-{i}-request-{number}";
                JsonObject exactly = new() { ["deviceClassName"] = deviceClass, ["allocationMode"] = "ExactCount", ["count"] = missing };
                _requests.Add((JsonNode)new JsonObject { ["name"] = name, ["exactly"] = exactly });
                later.Add((name, missing));
                used.Add(name);
            }

            foreach (string request in used)
            {
                _mappings.Add((JsonNode)new JsonObject
                {
                    ["containerName"] = containers[i].Text("name"), ["resourceName"] = resource, ["requestName"] = request,
                });
            }
        }
    }
}
