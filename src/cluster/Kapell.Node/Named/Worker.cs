using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;

namespace Kapell.Node.Named;

/// <summary>A worker node of a named cluster, which runs on a machine inside this one.</summary>
/// <param name="Number">Counts from 1.</param>
internal sealed record Worker(NamedCluster Cluster, int Number)
{
    /// <summary>The variable from which <c>kapell join</c> takes its bootstrap token.</summary>
    public const string TokenVariable = "KAPELL_JOIN_TOKEN";

    /// <summary>The program that the worker's commands run.</summary>
    public string Program { get; init; } = Environment.ProcessPath!;

    public string Name => Cluster.NodeName(Number);

    public string Folder => Path.Combine(Cluster.Layout.DataDir, "workers", $"{Number}");

    public string Disk => Path.Combine(Folder, "disk");

    /// <summary>The worker's data folder as this machine sees it.</summary>
    public ClusterLayout Data => new(Path.Combine(Disk, "data"));

    /// <summary>The workers that have ever been started.</summary>
    public static Worker[] Of(NamedCluster cluster) =>
        [.. Enumerable.InfiniteSequence(1, 1).Select(n => new Worker(cluster, n)).TakeWhile(static w => Directory.Exists(w.Folder))];

    /// <param name="serverRoot">From outside an isolated server, its <see cref="IsolatedNode.Root"/>.</param>
    [SupportedOSPlatform("linux")]
    public NamespaceMachine Machine(TimeProvider time, string? serverRoot = null) =>
        new(Folder, $"{Cluster.Layout.Id}.{Number}", Program, time, serverRoot); // no lab's name has a dot

    /// <summary>Runs a <c>kapell</c> command on the worker's machine.</summary>
    [SupportedOSPlatform("linux")]
    public Task<(int Code, string Said)> RunAsync(IReadOnlyList<string> arguments, TimeProvider time, string? token = null) =>
        Task.Factory.StartNew(() => Machine(time).Run(arguments, token is null ? null : $"{TokenVariable}={token}"),
            CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
}
