using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Core.Pods;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.Core;

/// <summary>core/v1 Pod.</summary>
internal static class PodResource
{
    private static readonly string[] ProxyVerbs = ["create", "delete", "get", "patch", "update"];

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "Pod",
        Plural = "pods",
        Singular = "pod",
        ShortNames = ["po"],
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.core.v1.Pod",
        StorageKey = "pods",
        GraceOf = GracePeriod,
        ReturnDeletedObject = true,
        SetDefaults = PodDefaults.Pod,
        BeforeCreate = PrepareForCreate,
        BeforeUpdate = PrepareForUpdate,
        Check = PodValidation.Pod,
        Warn = PodWarnings.Pod,
        CheckCreate = PodValidation.PodCreate,
        CheckUpdate = PodValidation.PodUpdate,
        ValidateMetadataUpdate = PodValidation.MetadataUpdate,
        Subresources =
        [
            Strategies.Elsewhere("attach", "v1 PodAttachOptions", "create", "get"),
            Strategies.Elsewhere("binding", "v1 Binding", "create"),
            new()
            {
                Name = "ephemeralcontainers",
                Kind = new("", "v1", "Pod"),
                Verbs = ["get", "patch", "update"],
                PrepareForUpdate = UpdateEphemeralContainers,
                CheckUpdate = PodValidation.EphemeralContainersUpdate,
            },
            Strategies.Elsewhere("eviction", "policy/v1 Eviction", "create"),
            Strategies.Elsewhere("exec", "v1 PodExecOptions", "create", "get"),
            Strategies.Elsewhere("log", "v1 Pod", "get"),
            Strategies.Elsewhere("portforward", "v1 PodPortForwardOptions", "create", "get"),
            Strategies.Elsewhere("proxy", "v1 PodProxyOptions", ProxyVerbs),
            new()
            {
                Name = "resize",
                Kind = new("", "v1", "Pod"),
                Verbs = ["get", "patch", "update"],
                PrepareForUpdate = UpdateResources,
                CheckUpdate = ValidateResize,
            },
            Strategies.Status("v1 Pod", keeps: ["deletionTimestamp", "ownerReferences"]) with
            {
                BeforeUpdate = UpdateStatus,
                CheckUpdate = PodValidation.StatusUpdate,
                NeedsDefaults = false,
                Convert = static pod => AlignAddresses(pod.As<PodView>().Status),
            },
        ],
        SelectableFields = new Dictionary<string, Func<JsonElement, string>>
        {
            ["spec.nodeName"] = static o => o.Get("spec").Text("nodeName"),
            ["spec.restartPolicy"] = static o => o.Get("spec").Text("restartPolicy"),
            ["spec.schedulerName"] = static o => o.Get("spec").Text("schedulerName"),
            ["spec.serviceAccountName"] = static o => o.Get("spec").Text("serviceAccountName"),
            ["spec.hostNetwork"] = static o => o.Get("spec").Bool("hostNetwork") ? "true" : "false",
            ["status.phase"] = static o => o.Get("status").Text("phase"),
            ["status.podIP"] = static o => o.Get("status").Text("podIP"),
            ["status.podIPs"] = static o => string.Join(',', o.Get("status").Items("podIPs").Select(i => i.Text("ip"))),
            ["status.nominatedNodeName"] = static o => o.Get("status").Text("nominatedNodeName"),
        },
        Columns = PodPrinter.Columns,
        RawRow = ViewRow.Of<PodView>(PodPrinter.Row),
    };

    /// <summary>Returns the deletion grace period: 0 for a pod that is unscheduled or has terminated.</summary>
    /// <remarks>Kubernetes: pkg/registry/core/pod/strategy.go CheckGracefulDelete</remarks>
    private static long GracePeriod(IndexedObject deleted, long? asked)
    {
        PodView pod = deleted.As<PodView>();
        bool running = !pod.Spec.NodeName.IsEmpty && pod.Status.Phase.Text is not ("Failed" or "Succeeded");
        long grace = asked ?? pod.Spec.TerminationGracePeriodSeconds;
        return !running ? 0 : grace < 0 ? 1 : grace;
    }

    private static void PrepareForCreate(IndexedObject created, RequestFacts facts)
    {
        if (created.As<PodView>().Spec.Resources.Exists)
        {
            PodLevelResources.Default(created.EditTree().Object("spec"));
        }

        PodView pod = created.As<PodView>();
        LabelKeys.MergeIntoSelectors(pod);
        PodAnnotations.CopyAppArmorToFields(pod);
        pod.Metadata.Generation.Set(1);
        pod.Status.Json.SetJson("""{"phase":"Pending"}"""u8);
        pod.Status.QosClass.Set(QosOf(pod.Spec).ToString());
        if (!pod.Spec.SchedulingGates.IsEmpty)
        {
            PodConditionView gated = pod.Status.Conditions.Add();
            gated.Type.Set("PodScheduled");
            gated.Status.Set("False");
            gated.LastProbeTime.Json.EnsurePresent();
            gated.LastTransitionTime.Set(KubeTime.Format(facts.Now));
            gated.Reason.Set("SchedulingGated");
            gated.Message.Set("Scheduling is blocked due to non-empty scheduling gates");
        }
    }

    private static QosClass QosOf(PodSpecView spec)
    {
        ResourceRequirementsView own = spec.Resources;
        JsonView[] all = own.Requests.Json.HasChildren || own.Limits.Json.HasChildren ? [own]
            : [.. PodContainers.Permanent(spec).ConvertAll(static c => c.Resources.Json)];
        return QosClasses.Of(all, static (resources, list, name) => Quantities.Of(resources.Field(list).Field(name)));
    }

    private static void PrepareForUpdate(IndexedObject updated, IndexedObject old, RequestFacts facts)
    {
        PodView now = updated.As<PodView>(), before = old.As<PodView>();
        now.Spec.Resources.Json.Default(before.Spec.Resources); // a client with older API types has dropped it
        now.Status.Json.Take(before.Status);
        Strategies.CountGeneration(updated, old, now.Spec.Json.SameAs(before.Spec));
    }

    private static void UpdateStatus(IndexedObject updated, IndexedObject old, RequestFacts facts)
    {
        Strategies.KeepSpec(updated, old, facts);
        updated.Metadata.DeletionTimestamp.Json.Take(old.Metadata.DeletionTimestamp);
        updated.Metadata.OwnerReferences.Json.Take(old.Metadata.OwnerReferences);

        // A client with older API types has dropped these fields.
        PodStatusView now = updated.As<PodView>().Status, before = old.As<PodView>().Status;
        now.ResourceClaimStatuses.Json.Default(before.ResourceClaimStatuses);
        now.ExtendedResourceClaimStatus.Json.Default(before.ExtendedResourceClaimStatus);
        AlignAddresses(now);
        KeepObservedGenerations(now, before);

        // The QoS class is immutable: keep it if the kubelet's status update omits it.
        if (now.QosClass.IsEmpty && !before.QosClass.IsEmpty)
        {
            now.QosClass.Json.Take(before.QosClass);
        }
    }

    private static void KeepObservedGenerations(PodStatusView status, PodStatusView old)
    {
        status.ObservedGeneration.Json.Default(old.ObservedGeneration);
        if (!status.Conditions.Find(static c => !c.ObservedGeneration.Exists).Exists
            || !old.Conditions.Find(static c => c.ObservedGeneration.Exists).Exists)
        {
            return;
        }

        // Conditions with the same type are paired in their order.
        Dictionary<string, Queue<JsonView>> stored = [];
        foreach (PodConditionView condition in old.Conditions)
        {
            stored.TryAdd(condition.Type, []);
            stored[condition.Type].Enqueue(condition.ObservedGeneration);
        }

        foreach (PodConditionView condition in status.Conditions)
        {
            if (stored.GetValueOrDefault(condition.Type) is { Count: > 0 } generations)
            {
                condition.ObservedGeneration.Json.Default(generations.Dequeue());
            }
        }
    }

    /// <summary>Makes <c>podIP</c> the first of <c>podIPs</c>. If they differ, <c>podIP</c> wins: old clients know only it.</summary>
    /// <remarks>Kubernetes: pkg/apis/core/v1/conversion.go</remarks>
    private static void AlignAddresses(PodStatusView status)
    {
        status.Json.EnsureObject();
        (string one, string first) = (status.PodIP, status.PodIPs.First().Ip);
        if (one.Length > 0 && one != first)
        {
            status.PodIPs.Json.SetJson("[]"u8);
            status.PodIPs.Add().Ip.Set(one);
        }
        else if (one != first)
        {
            status.PodIP.Set(first);
        }
    }

    private static void UpdateEphemeralContainers(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        JsonObject wanted = updated.ObjectOrNew("spec");
        ReplaceAllBut(updated, old);
        updated.ObjectOrNew("spec").TakeFrom("ephemeralContainers", wanted);
        Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"]));
    }

    /// <summary>The resize subresource takes only the resources of pod and containers, and their resizePolicy (KEP-1287).</summary>
    private static void UpdateResources(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        JsonObject asked = updated.Object("spec")?.DeepClone().AsObject() ?? [];
        ReplaceAllBut(updated, old);
        foreach (string list in new[] { "containers", "initContainers" })
        {
            if (!HaveSameNames(asked, old.Object("spec"), list))
            {
                updated.ObjectOrNew("spec").TakeFrom(list, asked); // for ValidateResize to refuse
                continue;
            }

            foreach (JsonObject container in updated.Object("spec").Items(list))
            {
                if (asked.Items(list).FirstOrDefault(c => c.Text("name") == container.Text("name")) is { } wanted)
                {
                    container.TakeFrom("resources", wanted);
                    container.TakeFrom("resizePolicy", wanted);
                }
            }
        }

        if (asked.Has("resources") && !asked["resources"].SameAs(old.Object("spec")?["resources"]))
        {
            updated.ObjectOrNew("spec").TakeFrom("resources", asked);
            PodLevelResources.Default(updated.Object("spec"));
        }

        Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"]));
    }

    /// <summary>A resize must not change the QoS class, because the class determines the pod's cgroup.</summary>
    private static List<FieldError> ValidateResize(IndexedObject indexed, IndexedObject stored)
    {
        (JsonObject updated, JsonObject old) = (indexed.Tree, stored.Tree);
        if (!HaveSameNames(updated.Object("spec"), old.Object("spec"), "containers")
            || !HaveSameNames(updated.Object("spec"), old.Object("spec"), "initContainers"))
        {
            return [FieldError.Forbidden(FieldPath.New("spec"), "a resize may not add, remove or rename containers")];
        }

        bool isStatic = PodAnnotations.IsMirror(stored);
        if ((isStatic || old.Object("spec", "os").Text("name") == "windows") && !updated["spec"].SameAs(old["spec"]))
        {
            return [FieldError.Forbidden(FieldPath.Root.Key(""), $"{(isStatic ? "static" : "windows")} pods cannot be resized")];
        }

        List<FieldError> errors = PodValidation.Pod(indexed);
        PodLevelResources.Validate(errors, indexed.As<PodView>().Spec);
        if (QosOf(indexed.As<PodView>().Spec) != QosOf(stored.As<PodView>().Spec))
        {
            errors.Add(FieldError.Invalid(FieldPath.New("spec"), old.Object("status").Text("qosClass"),
                "Pod QOS Class may not change as a result of resizing"));
        }

        errors.AddRange(RemovedResources(updated.Object("spec"), old.Object("spec")));
        foreach (string part in (ReadOnlySpan<string>)["requests", "limits"])
        {
            if (!old.Object("spec", "resources").TextMap(part).Keys.All(updated.Object("spec", "resources", part).Has))
            {
                errors.Add(FieldError.Forbidden(FieldPath.New("spec", "resources", part), $"pod-level resource {part} cannot be removed"));
            }
        }

        if (!WithoutCpuAndMemory(updated).SameAs(WithoutCpuAndMemory(old)))
        {
            errors.Add(FieldError.Forbidden(FieldPath.New("spec"), "only cpu and memory resources are mutable"));
        }

        return errors;
    }

    private static JsonObject WithoutCpuAndMemory(JsonObject pod)
    {
        JsonObject spec = pod.Object("spec")?.DeepClone().AsObject() ?? [];
        foreach (JsonObject holder in PodContainers.Of(spec).Append(spec))
        {
            foreach (string part in (ReadOnlySpan<string>)["requests", "limits"])
            {
                JsonObject amounts = holder.ObjectOrNew("resources").ObjectOrNew(part);
                amounts.Remove("cpu");
                amounts.Remove("memory");
            }
        }

        return spec;
    }

    private static IEnumerable<FieldError> RemovedResources(JsonObject? spec, JsonObject? old) =>
        from list in (string[])["initContainers", "containers"]
        from pair in spec.Items(list).Zip(old.Items(list)).Index()
        from part in (string[])["requests", "limits"]
        where pair.Item.Second.Object("resources").Object(part)?.Any(r => !pair.Item.First.Object("resources").Object(part).Has(r.Key))
            == true
        select FieldError.Forbidden(FieldPath.New("spec").Child(list).Index(pair.Index).Child("resources").Child(part),
            $"resource {part} cannot be removed");

    private static bool HaveSameNames(JsonObject? spec, JsonObject? other, string list) =>
        spec.Items(list).Select(static c => c.Text("name")).SequenceEqual(other.Items(list).Select(static c => c.Text("name")));

    /// <summary>Resets the updated pod to the old one, keeping only the request's resourceVersion.</summary>
    private static void ReplaceAllBut(JsonObject updated, JsonObject old)
    {
        JsonObject requested = updated.ObjectOrNew("metadata");
        foreach (string part in new[] { "metadata", "spec", "status" })
        {
            updated.TakeFrom(part, old);
        }

        updated.ObjectOrNew("metadata").TakeFrom("resourceVersion", requested);
        updated.ObjectOrNew("metadata").TakeFrom("managedFields", requested);
    }
}
