using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.Answers;
using Kapell.Story.Diagnosis;
using Kapell.Story.History;
using Kapell.Story.Texts;
using Kapell.Story.Watching;

namespace Kapell.Story.Asking;

/// <summary>Diagnoses one object by reading it and its related objects, with the client's permissions.</summary>
internal sealed class WhyAnswerer(KubeClient client, IDiagnosisTexts texts)
{
    private const int PodsMax = 200;
    private const int PodsInStory = 10;
    private const int WritesMax = 300;
    private readonly PodDiagnosis _pods = new(texts);

    /// <exception cref="StatusException">The object may not be read, or neither the cluster nor its history has it.</exception>
    public async Task<WhyAnswer> AskAsync(KnownKind kind, string ns, string name, CancellationToken cancellation)
    {
        ObjectKey key = new(kind.IsNamespaced ? ns : "", name);
        KubeObject value;
        try
        {
            value = await client.GetAsync(kind.Resource, key, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            HistoryAnswer newest = await HistoryAsync(
                new HistoryQuery { Resource = kind.Resource.GroupResource, Namespace = key.Namespace, Name = name, Limit = 1 },
                cancellation);
            if (newest.Writes is not [{ } last])
            {
                if (newest.Gaps is not [.., { } gap])
                {
                    throw;
                }

                throw new StatusException(e.Status with { Message = $"{e.Message}, but {gap.Text}" });
            }

            HistoryAnswer life = await HistoryAsync(new HistoryQuery { Related = [last.Uid], Limit = WritesMax }, cancellation);
            ObjectWrite? creation = life.Writes.FirstOrDefault(w => w.Uid == last.Uid && w.Deed == "created");
            return Answer(kind, key,
                kind == KnownKind.Store ? new Finding(Health.Well, texts.Exists) : new Finding(Health.Waiting, texts.WasDeleted),
                life, creation?.At);
        }

        List<string> related = [value.Uid];
        Finding finding = kind == KnownKind.Pod ? await PodAsync(value, cancellation)
            : kind == KnownKind.Service ? await ServiceAsync(value, related, cancellation)
            : kind == KnownKind.Claim ? await ClaimAsync(value, cancellation)
            : kind == KnownKind.Node ? new NodeDiagnosis(texts).Of(value)
            : KnownKind.All.Contains(kind) ? await WorkloadAsync(value, related, cancellation)
            : new Finding(Health.Well, texts.Exists);
        if (kind == KnownKind.Node)
        {
            related.Add(name); // kubelets put the node's name into an event's involvedObject.uid
        }

        HistoryAnswer history = await HistoryAsync(new HistoryQuery { Related = related, Limit = WritesMax }, cancellation);
        Gap[] omission = WatchedResource.OmissionOf(kind.Resource.Group, kind.Resource.Resource, key.Namespace) is { } one ? [one] : [];
        return Answer(kind, key, finding, history with { Gaps = [.. omission, .. history.Gaps] },
            value.Metadata.Get("creationTimestamp") is { ValueKind: JsonValueKind.String } created ? created.GetDateTimeOffset() : null);
    }

    /// <param name="created">The object's creation time; null if it is unknown.</param>
    private static WhyAnswer Answer(KnownKind kind, ObjectKey key, Finding finding, HistoryAnswer history, DateTimeOffset? created) =>
        new(kind.Words[0], key.Namespace, key.Name, finding, history.Writes, history.Begin)
        {
            Gaps = [.. history.Gaps.Where(g => !(g.Until < created))], IsOlder = !(created >= history.Begin),
        };

    private async Task<HistoryAnswer> HistoryAsync(HistoryQuery question, CancellationToken cancellation)
    {
        try
        {
            return await new HistoryClient(client).AskAsync(question, cancellation);
        }
        catch (StatusException)
        {
            return new HistoryAnswer([], null, []); // the API server keeps no history: diagnose the current state only
        }
    }

    private async Task<Finding> PodAsync(KubeObject pod, CancellationToken cancellation)
    {
        IReadOnlyList<KubeObject> events = await EventsAsync(pod, cancellation);
        KubeObject? node = null;
        try
        {
            node = pod.Spec.Text("nodeName") is { Length: > 0 } name
                ? await client.GetAsync(Resources.Nodes, new ObjectKey("", name), cancellation) : null;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The node was deleted; the diagnosis reports a null node as unreachable.
        }
        catch (StatusException e) when (e.Status.Code == 403)
        {
            node = Healthy; // without permission to read nodes, assume that the node is healthy
        }

        return _pods.Of(pod, events, node);
    }

    private static readonly KubeObject Healthy =
        new("""{"kind":"Node","metadata":{"name":""},"status":{"conditions":[{"type":"Ready","status":"True"}]}}"""u8);

    private async Task<Finding> WorkloadAsync(KubeObject owner, List<string> related, CancellationToken cancellation)
    {
        bool isJob = owner.Kind == "Job", isDaemon = owner.Kind == "DaemonSet";
        long wanted = isJob ? owner.Spec.Long("completions", 1) : isDaemon ? owner.Status.Long("desiredNumberScheduled")
            : owner.Spec.Long("replicas", 1);
        long ready = owner.Status.Long(isJob ? "succeeded" : isDaemon ? "numberReady" : "readyReplicas");
        string selector = SelectorOf(owner.Spec.Get("selector", "matchLabels"));
        IReadOnlyList<KubeObject> sets = owner.Kind == "Deployment"
            ? [.. (await client.ListAsync(Resources.ReplicaSets, owner.Namespace, new ListOptions { LabelSelector = selector },
                cancellation)).Items
                .Where(s => OwnerOf(s) == owner.Uid)] : [];
        string[] owners = [owner.Uid, .. sets.Select(static s => s.Uid)];
        KubeObject[] pods = [.. (await PodsAsync(owner.Namespace, selector, cancellation)).Where(p => owners.Contains(OwnerOf(p)))];
        related.AddRange(sets.Select(static s => s.Uid));
        related.AddRange(pods.OrderByDescending(static p => p.Metadata.Text("creationTimestamp")).Take(PodsInStory)
            .Select(static p => p.Uid));
        if (ready >= wanted)
        {
            return new Finding(Health.Well, isJob ? texts.Done : texts.PodsRun(ready, wanted));
        }

        Finding? worst = await WorstAsync(pods, cancellation);
        if (pods.Length >= wanted && worst is not null)
        {
            return worst;
        }

        string refusal = await RefusalAsync([.. sets, owner], cancellation);
        return refusal.Contains("exceeded quota", StringComparison.Ordinal)
                ? new Finding(Health.Ill, texts.QuotaExceeded, refusal, $"kubectl describe quota -n {owner.Namespace}")
            : refusal.Length > 0 ? new Finding(Health.Ill, texts.AdmissionRefuses, refusal)
            : worst ?? new Finding(Health.Waiting, texts.PodsRun(ready, wanted));
    }

    /// <summary>Returns the error with which the owner's controller fails to create pods, or an empty string.</summary>
    private async Task<string> RefusalAsync(IReadOnlyList<KubeObject> owners, CancellationToken cancellation)
    {
        foreach (KubeObject owner in owners)
        {
            if (owner.Status.Items("conditions")
                .FirstOrDefault(static c => c.Text("type") == "ReplicaFailure" && c.Text("status") == "True")
                .Text("message") is { Length: > 0 } message)
            {
                return message;
            }

            if ((await EventsAsync(owner, cancellation)).LastOrDefault(static e => e.Root.Text("reason") == "FailedCreate") is { } failed)
            {
                return failed.Root.Text("message");
            }
        }

        return "";
    }

    private async Task<Finding?> WorstAsync(IReadOnlyList<KubeObject> pods, CancellationToken cancellation)
    {
        Finding? worst = null;
        foreach (KubeObject pod in pods.Where(static p => !p.IsDeleting).Take(PodsInStory))
        {
            Finding found = await PodAsync(pod, cancellation);
            if (found.Health != Health.Well && (worst is null || found.Health > worst.Health))
            {
                worst = found with { Text = texts.PodIs(pod.Name, found.Text) };
            }
        }

        return worst;
    }

    private async Task<Finding> ServiceAsync(KubeObject service, List<string> related, CancellationToken cancellation)
    {
        KubeList slices = await client.ListAsync(Resources.EndpointSlices, service.Namespace,
            new ListOptions { LabelSelector = "kubernetes.io/service-name=" + service.Name }, cancellation);
        int ready = slices.Items.SelectMany(static s => s.Root.Items("endpoints"))
            .Count(static e => e.Get("conditions").Bool("ready", absent: true));
        related.AddRange(slices.Items.Select(static s => s.Uid));
        if (ready > 0)
        {
            return new Finding(Health.Well, texts.Serves(ready));
        }

        string selector = SelectorOf(service.Spec.Get("selector"));
        if (selector.Length == 0)
        {
            return new Finding(Health.Ill, texts.NoSelector, "", $"kubectl get endpointslices -n {service.Namespace}");
        }

        IReadOnlyList<KubeObject> pods = await PodsAsync(service.Namespace, selector, cancellation);
        return await WorstAsync(pods, cancellation)
            ?? new Finding(Health.Ill, texts.SelectsNothing(selector), "", $"kubectl get pods --show-labels -n {service.Namespace}");
    }

    private async Task<Finding> ClaimAsync(KubeObject claim, CancellationToken cancellation)
    {
        if (claim.Status.Text("phase") == "Bound")
        {
            return new Finding(Health.Well, texts.Bound(claim.Spec.Text("volumeName")));
        }

        string name = claim.Spec.Text("storageClassName");
        try
        {
            KubeObject? storage = name.Length == 0 ? null
                : await client.GetAsync(Resources.StorageClasses, new ObjectKey("", name), cancellation);
            IReadOnlyList<KubeObject> events = await EventsAsync(claim, cancellation);
            return storage is null ? new Finding(Health.Ill, texts.NoClass(name), "", "kubectl get storageclasses")
                : events.LastOrDefault(static e => e.Root.Text("type") == "Warning") is { } warning
                ? new Finding(Health.Ill, texts.NoVolume, warning.Root.Text("message"))
                : storage.Root.Text("volumeBindingMode") == "WaitForFirstConsumer" ? new Finding(Health.Waiting, texts.WaitsForPod)
                : new Finding(Health.Waiting, texts.NoVolume);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return new Finding(Health.Ill, texts.NoClass(name), "", "kubectl get storageclasses");
        }
    }

    private async Task<IReadOnlyList<KubeObject>> EventsAsync(KubeObject about, CancellationToken cancellation) =>
        (await client.ListAsync(Resources.Events, about.Namespace, new ListOptions { FieldSelector = "involvedObject.uid=" + about.Uid },
            cancellation)).Items;

    private async Task<IReadOnlyList<KubeObject>> PodsAsync(string ns, string selector, CancellationToken cancellation) =>
        selector.Length == 0 ? []
            : (await client.ListPageAsync(Resources.Pods, ns, new ListOptions { LabelSelector = selector, Limit = PodsMax },
                cancellation)).Items;

    private static string SelectorOf(JsonElement labels) => labels.ValueKind != JsonValueKind.Object ? ""
        : string.Join(',', labels.EnumerateObject().Select(static l => $"{l.Name}={l.Value}"));

    private static string OwnerOf(KubeObject value) =>
        value.Metadata.Items("ownerReferences").Where(static o => o.Bool("controller")).Select(static o => o.Text("uid"))
            .FirstOrDefault("");
}
