using System.Diagnostics;
using System.Globalization;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Node;

/// <summary>
/// The containerd, OCI runtime and CNI that <c>kapell up</c> sets up. They outlive the killed command, so that the kubelets of both sides
/// can have the same control plane.
/// </summary>
internal static class UpRuntime
{
    private const string Folder = "/run/node/up";

    /// <returns>The path of containerd's socket.</returns>
    public static async Task<string> StartAsync(string kapell, string runtime, CancellationToken cancellation)
    {
        string[] flags =
        [
            "--data-dir", Folder, "--images", Folder + "-images", "--node=real", "--offline", "--install=false",
            "--runtime", runtime, "--default-runtime", runtime, "--disable=proxy,network-policies,dns,loadbalancer,ingress",
        ];
        await using Child up = Child.Start(kapell + " up --detach", flags, "up.log");
        await up.WaitAsync(cancellation);
        using Process cluster = Process.GetProcessById(int.Parse(File.ReadAllText(Folder + "/kapell.pid"), CultureInfo.InvariantCulture));
        cluster.Kill();
        await cluster.WaitForExitAsync(cancellation);

        string socket = File.ReadLines(Folder + "/containerd/config.toml").SkipWhile(static l => l != "[grpc]").ElementAt(1).Split('"')[1];
        foreach (string image in (string[])["pause.tar", "busybox.tar"])
        {
            await using Child import = Child.Start("ctr", ["--address", socket, "-n", "k8s.io", "images", "import", image], image + ".log");
            await import.WaitAsync(cancellation);
        }

        return socket;
    }
}
