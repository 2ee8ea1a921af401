using Kapell.Base;
using Kapell.Kubelet.Model;
using static Kapell.Kubelet.Flags.FlagText;

namespace Kapell.Kubelet.Flags;

/// <summary>The flags for eviction and for the garbage collection of images and containers.</summary>
internal sealed class EvictionFlags
{
    private readonly FlagValue<IReadOnlyList<string>> _hard, _soft, _grace, _reclaim, _signals;
    private readonly FlagValue<TimeSpan> _transition, _imageAgeMin, _imageAgeMax, _containerAgeMin;
    private readonly FlagValue<int> _podGrace, _high, _low, _dead, _deadEach;
    private readonly FlagValue<bool> _merge, _isolation, _ignore, _beyondClaims;

    public EvictionFlags(SettingTable table)
    {
        table.Flags.Group("Eviction");
        _hard = table.List("eviction-hard", "evictionHard", EvictionThresholds.Default.Split(','),
            "Below one of these thresholds the node is under pressure and evicts pods at once.", FieldForm.Thresholds);
        _merge = table.Bool("merge-default-eviction-settings", "mergeDefaultEvictionSettings", false,
            "Signals that --eviction-hard leaves out keep their default threshold.");
        _soft = table.List("eviction-soft", "evictionSoft", [], "Thresholds that evict after their grace period.", FieldForm.Thresholds);
        _grace = table.List("eviction-soft-grace-period", "evictionSoftGracePeriod", [],
            "How long each soft threshold may be crossed: memory.available=1m30s", FieldForm.Pairs);
        _podGrace = table.Int("eviction-max-pod-grace-period", "evictionMaxPodGracePeriod", 0,
            "The most seconds that a pod gets to stop at a soft threshold; below 0: its own grace period.");
        _reclaim = table.List("eviction-minimum-reclaim", "evictionMinimumReclaim", [],
            "Eviction goes on until a signal is this far above its threshold: nodefs.available=1Gi", FieldForm.Pairs);
        _transition = table.Duration("eviction-pressure-transition-period", "evictionPressureTransitionPeriod", TimeSpan.FromMinutes(5),
            "How long a pressure condition stays after its threshold was last crossed.");
        _signals = table.List("evict-for", "", [.. EvictionThresholds.Signals],
            "The signals that evict and refuse pods. The others only set the node's condition. Not a flag of upstream.");
        _beyondClaims = table.Bool("evict-beyond-claims", "", true,
            "When the disk is nearly full, stop the pods whose local-path volume or other files fill it. Not a flag of upstream.");
        _isolation = table.Bool("local-storage-capacity-isolation", "localStorageCapacityIsolation", true,
            "Offer ephemeral-storage, and evict pods that exceed their limit of it or the sizeLimit of an emptyDir.");
        _ignore = table.Bool("experimental-allocatable-ignore-eviction", "", false, "Do not subtract hard thresholds from allocatable.");

        table.Flags.Group("Garbage collection");
        _high = table.Int("image-gc-high-threshold", "imageGCHighThresholdPercent", 85,
            "Unused images are removed from this percentage of the image disk on; 100: never.", FieldForm.Optional);
        _low = table.Int("image-gc-low-threshold", "imageGCLowThresholdPercent", 80,
            "The percentage down to which images are removed.", FieldForm.Optional);
        _imageAgeMin = table.Duration("minimum-image-ttl-duration", "imageMinimumGCAge", TimeSpan.FromMinutes(2),
            "An image is kept at least so long after the kubelet first saw it.");
        _imageAgeMax = table.Duration("maximum-image-ttl-duration", "imageMaximumGCAge", TimeSpan.Zero,
            "An image that was unused for so long is removed even on an empty disk; 0: never.");
        _dead = table.Int("maximum-dead-containers", "", -1, "How many dead containers the node keeps; below 0: no limit.");
        _deadEach = table.Int("maximum-dead-containers-per-container", "", 1,
            "How many dead instances of each container are kept; below 0: no limit.");
        _containerAgeMin = table.Duration("minimum-container-ttl-duration", "", TimeSpan.Zero, "A container is kept at least so long.");
    }

    public EvictionSettings Eviction()
    {
        string? unknown = _signals.Value.FirstOrDefault(static s => !EvictionThresholds.Signals.Contains(s));
        Require(unknown is null, $"--evict-for: \"{unknown}\" is not one of {string.Join(", ", EvictionThresholds.Signals)}");
        Require(_transition.Value >= TimeSpan.Zero, "--eviction-pressure-transition-period must not be negative");
        EvictionThresholds hard = EvictionThresholds.Parse("eviction-hard", string.Join(',', _hard.Value));
        return new EvictionSettings
        {
            Thresholds = (_merge.Value ? hard.WithDefaults() : hard)
                .WithSoft(EvictionThresholds.Parse("eviction-soft", string.Join(',', _soft.Value)),
                    Pairs("eviction-soft-grace-period", _grace.Value))
                .WithMinimumReclaim(Pairs("eviction-minimum-reclaim", _reclaim.Value)),
            EvictFor = _signals.Value, TransitionPeriod = _transition.Value, PodGraceSecondsMax = _podGrace.Value,
            StorageIsolation = _isolation.Value, ReducesAllocatable = !_ignore.Value, BeyondClaims = _beyondClaims.Value,
        };
    }

    public GarbageSettings Garbage()
    {
        Require(_high.Value is >= 0 and <= 100 && _low.Value >= 0, "the thresholds of image garbage collection are percentages, 0 to 100");
        Require(_low.Value < _high.Value, $"--image-gc-low-threshold={_low.Value} must be below --image-gc-high-threshold={_high.Value}");
        Require(_imageAgeMin.Value >= TimeSpan.Zero, "--minimum-image-ttl-duration must not be negative");
        Require(_imageAgeMax.Value == TimeSpan.Zero || _imageAgeMax.Value > _imageAgeMin.Value,
            "--maximum-image-ttl-duration must be 0, or more than --minimum-image-ttl-duration");
        return new GarbageSettings
        {
            ImageHighPercent = _high.Value, ImageLowPercent = _low.Value, ImageAgeMin = _imageAgeMin.Value,
            ImageAgeMax = _imageAgeMax.Value, DeadContainersMax = _dead.Value, DeadPerContainerMax = _deadEach.Value,
            ContainerAgeMin = _containerAgeMin.Value,
        };
    }
}
