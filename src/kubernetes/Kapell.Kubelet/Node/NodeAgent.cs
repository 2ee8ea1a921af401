using System.Collections.Concurrent;
using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;

namespace Kapell.Kubelet.Node;

/// <summary>
/// Runs one worker per pod: for pods from the API server's watch, static pod manifests, and orphaned pods in the runtime. Relists the
/// runtime every second while it has pods, like upstream's PLEG, and wakes the workers whose pods changed.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class NodeAgent(PodServices services, Informer? pods, MirrorPods? mirrors)
{
    private static readonly TimeSpan LeftoversEvery = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan UsageEvery = TimeSpan.FromSeconds(10);
    private readonly ConcurrentDictionary<string, (PodWorker Worker, Task Task)> _workers = new(StringComparer.Ordinal);
    private readonly StaticPodFolder _manifests = new(services.Options, services.Logger);
    private readonly HashSet<string> _static = new(StringComparer.Ordinal); // UIDs of static pods; relist loop only
    private readonly Lock _lock = new();
    private CancellationToken _stopping;
    private DateTimeOffset _leftoversAt;
    private Task _unstaging = Task.CompletedTask;
    private readonly Dictionary<string, Task> _removals = new(StringComparer.Ordinal); // of orphaned pods' folders, by UID
    private DateTimeOffset _usageAt;
    private long? _relistedAt;

    /// <summary>Tracks how long the runtime has left a relist unanswered, for the PLEG health check.</summary>
    public PendingRequestTimer Relist { get; } = new(services.Time);

    public IEnumerable<Pod> Pods => _workers.Values.Select(w => w.Worker.Pod);

    public IEnumerable<Pod> Admitted => Running.Select(w => w.Pod);

    /// <summary>The workers of admitted pods whose containers may still be running.</summary>
    public IEnumerable<PodWorker> Running => _workers.Values.Select(w => w.Worker).Where(w => w.HoldsResources);

    public Pod? Find(string ns, string name) =>
        Pods.Where(p => p.Namespace == ns && p.Name == name).OrderBy(p => p.IsDeleting).FirstOrDefault();

    public async Task RunAsync(CancellationToken stopping)
    {
        _stopping = stopping;
        services.IsAssigned = uid => _workers.TryGetValue(uid, out var entry) && !entry.Worker.IsRemoved;
        pods?.AddHandler(new InformerHandler
        {
            OnAdded = Observe,
            OnUpdated = (_, now) => Observe(now),
            OnDeleted = gone => Remove(gone.Uid),
        });
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                ReadStaticPods();
                await RelistAsync(stopping);
                if (mirrors is not null)
                {
                    await mirrors.SyncAsync([.. Pods.Where(p => p.IsStatic && _static.Contains(p.Uid))], stopping);
                }

                await services.Time.DelayAsync(services.RelistPace.NextPause(), stopping);
            }
            catch (Exception) when (stopping.IsCancellationRequested)
            {
                break; // Containers are left running: the next kubelet adopts them.
            }
            catch (Exception e)
            {
                Failures.Count("kubelet");
                Log.TaskFailed(services.Logger, "relisting the runtime's pods", Log.Text(e));
                await Task.WhenAny(services.Time.DelayAsync(RelistPace.Usual, stopping)); // WhenAny does not throw on cancellation.
            }
        }

        await Task.WhenAll(_workers.Values.Select(w => w.Task));
        await Task.WhenAny(_unstaging);
        await Task.WhenAll(_removals.Values);
    }

    private void Observe(KubeObject copy)
    {
        Pod pod = new(copy) { IsFromApi = true };
        Update(pod);
        services.Statuses.Compare(pod.MirrorOf ?? pod.Uid, copy);
    }

    /// <summary>Adds a pod that is assigned to this node, or passes a changed pod to its worker.</summary>
    public void Update(Pod pod)
    {
        // A mirror pod only represents a static pod and gets no worker of its own.
        if (pod.IsMirror || pod.Uid.Length == 0)
        {
            return;
        }

        // Workers are keyed by UID: a pod with the same name and another UID is a replacement with its own worker.
        Ensure(pod).Update(pod);
    }

    /// <summary>Tears down a pod that was removed from the API server or from the static pod manifests.</summary>
    public void Remove(string uid)
    {
        if (_workers.TryGetValue(uid, out var entry))
        {
            entry.Worker.Remove();
        }
    }

    private PodWorker Ensure(Pod pod)
    {
        lock (_lock)
        {
            if (_workers.TryGetValue(pod.Uid, out var entry))
            {
                return entry.Worker;
            }

            PodWorker worker = new(services, pod);
            _workers[pod.Uid] = (worker, RunWorkerAsync(worker, pod.Uid));
            return worker;
        }
    }

    private async Task RunWorkerAsync(PodWorker worker, string uid)
    {
        await Task.Yield();
        await worker.RunAsync(_stopping);
        if (worker.IsFinished)
        {
            _workers.TryRemove(uid, out _);
        }
    }

    private readonly Dictionary<string, string> _fingerprints = new(StringComparer.Ordinal);

    private async Task RelistAsync(CancellationToken stopping)
    {
        // A node without pods relists rarely: the runtime can then only report orphaned containers.
        if (_workers.IsEmpty && _fingerprints.Count == 0 && _relistedAt is { } at && services.Time.GetElapsedTime(at) < RelistPace.Empty
            && (services.Time.GetUtcNow() - _leftoversAt).Duration() <= LeftoversEvery)
        {
            return;
        }

        Relist.Ask();
        long begun = services.Time.GetTimestamp();
        IReadOnlyDictionary<string, RuntimeEntry> all = await services.Reader.AllAsync(stopping);
        Relist.Answered();
        services.Meters.Relisted(services.Time.GetElapsedTime(begun),
            _relistedAt is { } last ? services.Time.GetElapsedTime(last, begun) : null);
        _relistedAt = begun;
        foreach ((string uid, RuntimeEntry entry) in all)
        {
            if (_workers.TryGetValue(uid, out var worker))
            {
                if (!_fingerprints.TryGetValue(uid, out string? before) || before != entry.Fingerprint)
                {
                    worker.Worker.Wake();
                }
            }
            else if (pods is null || pods.HasSynced)
            {
                // A pod without a worker is known to be an orphan only once the informer has synced.
                Log.Orphan(services.Logger, entry.Namespace, entry.Name, uid);
                Ensure(new Pod(KubeObject.From(new JsonObject
                {
                    ["metadata"] = new JsonObject { ["name"] = entry.Name, ["namespace"] = entry.Namespace, ["uid"] = uid },
                    ["spec"] = new JsonObject(),
                }))).Remove();
            }

            _fingerprints[uid] = entry.Fingerprint;
        }

        foreach (string uid in _fingerprints.Keys.Where(k => !all.ContainsKey(k)).ToArray())
        {
            _fingerprints.Remove(uid);
            if (_workers.TryGetValue(uid, out var worker))
            {
                worker.Worker.Wake();
            }
        }

        DateTimeOffset now = services.Time.GetUtcNow();
        if ((now - _usageAt).Duration() > UsageEvery)
        {
            _usageAt = now;
            LookAtUsage();
            _unstaging = _unstaging.IsCompleted ? services.CsiVolumes.UnstageLeftoversAsync(stopping) : _unstaging;
        }

        if ((pods is null || pods.HasSynced) && (now - _leftoversAt).Duration() > LeftoversEvery)
        {
            _leftoversAt = now;
            RemoveLeftovers(all, stopping);
        }
    }

    private void LookAtUsage()
    {
        foreach (PodWorker worker in Running.Where(w => services.Options.Eviction.StorageIsolation && w.Termination is null))
        {
            try
            {
                if (EmptyDirUsage.Excess(worker.Pod, services.Options.PodDir(worker.Pod.Uid)) is { } excess)
                {
                    worker.Terminate(new Termination("Evicted", excess));
                    services.Meters.Evictions.AddOrUpdate("emptydirfs.limit", 1, static (_, n) => n + 1);
                }
            }
            catch (Exception e)
            {
                Log.TaskFailed(services.Logger, "measuring the volumes of " + worker.Pod.FullName, Log.Text(e));
            }
        }
    }

    // A pod's UID is a UUID, or 32 hexadecimal digits for a static pod. Folders of other names, such as lost+found, are not the kubelet's
    // unless they hold its volume layout.
    private static bool IsPodFolder(string folder) => Guid.TryParse(Path.GetFileName(folder), out _)
        || (Directory.Exists(Path.Combine(folder, "volumes"))
            && Directory.EnumerateDirectories(Path.Combine(folder, "volumes"), "kubernetes.io~*").Any());

    // Removes the folders of pods that were deleted while the kubelet was down.
    private void RemoveLeftovers(IReadOnlyDictionary<string, RuntimeEntry> all, CancellationToken stopping)
    {
        IEnumerable<string> there = ((string[])[services.Options.PodsDir, services.Options.MemoryDir]).Where(Directory.Exists)
            .SelectMany(Directory.EnumerateDirectories).Where(IsPodFolder).Select(d => Path.GetFileName(d)).Distinct();
        foreach (string uid in _removals.Keys.Where(u => _removals[u].IsCompleted).ToArray())
        {
            _removals.Remove(uid);
        }

        // The removals run beside the relist, so that a driver that hangs delays only its own pod.
        foreach (string uid in there.Where(u => !_workers.ContainsKey(u) && !all.ContainsKey(u) && !_removals.ContainsKey(u)).ToArray())
        {
            _removals[uid] = RemoveOrphanAsync(uid, stopping);
        }
    }

    private async Task RemoveOrphanAsync(string uid, CancellationToken stopping)
    {
        try
        {
            services.Strays.Kill(uid, RuntimePod.Nothing);
            await services.CsiVolumes.TearDownAsync(uid, stopping);
            await services.Devices.TakeBackAsync(uid, stopping);
            if (!_workers.ContainsKey(uid)) // a static pod comes back with the same UID
            {
                services.Volumes.Remove(uid);
            }
        }
        catch (Exception e)
        {
            Log.TaskFailed(services.Logger, "removing the orphaned folders of pod " + uid, Log.Text(e));
        }
    }

    private void ReadStaticPods()
    {
        if (services.Options.StaticPodDir.Length == 0)
        {
            return;
        }

        Dictionary<string, StaticPodManifest> wanted = _manifests.Read();
        foreach (string uid in _static.Where(uid => !wanted.ContainsKey(uid)).ToArray())
        {
            _static.Remove(uid);
            Remove(uid);
        }

        foreach ((string uid, StaticPodManifest manifest) in wanted.Where(w => !_static.Contains(w.Key)))
        {
            // The pod of the manifest's previous version must terminate first: it uses the same host ports and host paths.
            if (!_workers.Any(w => w.Value.Worker is { IsRemoved: true, Pod: var old } && old.Object.Key == manifest.Key))
            {
                _static.Add(uid);
                Pod pod = manifest.ToPod(uid, services.Time.GetUtcNow());
                Ensure(pod).Update(pod);
            }
        }
    }
}
