namespace Kapell.Differential.Harness;

/// <summary>Whose programs a <see cref="ControlPlane"/> runs.</summary>
internal enum Side
{
    Kapell,
    Upstream,
}

/// <summary>The components of a <see cref="ControlPlane"/>, each with its extra flags. Null: the component does not run.</summary>
internal sealed record ControlPlaneOptions
{
    public IReadOnlyList<string> ApiServer { get; init; } = [];

    public IReadOnlyList<string>? ControllerManager { get; init; }

    public IReadOnlyList<string>? Scheduler { get; init; }
}
