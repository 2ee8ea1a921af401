namespace Kapell.Kubelet.Model;

/// <summary>The settings for garbage collection of unused images and dead containers.</summary>
internal sealed record GarbageSettings
{
    /// <summary>The imagefs usage in percent at which image garbage collection starts; 100 disables it.</summary>
    public int ImageHighPercent { get; init; } = 85;

    public int ImageLowPercent { get; init; } = 80;

    public TimeSpan ImageAgeMin { get; init; } = TimeSpan.FromMinutes(2);

    /// <summary>How long an image may stay unused before it is removed regardless of disk usage; 0 for no limit.</summary>
    public TimeSpan ImageAgeMax { get; init; }

    /// <summary>Lists the full names of the images that a person has imported. They are never removed.</summary>
    public Func<IEnumerable<string>> ImportedImages { get; init; } = static () => [];

    /// <summary>How many dead containers the node keeps; negative for no limit.</summary>
    public int DeadContainersMax { get; init; } = -1;

    /// <summary>How many dead instances of each container are kept; negative for no limit.</summary>
    public int DeadPerContainerMax { get; init; } = 1;

    public TimeSpan ContainerAgeMin { get; init; }
}
