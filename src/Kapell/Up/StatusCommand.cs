using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Node.Images;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Node.Status;

namespace Kapell.Cli.Up;

/// <summary>
/// <c>kapell status</c>: shows whether the cluster is up, its components' health, and its nodes and pods. The exit code is 0 if it is
/// healthy, 1 if unhealthy, and 3 if not running.
/// </summary>
internal static class StatusCommand
{
    private const string NotYours = "only the user who started the cluster can see this";
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(5);

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        FlagSet flags = new("kapell status",
            "Shows whether the cluster of a data folder is up and its components are healthy. Exit code 0: healthy, 1: unhealthy, 3: not "
                + "running.");
        DataDirFlag dataDir = new(flags, "The cluster's folder.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell status --data-dir /tmp/one");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        ClusterLayout layout = new(dataDir.Value);
        try
        {
            using StringWriter lines = new();
            int code = await ShowAsync(layout, time, format.IsJson ? lines : output);
            output.Write(format.IsJson ? ToJson(code, lines.ToString()).ToJsonString() + "\n" : "");
            return code;
        }
        catch (UnauthorizedAccessException e)
        {
            throw new UpException($"{layout.DataDir} is not readable for this user: {e.Message}",
                $"run: sudo kapell status --data-dir {layout.DataDir}");
        }
    }

    /// <param name="lines">The text report. A line begins with its part's name, or with a blank if it continues the last line.</param>
    private static JsonObject ToJson(int code, string lines) => new()
    {
        ["state"] = code switch { 0 => "healthy", 3 => "not running", _ => "unhealthy" },
        ["items"] = new JsonArray([.. lines.TrimEnd().ReplaceLineEndings("\n").Replace("\n ", "\r ", StringComparison.Ordinal).Split('\n')
            .Select(line => code == 3 ? ["kapell", line] : line.Split(' ', 2, StringSplitOptions.TrimEntries))
            .Select(static p => new JsonObject { ["part"] = p[0].TrimEnd(':', ','), ["text"] = p[^1].Replace('\r', '\n') })]),
    };

    private static async Task<int> ShowAsync(ClusterLayout layout, TimeProvider time, TextWriter output)
    {
        if (Directory.Exists(layout.DataDir))
        {
            _ = Directory.GetFiles(layout.DataDir); // throws without access, so that a hidden lock is not taken for none
        }

        if (Platform.IsLinux && layout.IsIsolated && await NodeChoice.IsOwnAsync(layout)
            && new IsolatedNode(layout, time) is { ProcessId: not null } node)
        {
            return await node.RunAsync(["status"], output);
        }

        (bool valid, IReadOnlyList<string> dates) = CertificateDates.Read(layout, time);
        if (InstanceLock.Holder(layout) is not { } pid)
        {
            output.WriteLine($"no kapell runs on {layout.DataDir}"
                + (NodePath.HasPods(layout) ? ", but its containers do; kapell down stops them" : "")
                + (File.Exists(layout.StopReasonFile) ? $"\n  it has stopped because {File.ReadAllText(layout.StopReasonFile)}" : "")
                + $"\n  next: kapell {(File.Exists(layout.JoinedFile) ? "join" : "up")} {NamedCluster.FlagOf(layout)}");
            return 3;
        }

        output.WriteLine($"kapell   process {pid}{(layout.IsInNode ? " of an isolated node" : "")}, "
            + $"{HostFacts.ResidentBytes(pid) >> 20} MiB resident, data in {layout.DataDir}");
        Write(output, "certs", dates);
        ReadyState? facts = ReadyState.Read(layout.ReadyFile);
        if (facts is null)
        {
            output.WriteLine(File.Exists(layout.WaitingFile)
                && File.ReadAllText(layout.WaitingFile).Split('\n', 2) is [_, { Length: > 0 } why]
                ? $"starting: {why.TrimEnd()}" : $"starting, not ready yet\n  next: see {layout.Logs}");
            return 1;
        }

        bool well = await (facts.Server is null ? ShowPartsAsync(layout, facts, time, output) : ShowJoinedAsync(layout, facts, output));
        if (Platform.IsLinux && facts.MirrorPort > 0 && MachinePaths.LinkOf(layout)?.Problem() is { } problem)
        {
            Write(output, "kubelet", [problem]); // a cluster without drivers is healthy
        }

        foreach ((string duty, Exception fault) in Duties.FaultsOf(layout).Where(static f => f.Key != "disk")) // shown above
        {
            Write(output, duty, ["fails: " + ProblemException.Show(fault)]);
            well = false;
        }

        return well && valid ? 0 : 1;
    }

    private static async Task<bool> ShowPartsAsync(ClusterLayout layout, ReadyState facts, TimeProvider time, TextWriter output)
    {
        int etcdPort = facts.EtcdPort;
        int securePort = facts.SecurePort;
        bool ours = MayRead(layout.PkiFile("super-admin.key"));
        using ClusterClient api = new(layout, "ca", ours ? "super-admin" : "", securePort);
        using ClusterClient? store = ours ? new(layout, "etcd-ca", "apiserver-etcd-client", etcdPort) : null;
        Task<(bool, string)> ready = api.TryGetAsync("/readyz", CancellationToken.None); // in parallel with etcd: either may time out
        bool well = store is null
            || Show(output, "store", $"https://127.0.0.1:{etcdPort}", await store.TryGetAsync("/health", CancellationToken.None));
        if (ours)
        {
            Facts seen = await RunningServer.Runner(layout, facts, time, output.WriteLine)
                .ObserveAsync(new ClusterStatus(withApi: true), CancellationToken.None);
            ServerReport servers = ServerReport.Of(seen);
            string[] others = [.. ClusterStatus.OtherStores(seen)];
            Write(output, "servers", [.. servers.Lines, .. others]);
            Write(output, "keys", [.. ClusterStatus.KeyWarnings(seen)]);
            string[] skew = [.. ClusterStatus.ClockWarnings(seen)];
            Write(output, "clock", skew);
            well &= servers.IsWell && others.Length == 0 && skew.Length == 0;
            FileInfo? newest = BackupKeeper.List(layout) is [{ } first, ..] ? first : null;
            Write(output, "backup", [.. newest is null ? []
                : (string[])[$"of {newest.LastWriteTimeUtc:yyyy-MM-dd HH:mm}Z in {layout.Backups}"],
                .. File.Exists(layout.PhraseShownFile) ? [] : (string[])[UnseenPhrase(layout) + ": kapell backup phrase"]]);
        }

        DiskSpace room = DiskSpace.Of(layout);
        if (room.IsLow)
        {
            Write(output, "disk", [room.Warning.Message]);
            well = false;
        }

        bool answers = Show(output, "API", $"https://127.0.0.1:{securePort}", await ready);
        well &= answers;
        bool isSimulated = !Platform.IsLinux || NodeChoice.HasSimulatedNode(layout);
        Write(output, "runtime", facts.NoNode ? ["none: this server has no node"]
            : isSimulated ? ["simulated: pods only seem to run"] : []);
        well &= isSimulated || await ShowContainersAsync(output, layout, facts);
        if (!answers)
        {
            if (new ApiServers(layout).Known.Count > 1
                && new KeptFlags(layout).ReadInForce().Any(static s => s is { Name: "virtual-ip", Text.Length: > 0 }))
            {
                Write(output, "address", ["only a server with a quorum holds the virtual IP; sites also answer at each server's address"]);
            }

            output.WriteLine($"  next: see {layout.Logs}; kapell down and kapell up start the cluster anew, with all that it holds");
            return false;
        }

        if (!ours)
        {
            Write(output, "nodes", [NotYours]);
            Write(output, "pods", [NotYours]);
            return well;
        }

        JsonNode? nodes = await api.TryReadAsync("/api/v1/nodes", CancellationToken.None);
        foreach (JsonNode? node in nodes?["items"]?.AsArray() ?? [])
        {
            well &= ShowNode(output, node);
        }

        string[] conflicts = [.. NodeRange.Conflicts((nodes?["items"]?.AsArray() ?? []).OfType<JsonObject>())];
        Write(output, "node", conflicts);
        if (!isSimulated && !facts.Disabled.Contains("dns"))
        {
            Write(output, "DNS", [.. (await ClusterDns.CustomFaultsAsync(api, CancellationToken.None)).Select(VisibleText.Line)]);
        }

        JsonNode? pods = await api.TryReadAsync("/api/v1/pods", CancellationToken.None);
        IEnumerable<string> phases = (pods?["items"]?.AsArray() ?? []).GroupBy(p => (string?)p?["status"]?["phase"] ?? "Unknown")
            .Select(g => $"{g.Count()} {g.Key}");
        output.WriteLine($"{"pods",-8} {VisibleText.Line(string.Join(", ", phases.DefaultIfEmpty("none")))}");
        return well && nodes is not null && conflicts.Length == 0;
    }

    private static string UnseenPhrase(ClusterLayout layout) => BackupPhrase.Former(layout).Length > 0
        ? "the recovery phrase has changed, and was never shown here. The former one opens only the backups from before"
        : "the recovery phrase was never shown here, and no backup can be restored without it";

    /// <summary>Shows the status of a worker node, which reports only on itself.</summary>
    private static async Task<bool> ShowJoinedAsync(ClusterLayout layout, ReadyState facts, TextWriter output)
    {
        bool well = await ShowContainersAsync(output, layout, facts);
        if (!MayRead(layout.ConfFile("kubelet.kubeconfig")))
        {
            Write(output, "node", [NotYours]);
            return well;
        }

        using KubeClient own = new(Kubeconfig.LoadRestConfig(layout.ConfFile("kubelet.kubeconfig")) with { Timeout = AnswersWithin },
            TimeProvider.System);
        string name = facts.NodeName;
        try
        {
            KubeObject node = await own.GetAsync(Resources.Nodes, new ObjectKey("", name), CancellationToken.None);
            return ShowNode(output, node.ToNode()) && Show(output, "cluster", facts.Server!, (true, "")) && well;
        }
        catch (Exception e) when (Polling.IsTransient(e, CancellationToken.None))
        {
            _ = Show(output, "cluster", facts.Server!, (false, e.GetBaseException().Message));
            output.WriteLine("  next: is the cluster up? kapell status, on its machine, shows it. The pods here go on meanwhile");
            return false;
        }
    }

    private static bool ShowNode(TextWriter output, JsonNode? node)
    {
        JsonNode? ready = node?["status"]?["conditions"]?.AsArray().FirstOrDefault(c => (string?)c?["type"] == "Ready");
        bool good = (string?)ready?["status"] == "True";
        string[] pressures = [.. (node?["status"]?["conditions"]?.AsArray() ?? [])
            // Every condition has a type.
            .Where(static c => (string?)c?["status"] == "True" && c["type"]!.ToString().EndsWith("Pressure", StringComparison.Ordinal))
            .Select(static c => c!["type"]!.ToString())];
        string room = pressures.Length > 0 ? $", and takes no more pods: {string.Join(", ", pressures)}" : "";
        output.WriteLine(VisibleText.Line(
            $"{"node",-8} {node?["metadata"]?["name"]} {(good ? "Ready" + room : "not Ready: " + ready?["message"])}"));
        return good && pressures.Length == 0;
    }

    private static async Task<bool> ShowContainersAsync(TextWriter output, ClusterLayout layout, ReadyState facts)
    {
        int? containerd = new ContainerdRunner(layout, TimeProvider.System).FindRunning();
        string runtime = containerd is { } id ? $"containerd, process {id}, {HostFacts.ResidentBytes(id) >> 20} MiB"
            : "containerd is not running";
        output.WriteLine($"{"runtime",-8} {runtime}");
        output.WriteLine($"{"images",-8} http://127.0.0.1:{facts.MirrorPort} from "
            + $"{facts.Images}{(facts.Offline ? ", offline" : "")}");
        foreach ((string image, string why) in await FallbackImages.ReadAsync(facts.MirrorPort, CancellationToken.None))
        {
            output.WriteLine($"{"",-8} {image} was built on this machine, because its registry did not answer ({VisibleText.Line(why)})");
        }

        string podRange = PodCidrFiles.Kept(layout) is { Length: > 0 } kept ? kept : "0.0.0.0/32";
        IReadOnlyList<Exception> keptBack = Environment.IsPrivilegedProcess
            ? await Firewall.OpenAsync(layout, podRange, mend: false, CancellationToken.None) : [];
        foreach (Exception fault in keptBack)
        {
            output.WriteLine($"{"firewall",-8} {fault.Message}");
        }

        return containerd is not null;
    }

    private static bool Show(TextWriter output, string part, string address, (bool Good, string Text) answer)
    {
        output.WriteLine($"{part,-8} {address} {(answer.Good ? "well" : "ill: " + VisibleText.Entry(answer.Text.Trim()))}");
        return answer.Good;
    }

    private static void Write(TextWriter output, string part, IReadOnlyList<string> lines)
    {
        foreach (string line in lines)
        {
            output.WriteLine($"{part,-8} {line}");
        }
    }

    private static bool MayRead(string file)
    {
        try
        {
            using FileStream probe = File.OpenRead(file);
            return true;
        }
        catch (Exception e) when (e is UnauthorizedAccessException or FileNotFoundException)
        {
            return false;
        }
    }
}
