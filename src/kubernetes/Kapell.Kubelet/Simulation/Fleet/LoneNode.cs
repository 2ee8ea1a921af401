using Kapell.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary>
/// A simulated node that replaces a kubelet and accepts every pod. It needs nothing from the machine, so it also runs where containers do
/// not. In contrast, a <see cref="SimulatedNode"/> runs a whole kubelet, with volumes, logs and exec, and needs Linux.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class LoneNode
{
    /// <summary>Runs the node until <paramref name="stopping"/> is cancelled.</summary>
    /// <param name="args">A kubelet's arguments; only <c>--hostname-override</c> and <c>--kubeconfig</c> are read.</param>
    /// <returns>The exit code; 1 if the node could not start.</returns>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, SimulationRules rules, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output,
        CancellationToken stopping)
    {
        try
        {
            RestConfig config = Kubeconfig.LoadRestConfig(Value(args, "--kubeconfig="));
            await SimulatedNodesCommand.RunAsync(new FleetOptions { Nodes = 1, Alone = Value(args, "--hostname-override=") }, "", rules,
                config, time, seed, logs, stopping);
            return 0;
        }
        catch (Exception e) when (e is KubeconfigException or IOException or UnauthorizedAccessException)
        {
            output.WriteLine("simulated node: " + e.Message);
            return 1;
        }
    }

    private static string Value(IReadOnlyList<string> args, string flag) =>
        args.Single(a => a.StartsWith(flag, StringComparison.Ordinal))[flag.Length..];
}
