using System.Globalization;
using Kapell.Bench.Api;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Node;

/// <summary>
/// Gives each side a new machine in Linux namespaces, with the kubelet's settings of the differential tests, and runs
/// <see cref="InsideNode"/> there. Upstream's kubelet gets the containerd of those tests, and Kapell's an <see cref="UpRuntime"/>.
/// </summary>
internal sealed class NodeRound(Contenders programs, string images, string runtime, CancellationToken cancellation)
{
    private const string Script = "tests/kubernetes/Kapell.Differential/Data/kubelet/node.sh";

    /// <param name="rows"><c>node</c> or <c>proxy</c>.</param>
    public async Task RunAsync(Comparison table, string rows, int round)
    {
        if (!Environment.IsPrivilegedProcess || !File.Exists(Script) || !Directory.Exists("/sys/fs/cgroup/cpuacct"))
        {
            throw new IOException($"the rows {rows} need root and cgroup v1, and the checkout as the working directory");
        }

        string upstream = programs.Sides > 1 ? Path.GetFullPath(programs.Upstream) : "";
        foreach (int side in Comparison.Turns(programs.Sides, round))
        {
            string folder = Directory.CreateTempSubdirectory("kapell-node-").FullName, log = Path.Combine(folder, "node.log");
            string[] inside =
                [Environment.ProcessPath!, InsideNode.Verb, rows, $"{side}", Path.GetFullPath(programs.Kapell), upstream, runtime];
            string variable = "OWN_CONTAINERD=" + (InsideNode.UsesUp(rows, side) ? "true" : "false");
            string[] boot = ["-C", folder, variable, "bash", Path.GetFullPath(Script), "supervise", Path.GetFullPath(images), .. inside];

            // Not disposed: a killed script would leave its machine behind, and it ends by itself with this process.
            await Child.Start("env", boot, log).WaitAsync(cancellation);
            string results = Path.Combine(folder, InsideNode.Results);
            if (!File.Exists(results))
            {
                throw new IOException($"the node ended without results; see {log}");
            }

            foreach (string[] cells in File.ReadLines(results).Select(static line => line.Split('\t')))
            {
                table.Add(cells[0], side, double.Parse(cells[1], CultureInfo.InvariantCulture));
            }

            Directory.Delete(folder, recursive: true);
        }
    }
}
