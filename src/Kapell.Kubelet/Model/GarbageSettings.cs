namespace Kapell.Kubelet.Model;

/// <summary>When unused images and earlier runs of containers are removed.</summary>
internal sealed record GarbageSettings
{
    /// <summary>Of the image disk; 100 turns the collection by disk usage off.</summary>
    public int ImageHighPercent { get; init; } = 85;

    public int ImageLowPercent { get; init; } = 80;

    public TimeSpan ImageAgeMin { get; init; } = TimeSpan.FromMinutes(2);

    /// <summary>0: an unused image stays while there is room.</summary>
    public TimeSpan ImageAgeMax { get; init; }

    /// <summary>Below 0: no limit.</summary>
    public int DeadContainersMax { get; init; } = -1;

    /// <summary>Below 0: no limit.</summary>
    public int DeadPerContainerMax { get; init; } = 1;

    public TimeSpan ContainerAgeMin { get; init; }
}
