namespace Kapell.Machinery.Apply;

/// <summary>The fields that a write can own. The kind's strategy restores the others, so they keep their owners. Immutable.</summary>
/// <remarks>Kubernetes: the strategies' GetResetFields</remarks>
internal sealed class FieldFilter
{
    private const int DepthMax = 2;
    private readonly FieldSet _skipped;

    private FieldFilter(FieldSet skipped) => _skipped = skipped;

    public static FieldFilter All { get; } = Except();

    public static FieldFilter ExceptStatus { get; } = Except("status");

    public static FieldFilter ExceptSpec { get; } = Except("spec");

    /// <param name="paths">Paths of at most two fields, such as <c>metadata.labels</c>.</param>
    public static FieldFilter Except(params ReadOnlySpan<string> paths) => new(FieldSet.Of(paths));

    /// <summary>True if a walk from the root must not enter this path.</summary>
    public bool Skips(List<string> path) => path.Count <= DepthMax && (path is ["f:metadata", "f:managedFields"] || _skipped.Has(path));
}
