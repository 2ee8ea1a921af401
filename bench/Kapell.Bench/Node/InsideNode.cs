using System.Globalization;
using Kapell.Bench.Api;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Node;

/// <summary>The part of a <see cref="NodeRound"/> that runs on its machine. The API server is Kapell's for both sides.</summary>
internal static class InsideNode
{
    public const string Verb = "inside-node", Results = "results";

    public static bool UsesUp(string rows, int side) => rows == "node" && side == 0;

    /// <param name="args">The rows, the side, the two <see cref="Contenders"/>, Kapell's default runtime, and the kubelet's flags.</param>
    public static async Task<int> RunAsync(string[] args, CancellationToken cancellation)
    {
        if (args is not [string rows, string number, string kapell, string upstream, string runtime, .. string[] flags]
            || !File.Exists("/run/node/booted"))
        {
            throw new IOException($"{Verb} would change this machine's network; next: Kapell.Bench kubernetes --rows node");
        }

        Contenders programs = new(kapell, upstream);
        int side = int.Parse(number, CultureInfo.InvariantCulture);
        List<string> results = [];
        void Report(string row, double figure) => results.Add(string.Create(CultureInfo.InvariantCulture, $"{row}\t{figure}"));

        if (UsesUp(rows, side))
        {
            flags = [.. flags, "--container-runtime-endpoint=unix://" + await UpRuntime.StartAsync(kapell, runtime, cancellation)];
        }

        await using ApiSubject api = new(name => programs.CommandOf(0, name), Topology.Plain, cancellation);
        await api.StartAsync();
        await api.GrantAsync();
        await new ApiRows(api, "bench", 0, 1).PrepareAsync();
        await using Child kubelet = api.StartClient(programs.CommandOf(side, "kubelet"), flags);
        await api.UntilAsync("/api/v1/nodes", static nodes => nodes.Any(ObjectWatch.IsReady));

        // The size of the conntrack table belongs to the host.
        Child StartProxy() =>
            api.StartClient(programs.CommandOf(side, "kube-proxy"), "--proxy-mode=nftables", "--conntrack-max-per-core=0");
        if (rows == "proxy")
        {
            await new ProxyRows(api, Report, cancellation).RunAsync(StartProxy);
        }
        else
        {
            await using Child proxy = StartProxy();
            await new KubeletRows(api, [kubelet.Id, proxy.Id], Report, cancellation).RunAsync();
        }

        await File.WriteAllLinesAsync(Results, results, cancellation);
        return 0;
    }
}
