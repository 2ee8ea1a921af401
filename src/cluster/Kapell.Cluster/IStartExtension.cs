namespace Kapell.Cluster;

/// <summary>Adds steps to a server's start. A step that throws fails the start.</summary>
internal interface IStartExtension
{
    /// <summary>The background work that follows the start.</summary>
    IEnumerable<Duty> Duties => [];

    /// <summary>Runs while the data folder is locked, before the first component.</summary>
    Task PrepareAsync(CancellationToken stopping) => Task.CompletedTask;

    /// <summary>Runs after the last component has started, before the machine counts as ready.</summary>
    Task CompleteAsync(ServerRole role, CancellationToken stopping) => Task.CompletedTask;
}
