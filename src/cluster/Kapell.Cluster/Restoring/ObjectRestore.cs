using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Core.Pods;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Cluster.Restoring;

/// <summary>
/// Creates the selected objects of a backup in the live cluster. Existing objects are not changed unless the store has lost their content,
/// and nothing that was meant to run once is started again.
/// </summary>
internal sealed class ObjectRestore(
    BackupObjects backup, KubeClient live, ClaimRestore claims, RestoreReport report, TimeProvider time, bool isDryRun)
{
    /// <summary>Resources that are created before all others, because pods and controllers refer to them.</summary>
    private static readonly string[] First = ["serviceaccounts", "secrets", "configmaps", "persistentvolumeclaims", "services", "roles",
        "rolebindings", "networkpolicies", "limitranges"];

    private readonly Dictionary<BackupObject, List<BackupObject>> _owners = [];
    private readonly List<BackupObject> _failed = [];
    private readonly Dictionary<BackupObject, BackupObject> _workloads = new(ReferenceEqualityComparer.Instance); // see RolloutState
    private readonly HashSet<BackupObject> _kept = new(ReferenceEqualityComparer.Instance); // the claims whose folder a node has kept
    private BackupObject[] _unserved = []; // the selected objects whose definition the live cluster lacks
    private bool _isNewNamespace;

    private string Namespace => backup.Namespace.Name;

    private RequestOptions Options => new() { DryRun = isDryRun };

    /// <exception cref="UpException">The namespace is being deleted.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        (KubeObject? space, bool isDamaged) = await FindLiveAsync(Resources.Namespaces, backup.Namespace.Key, stopping);
        if (space is { IsDeleting: true })
        {
            throw new UpException($"the namespace {Namespace} is still being deleted",
                $"kubectl describe namespace {Namespace} shows what it waits for");
        }

        _isNewNamespace = space is null && !isDamaged;
        if (isDamaged)
        {
            report.Note($"namespaces/{Namespace}", "it is damaged in the store, so the backup's replaces it. Its objects stay");
            await live.DeleteAsync(Resources.Namespaces, backup.Namespace.Key, new DeleteOptions { DryRun = isDryRun }, stopping);
        }

        if (_isNewNamespace || (isDamaged && !isDryRun))
        {
            await live.CreateAsync(Resources.Namespaces, new ObjectKey("", ""), Fresh(backup.Namespace.ToNode()), Options, stopping);
            report.Note($"namespaces/{Namespace}", isDryRun ? "would be created" : "created");
        }

        // Dependents precede their owners, or an operator would generate a new password in place of the one in the backup.
        List<BackupObject> made = [];
        _unserved = await UnservedAsync(stopping);
        await FindRolloutsAsync(stopping);
        await FindKeptClaimsAsync(stopping);
        foreach (BackupObject item in backup.Selected.OrderBy(Rank).ThenBy(o => !_kept.Contains(o)).ThenBy(o => !_workloads.ContainsKey(o))
            .ThenBy(static o => !o.Owners.Any()))
        {
            await TryAsync(item, async () => made.AddRange(await RestoreAsync(item, stopping) ? [item] : []));
        }

        foreach (BackupObject item in made.Where(o => !isDryRun && o.Owners.Any()))
        {
            await TryAsync(item, () => LinkOwnersAsync(item, stopping));
        }

        await claims.Changed.SettleAsync(report, stopping);
    }

    /// <summary>Removes the fields that the cluster sets in each new object.</summary>
    internal static JsonObject Fresh(JsonObject json, bool isBuiltIn = true)
    {
        JsonObject metadata = json.ObjectOrNew("metadata");
        foreach (string field in (string[])["uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink",
            "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences"])
        {
            metadata.Remove(field);
        }

        if (!isBuiltIn)
        {
            return json; // Without a status subresource, the status tells the operator what has run already.
        }

        json.Remove("status");
        switch (json.Text("kind"))
        {
            case "Pod":
                json.Object("spec")?.Remove("nodeName");
                json.Object("spec")?.Remove("ephemeralContainers");
                break;
            case "Job" when !json["spec"].Bool("manualSelector"):
                json.Object("spec")?.Remove("selector"); // selector and labels hold the old job's uid
                foreach (string label in (string[])["controller-uid", "batch.kubernetes.io/controller-uid"])
                {
                    json.Object("spec", "template", "metadata", "labels")?.Remove(label);
                    metadata.Object("labels")?.Remove(label);
                }

                break;
            case "Secret" when json.Text("type") == "kubernetes.io/service-account-token":
                metadata.Object("annotations")?.Remove("kubernetes.io/service-account.uid"); // The token is bound to that uid.
                json.Object("data")?.Remove("token");
                break;
        }

        return json;
    }

    // A new quota refuses all that it counts until its controller has computed the usage, so it comes last.
    private int Rank(BackupObject item) => item.Resource switch
    {
        { BuiltIn: "resourcequotas" } => First.Length + 3,
        _ when PodsAwaitedBy(item).Length > 0 => First.Length + 2, // after all else that those pods may need
        { IsBuiltIn: false } => First.Length + 1,
        _ => Array.IndexOf(First, item.Resource.BuiltIn) is >= 0 and var place ? place : First.Length,
    };

    private async Task TryAsync(BackupObject item, Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception e) when (e is UpException or StatusException or HttpRequestException or TimeoutException or IOException
            or UnauthorizedAccessException)
        {
            _failed.Add(item);
            report.Failed(item.Title, ProblemException.Inline(e));
        }
    }

    /// <summary>Notes the claims whose folders a node has kept. They go first, before other claims' files can fill that disk.</summary>
    private async Task FindKeptClaimsAsync(CancellationToken stopping)
    {
        foreach (BackupObject claim in backup.Selected.Where(static o => o.Resource.BuiltIn == "persistentvolumeclaims"))
        {
            try
            {
                if (await claims.Kept.HasFolderAsync(claim.Value, stopping))
                {
                    _kept.Add(claim);
                }
            }
            catch (Exception e) when (Polling.IsTransient(e, stopping))
            {
                _kept.Add(claim); // It may be kept. Its own restore asks again, and reports the fault.
            }
        }
    }

    private async Task<BackupObject[]> UnservedAsync(CancellationToken stopping)
    {
        List<BackupObject> unserved = [];
        foreach (IGrouping<GroupVersionResource, BackupObject> kind in backup.Selected.Where(static o => !o.Resource.IsBuiltIn)
            .GroupBy(static o => o.Resource.Id))
        {
            try
            {
                await live.ListPageAsync(kind.Key, Namespace, new ListOptions { Limit = 1 }, stopping);
            }
            catch (StatusException e) when (e.Code == 404)
            {
                unserved.AddRange(kind);
            }
        }

        return [.. unserved];
    }

    /// <summary>Notes the <see cref="RolloutState"/> of each missing workload. It is created first, and then adopted.</summary>
    private async Task FindRolloutsAsync(CancellationToken stopping)
    {
        foreach (IGrouping<BackupObject?, BackupObject> parts in backup.Selected.GroupBy(o => RolloutState.WorkloadOf(o, backup.Selected)))
        {
            if (parts.Key is { } workload && WhyLeftOut(workload) is null
                && await FindLiveAsync(workload.Resource.Id, workload.Value.Key, stopping) is (null, false))
            {
                foreach (BackupObject part in parts)
                {
                    _workloads[part] = workload;
                }
            }
        }
    }

    /// <summary>The restored pods that a workload would replace at once if they were not ready.</summary>
    private KubeObject[] PodsAwaitedBy(BackupObject workload)
    {
        bool isOrdered = workload.Value.Spec.Text("podManagementPolicy") == "OrderedReady";
        return isOrdered || workload.Resource.BuiltIn is not ("daemonsets" or "statefulsets") ? []
            : [.. _workloads.Where(part => part.Value == workload).Select(static part => part.Key).Except(_failed)
                .Where(static o => o.Resource.BuiltIn == "pods" && o.Value.IsReady()).Select(static o => o.Value)];
    }

    /// <summary>Refuses an object that a second run could not mend, because it would exist by then.</summary>
    private void RequireDependencies(BackupObject item)
    {
        if (_unserved.FirstOrDefault(o => o == item || BackupObjects.BelongsTo(item, o)) is { } custom)
        {
            throw new UpException($"the cluster does not serve {custom.Resource.Id.GroupResource}",
                "install its CustomResourceDefinition first");
        }

        if (item.Resource.BuiltIn == "persistentvolumeclaims" && !_kept.Contains(item) && claims.IsSaved(item.Value.Spec.Text("volumeName"))
            && _failed.Find(o => _kept.Contains(o) && WhyLeftOut(o) is null) is { } waiting)
        {
            throw new UpException($"its files could make a node erase those that it has kept of {waiting.Title}",
                $"restore that claim first; or take only this one, with --only {Namespace}/{item.Title}");
        }

        bool IsNeeded(BackupObject part) => OwnersOf(part).Contains(item) || (item.Resource.Id == HostedCluster.Resource
            && part.Value.Labels.GetValueOrDefault(TenantObjects.VolumeLabel) == new HostedCluster(item.Value).Volume);
        if (_failed.Find(o => o.Resource.BuiltIn == "persistentvolumeclaims" && IsNeeded(o)) is { } claim)
        {
            throw new UpException($"it would get an empty claim in place of {claim.Title}", "restore that claim first");
        }
    }

    /// <summary>The objects that would create a claim anew, such as its StatefulSet and the custom resource of an operator.</summary>
    private List<BackupObject> OwnersOf(BackupObject claim)
    {
        if (!_owners.TryGetValue(claim, out List<BackupObject>? found))
        {
            _owners[claim] = found = [.. backup.All.Where(other => BackupObjects.BelongsTo(claim, other))];
            for (int i = 0; i < found.Count; i++)
            {
                // An ephemeral claim ends with its pod, and the pod's successor is meant to get an empty one.
                BackupObject part = found[i];
                if (part.Resource.BuiltIn != "pods")
                {
                    found.AddRange([.. backup.All.Where(other => BackupObjects.BelongsTo(part, other)).Except(found)]);
                }
            }
        }

        return found;
    }

    /// <returns>Why an object needs no copy, because a controller creates it again; null if it needs one.</returns>
    internal static string? WhyRecreated(BackupObject item, IEnumerable<BackupObject> all)
    {
        KubeObject value = item.Value;
        string controller = item.Owners.Where(static o => o.Bool("controller")).Select(static o => $"{o.Text("kind")} {o.Text("name")}")
            .FirstOrDefault("");
        bool IsMadeBy(string kind) => controller.StartsWith(kind + " ", StringComparison.Ordinal);
        bool IsOfSelector(BackupObject service) =>
            service.Resource.BuiltIn == "services" && service.Value.Key == value.Key && service.Value.Spec.TextMap("selector").Count > 0;
        return item.Resource.BuiltIn switch
        {
            "pods" or "replicasets" or "controllerrevisions" or "endpointslices" when controller.Length > 0 =>
                $"{controller} makes its own",
            "jobs" when IsMadeBy("CronJob") && !item.IsNamed => $"{controller} makes its own",
            _ when IsMadeBy("Pod") => $"it ends with {controller}",
            "endpoints" when all.Any(IsOfSelector) => $"Service {value.Name} makes its own",
            "configmaps" when value.Name == "kube-root-ca.crt" => "the cluster makes its own",
            _ => null,
        };
    }

    /// <returns>Why an object is not created; null if it is.</returns>
    private string? WhyLeftOut(BackupObject item)
    {
        KubeObject value = item.Value;
        return item.Resource.BuiltIn switch
        {
            _ when _workloads.ContainsKey(item) => null,
            "pods" when value.Status.Text("phase") is "Succeeded" or "Failed" => "it had finished",
            _ when WhyRecreated(item, backup.All) is { } why => why,
            _ when item.IsNamed => null,
            "pods" when value.Spec.Text("restartPolicy") != "Always" =>
                $"it runs once and may have finished since; --only {Namespace}/{item.Title} starts it again",
            _ when value.IsDeleting => $"it was being deleted; --only {Namespace}/{item.Title} restores it anyway",
            _ => null,
        };
    }

    /// <returns>True if the object was created.</returns>
    private async Task<bool> RestoreAsync(BackupObject item, CancellationToken stopping)
    {
        // In a namespace that this restore has created, the default account is the controller's and lacks the backup's pull secrets.
        bool replaces = _isNewNamespace && item is { Resource.BuiltIn: "serviceaccounts", Value.Name: "default" };
        string? why = WhyLeftOut(item);
        if (why is not null && !item.IsNamed)
        {
            report.LeftOut(item.Title, why);
            if (item.Resource.BuiltIn == "persistentvolumeclaims" && !claims.AllowsEmpty
                && await FindLiveAsync(item.Resource.Id, item.Value.Key, stopping) is not ({ IsDeleting: false }, _))
            {
                _failed.Add(item);
            }

            return false;
        }

        (KubeObject? existing, bool isDamaged) = replaces ? (null, false) : await FindLiveAsync(item.Resource.Id, item.Value.Key, stopping);
        if (existing is not null)
        {
            if (existing.IsDeleting)
            {
                _failed.Add(item);
                report.Failed(item.Title, "it is still being deleted");
            }
            else if (item.Resource.BuiltIn == "persistentvolumeclaims"
                && await claims.MendAsync(existing, item.IsNamed, stopping) is { } mended)
            {
                report.Restored(item.Title, mended);
            }
            else
            {
                report.Exists(item.Title);
                string volume = item.Value.Spec.Text("volumeName");
                if (item.Resource.BuiltIn == "persistentvolumeclaims" && volume.Length > 0 && volume != existing.Spec.Text("volumeName"))
                {
                    report.Note(item.Title, $"it was created anew, so the files of its former volume {volume} are left out. For those, "
                        + $"scale its workload to 0, delete the claim, and run the same command again; --{ClaimRestore.EmptyFlag} "
                        + $"does without. {ClaimGroup.ScalingCaveat}");
                    if (!claims.AllowsEmpty && await claims.HasDataAsync(item.Value, stopping))
                    {
                        _failed.Add(item);
                    }
                }
                else if (item.Resource.BuiltIn == "persistentvolumeclaims" && existing.Status.Text("phase") == "Lost")
                {
                    report.Note(item.Title, $"it has lost its volume {volume}, which the backup does not give. Choose an earlier --at");
                }
                else if (item.Resource.BuiltIn == "persistentvolumeclaims" && claims.IsSaved(volume))
                {
                    report.Note(item.Title, "its volume or another of its pod has files, so the saved ones are left out. kapell volumes "
                        + "restore puts one of this server's copies in their place; for another source, first move the present files away");
                }
            }

            return false;
        }

        if (why is not null)
        {
            report.Failed(item.Title, why);
            return false;
        }

        RequireDependencies(_workloads.GetValueOrDefault(item, item));
        if (isDamaged)
        {
            RequireReplaceable(item);
            await live.DeleteAsync(item.Resource.Id, item.Value.Key, new DeleteOptions { DryRun = isDryRun }, stopping);
            report.Note(item.Title, "it is damaged in the store, so the backup's replaces it");
            if (isDryRun)
            {
                report.Restored(item.Title, "");
                return true;
            }
        }

        if (!isDryRun && PodsAwaitedBy(item) is [_, ..] pods)
        {
            report.Note(item.Title, "waits until the pods of its earlier revision are ready");
            if (await RolloutState.AwaitPodsAsync(live, item, pods, time, stopping) is { } late)
            {
                report.Note(item.Title, $"{late}. If its rollout is stuck: kubectl -n {Namespace} rollout undo {item.Title}");
            }
        }

        JsonObject json = item.Value.ToNode();
        (json["apiVersion"], json["kind"]) = (item.Resource.Id.ApiVersion, item.Resource.Kind); // Items of a list may lack both.
        Fresh(json, item.Resource.IsBuiltIn);
        if (item.Resource.Id == HostedCluster.Resource && new HostedCluster(item.Value) is { HasServed: true } hosted)
        {
            // The former release named the volume only by the UID and in the status, both of which the new object lacks.
            json.ObjectOrNew("metadata").ObjectOrNew("annotations")[HostedCluster.VolumeAnnotation] = hosted.Volume;
        }

        string note = item.Resource.BuiltIn switch
        {
            "persistentvolumeclaims" => await claims.PrepareAsync(json, item.IsNamed, stopping),
            "jobs" => Suspend(item.Value, json),
            _ => "",
        };
        try
        {
            note += await CreateAsync(item, json, stopping);
        }
        catch (StatusException e) when (e.IsAlreadyExists && replaces)
        {
            await live.PatchAsync(item.Resource.Id, item.Value.Key, PatchKind.Merge, json, stopping);
        }

        if (item.Resource.BuiltIn == "jobs" && IsFinished(item.Value) && !isDryRun)
        {
            await live.PatchAsync(item.Resource.Id, item.Value.Key, PatchKind.Merge,
                new JsonObject { ["status"] = item.Value.ToNode()["status"]?.DeepClone() }, RequestOptions.For("status"), stopping);
        }

        if (item.Resource.BuiltIn == "statefulsets" && !isDryRun && item.Value.Status.Text("currentRevision") is { Length: > 0 } current
            && current != item.Value.Status.Text("updateRevision"))
        {
            // The pods below a rollout's partition are created from this revision.
            await live.PatchAsync(item.Resource.Id, item.Value.Key, PatchKind.Merge,
                new JsonObject { ["status"] = new JsonObject { ["currentRevision"] = current } }, RequestOptions.For("status"), stopping);
        }

        report.Restored(item.Title, note);
        if (item.Resource.Id is { Group: "kapell.io", Resource: "clusters" })
        {
            report.Note(item.Title, "kubeconfigs that were revoked after this backup can work again; "
                + $"kapell cluster rotate {item.Value.Name} -n {item.Value.Namespace} revokes them");
        }
        return true;
    }

    private async Task<(KubeObject? Existing, bool IsDamaged)> FindLiveAsync(
        GroupVersionResource resource, ObjectKey key, CancellationToken stopping)
    {
        try
        {
            return (await BackupObjects.FindAsync(live, resource, key, stopping), false);
        }
        catch (StatusException e) when (e.Status.Reason == "StorageReadError")
        {
            return (null, true);
        }
    }

    /// <summary>A replacement has a new UID, so all that the damaged object owns is deleted. That must not include data.</summary>
    /// <remarks>The API server itself refuses to delete a damaged claim whose volume is not retained.</remarks>
    private static void RequireReplaceable(BackupObject item)
    {
        JsonElement retention = item.Value.Spec.Get("persistentVolumeClaimRetentionPolicy");
        if (!item.Resource.IsBuiltIn || retention.Text("whenDeleted") == "Delete")
        {
            throw new UpException("it is damaged in the store, and replacing it would delete what it owns, which may be claims and Secrets",
                "remove it from their ownerReferences, delete it, and repeat this; or restore the whole cluster with kapell restore --at");
        }
    }

    internal static bool IsFinished(KubeObject job) =>
        job.Status.Items("conditions").Any(static c => c.Text("type") is "Complete" or "Failed" && c.Text("status") == "True");

    /// <summary>Suspends a Job. If it were left out, the next <c>kubectl apply</c> or its operator would create and run it.</summary>
    private string Suspend(KubeObject job, JsonObject json)
    {
        json.ObjectOrNew("spec")["suspend"] = true;
        return IsFinished(job) ? "finished, and suspended so that it does not run again"
            : job.Spec.Bool("suspend") ? ""
            : $"suspended, since it may have finished after the backup; to run it: kubectl -n {Namespace} patch job {job.Name} "
                + """-p '{"spec":{"suspend":false}}'""";
    }

    /// <returns>A note if a Service had to give up an address or port that another has taken; else empty.</returns>
    private async Task<string> CreateAsync(BackupObject item, JsonObject json, CancellationToken stopping)
    {
        if (isDryRun && _isNewNamespace)
        {
            return ""; // The API server checks nothing in a namespace that does not exist.
        }

        try
        {
            await live.CreateAsync(item.Resource.Id, new ObjectKey(Namespace, ""), json, Options, stopping);
            return "";
        }
        catch (StatusException e) when (item.Resource.BuiltIn == "services" && e.Code is 422 or 500 && GiveUp(json.ObjectOrNew("spec"), e))
        {
            await CreateAsync(item, json, stopping);
            return "with another cluster IP or node port, since its own is taken";
        }
    }

    /// <summary>Removes what the refusal names from a Service's spec; false if it names nothing that could be removed.</summary>
    private static bool GiveUp(JsonObject spec, StatusException refusal)
    {
        bool Names(string field) => refusal.Message.Contains(field, StringComparison.Ordinal);
        if (Names("spec.clusterIP") && spec.Text("clusterIP") is not ("" or "None"))
        {
            spec.Remove("clusterIPs");
            return spec.Remove("clusterIP");
        }

        return spec.Items("ports").Where((_, i) => Names($"spec.ports[{i}].nodePort")).Any(static port => port.Remove("nodePort"))
            || (Names("healthCheckNodePort") && spec.Remove("healthCheckNodePort"));
    }

    /// <summary>Gives an object its owners under their new uids. A reference to a missing owner would get the object collected.</summary>
    private async Task LinkOwnersAsync(BackupObject item, CancellationToken stopping)
    {
        JsonArray references = [];
        foreach (JsonElement owner in item.Owners)
        {
            GroupKind kind = GroupVersionKind.Of(owner.Text("apiVersion"), owner.Text("kind")).GroupKind;
            if (backup.Kinds.FirstOrDefault(r => new GroupKind(r.Id.Group, r.Kind) == kind) is { } resource
                && await BackupObjects.FindAsync(live, resource.Id,
                    new ObjectKey(resource.IsNamespaced ? Namespace : "", owner.Text("name")), stopping) is { IsDeleting: false } found)
            {
                JsonObject reference = KubeObject.From(owner).ToNode();
                reference["uid"] = found.Uid;
                references.Add((JsonNode)reference);
            }
            else
            {
                report.Note(item.Title, $"no longer owned by {kind.Kind} {owner.Text("name")}, which does not exist");
            }
        }

        if (references.Count > 0)
        {
            await live.PatchAsync(item.Resource.Id, item.Value.Key, PatchKind.Merge,
                new JsonObject { ["metadata"] = new JsonObject { ["ownerReferences"] = references } }, stopping);
        }
    }
}
