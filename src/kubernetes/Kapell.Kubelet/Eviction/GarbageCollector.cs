using System.Diagnostics;
using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;

namespace Kapell.Kubelet.Eviction;

/// <summary>Removes unused images and dead containers: periodically, and all at once before a pod is evicted for disk pressure.</summary>
[SupportedOSPlatform("linux")]
internal sealed class GarbageCollector(CriClient cri, PodServices services)
{
    private const int MinutesBetweenImages = 5;
    private static readonly TimeSpan Every = TimeSpan.FromMinutes(1);

    private readonly GarbageSettings _settings = services.Options.Garbage;
    private readonly ImageUsageTracker _ledger = new(services.Options.Garbage, services.Options.InfraImage);
    private readonly SemaphoreSlim _turn = new(1); // guards _ledger

    public async Task RunAsync(CancellationToken cancellation)
    {
        for (long minute = 1; ; minute++)
        {
            await services.Time.DelayAsync(Every, cancellation);
            try
            {
                await RemoveContainersAsync(_settings.DeadContainersMax, cancellation);
                if (minute % MinutesBetweenImages == 1)
                {
                    await CollectImagesAsync(cancellation);
                }
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Failures.Count("kubelet");
                Log.TaskFailed(services.Logger, "removing unused images and containers", Log.Text(e));
            }
        }
    }

    /// <summary>Frees all disk space that can be reclaimed without evicting a pod.</summary>
    public async Task ReclaimAsync(bool withImages, CancellationToken cancellation)
    {
        await RemoveContainersAsync(0, cancellation);
        await RemoveImagesAsync(withImages ? long.MaxValue : 0, cancellation);
    }

    /// <summary>If imagefs usage is above the high threshold, removes images until it reaches the low threshold.</summary>
    public async Task CollectImagesAsync(CancellationToken cancellation)
    {
        IReadOnlyDictionary<string, NodeSignal> signals = services.Signals();
        NodeSignal disk = signals.GetValueOrDefault("imagefs.available", signals.GetValueOrDefault("nodefs.available"));
        decimal used = disk.Capacity - disk.Available;
        decimal wanted = _settings.ImageHighPercent < 100 && used * 100 >= disk.Capacity * _settings.ImageHighPercent
            ? Math.Floor(used - (disk.Capacity * _settings.ImageLowPercent / 100)) : 0;
        if (await RemoveImagesAsync(wanted, cancellation) is var freed && freed < wanted)
        {
            services.Events.Node("Warning", "FreeDiskSpaceFailed",
                $"Failed to garbage collect required amount of images. Attempted to free {wanted} bytes, but only found {freed} bytes "
                + "eligible to free.");
        }
    }

    private async Task<decimal> RemoveImagesAsync(decimal bytes, CancellationToken cancellation)
    {
        using Activity? span = services.Traces?.Begin("Images/GarbageCollect");
        await _turn.WaitAsync(cancellation);
        try
        {
            ListImagesResponse images = await cri.Images.ListImagesAsync(new ListImagesRequest(), cancellationToken: cancellation);
            HashSet<string> inUse =
            [
                .. _settings.ImportedImages(),
                .. (await ContainersAsync(cancellation)).SelectMany(static c => (string[])[c.ImageRef, c.ImageId, c.Image?.Image ?? ""]),
                .. services.Admitted().SelectMany(static p => p.AllContainers).SelectMany(static c => NamesOf(c.Image)),
                .. services.Admitted().SelectMany(static p => p.ImageVolumes)
                    .SelectMany(static v => NamesOf(v.Get("image").Text("reference"))),
            ];
            decimal freed = 0;
            foreach (Image image in _ledger.Choose(images.Images, inUse, bytes, services.Time.GetSteadyNow()))
            {
                await cri.Images.RemoveImageAsync(new RemoveImageRequest { Image = new ImageSpec { Image = image.Id } },
                    cancellationToken: cancellation);
                Log.ImageRemoved(services.Logger, image.RepoTags.FirstOrDefault() ?? image.Id, image.Size);
                freed += image.Size;
            }

            return freed;
        }
        finally
        {
            _turn.Release();
        }
    }

    private static string[] NamesOf(string image) =>
    [
        ImageName.WithDefaultTag(image),
        ImageName.Repository(image) + (image.Split('@') is [_, string digest] ? "@" + digest : ":" + ImageName.TagOf(image)),
    ];

    // The newest instance of each container is kept: the pod's status and the restart count are read from it.
    private async Task RemoveContainersAsync(int keep, CancellationToken cancellation)
    {
        if (keep < 0)
        {
            return;
        }

        using Activity? span = services.Traces?.Begin("Containers/GarbageCollect");
        long nowNanos = (services.Time.GetUtcNow() - DateTimeOffset.UnixEpoch).Ticks * 100;
        IEnumerable<Container> earlier = (await ContainersAsync(cancellation)).Where(static c => c.Labels.ContainsKey(RuntimeLabels.PodUid))
            .GroupBy(static c => (c.Labels[RuntimeLabels.PodUid], c.Metadata.Name))
            .SelectMany(static runs => runs.OrderByDescending(static c => (c.Metadata.Attempt, c.CreatedAt)).Skip(1))
            .Where(c => c.State == ContainerState.ContainerExited
                && Math.Abs(nowNanos - c.CreatedAt) >= _settings.ContainerAgeMin.TotalNanoseconds);
        foreach (Container old in earlier.OrderByDescending(static c => c.CreatedAt).Skip(keep))
        {
            await services.Runtime.RemoveContainerAsync(old.Id, cancellation);
            string logs = services.Options.PodLogDir(old.Labels.GetValueOrDefault(RuntimeLabels.PodNamespace, ""),
                old.Labels.GetValueOrDefault(RuntimeLabels.PodName, ""), old.Labels[RuntimeLabels.PodUid]);
            LogFiles.Remove(Path.Combine(logs, old.Metadata.Name, $"{old.Metadata.Attempt}.log"));
        }
    }

    private async Task<IReadOnlyList<Container>> ContainersAsync(CancellationToken cancellation) =>
        (await cri.Runtime.ListContainersAsync(new ListContainersRequest(), cancellationToken: cancellation)).Containers;
}
