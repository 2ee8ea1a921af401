using System.Collections.Concurrent;
using System.Globalization;
using System.Runtime.Versioning;
using System.Text;
using Google.Protobuf.Collections;
using Grpc.Core;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// The CRI labels and annotations that identify containers. They match upstream's, so either kubelet can adopt the other's containers.
/// </summary>
internal static class RuntimeLabels
{
    public const string PodName = "io.kubernetes.pod.name";
    public const string PodNamespace = "io.kubernetes.pod.namespace";
    public const string PodUid = "io.kubernetes.pod.uid";
    public const string ContainerName = "io.kubernetes.container.name";
    public const string Hash = "io.kubernetes.container.hash";
    public const string RestartCount = "io.kubernetes.container.restartCount";
    public const string TerminationMessagePath = "io.kubernetes.container.terminationMessagePath";
    public const string TerminationMessagePolicy = "io.kubernetes.container.terminationMessagePolicy";
    public const string GracePeriod = "io.kubernetes.pod.terminationGracePeriod";
    public const string PreStop = "io.kubernetes.container.preStopHandler";
    public const string Ports = "io.kubernetes.container.ports";
    public const string PodIp = "kapell.io/pod-ip";
    public const string SidecarIndex = "kapell.io/sidecar-index";
    public const string ConfigSource = "kubernetes.io/config.source";
}

/// <summary>
/// One pod in a relist: its identity, and a fingerprint that changes with the state of any of its sandboxes or containers.
/// </summary>
internal sealed record RuntimeEntry(string Uid, string Name, string Namespace, string Fingerprint);

/// <summary>Reads the state of pods from the runtime. The status of an exited container never changes, so it is cached.</summary>
[SupportedOSPlatform("linux")]
internal sealed class RuntimeReader(CriClient cri, KubeletOptions options)
{
    private const int TerminationMessageBytesMax = 4096;
    private readonly ConcurrentDictionary<string, ContainerInfo> _dead = new(StringComparer.Ordinal);

    /// <summary>The bytes that a pod's containers have written to their own layers; null if the runtime does not tell.</summary>
    public async Task<long?> LayerBytesAsync(string uid, CancellationToken cancellation)
    {
        ListContainerStatsRequest request = new() { Filter = new ContainerStatsFilter() };
        request.Filter.LabelSelector[RuntimeLabels.PodUid] = uid;
        try
        {
            ListContainerStatsResponse found = await cri.Runtime.ListContainerStatsAsync(request, cancellationToken: cancellation);
            return found.Stats.Count == 0 ? null : found.Stats.Sum(static stats => (long)(stats.WritableLayer?.UsedBytes?.Value ?? 0));
        }
        catch (Grpc.Core.RpcException)
        {
            return null;
        }
    }

    public async Task<RuntimePod> PodAsync(string uid, CancellationToken cancellation)
    {
        ListPodSandboxRequest sandboxes = new() { Filter = new PodSandboxFilter() };
        sandboxes.Filter.LabelSelector[RuntimeLabels.PodUid] = uid;
        ListContainersRequest containers = new() { Filter = new ContainerFilter() };
        containers.Filter.LabelSelector[RuntimeLabels.PodUid] = uid;
        Task<ListPodSandboxResponse> sandboxList = cri.Runtime.ListPodSandboxAsync(sandboxes,
            cancellationToken: cancellation).ResponseAsync;
        ListContainersResponse containerList = await cri.Runtime.ListContainersAsync(containers, cancellationToken: cancellation);
        SandboxInfo?[] boxes = await Task.WhenAll((await sandboxList).Items.Select(s => SandboxAsync(s, cancellation)));
        ContainerInfo?[] infos = await Task.WhenAll(containerList.Containers.Select(c => ContainerAsync(c, cancellation)));
        return new RuntimePod
        {
            Sandboxes = [.. boxes.OfType<SandboxInfo>().OrderByDescending(s => s.Attempt).ThenByDescending(s => s.CreatedAt)],
            Containers = NewestFirst([.. infos.OfType<ContainerInfo>()]),
        }.Superseding(Superseded(uid));
    }

    /// <summary>
    /// Records the containers that a RestartAllContainers rule replaces, so that the restart continues if the kubelet itself restarts.
    /// </summary>
    public void Supersede(string uid, IEnumerable<string> ids) =>
        AtomicFile.Write(SupersededFile(uid), Encoding.UTF8.GetBytes(string.Join('\n', ids)));

    /// <summary>Lists all sandboxes and containers that have a pod UID label, grouped by that UID.</summary>
    public async Task<IReadOnlyDictionary<string, RuntimeEntry>> AllAsync(CancellationToken cancellation)
    {
        ListPodSandboxResponse sandboxes = await cri.Runtime.ListPodSandboxAsync(new ListPodSandboxRequest(),
            cancellationToken: cancellation);
        ListContainersResponse containers = await cri.Runtime.ListContainersAsync(new ListContainersRequest(),
            cancellationToken: cancellation);
        Dictionary<string, (MapField<string, string> Labels, List<string> Parts)> pods = new(StringComparer.Ordinal);
        void Add(MapField<string, string> labels, string part)
        {
            if (!labels.TryGetValue(RuntimeLabels.PodUid, out string? uid))
            {
                return;
            }

            (MapField<string, string> kept, List<string> parts) = pods.TryGetValue(uid, out var entry) ? entry
                : (labels, []);
            parts.Add(part);
            pods[uid] = (kept, parts);
        }

        foreach (PodSandbox s in sandboxes.Items)
        {
            Add(s.Labels, $"{s.Id}={s.State}");
        }

        foreach (Container c in containers.Containers)
        {
            Add(c.Labels, $"{c.Id}={c.State}");
        }

        return pods.ToDictionary(p => p.Key, p =>
        {
            p.Value.Parts.Sort(StringComparer.Ordinal);
            string name = p.Value.Labels.GetValueOrDefault(RuntimeLabels.PodName, "");
            string ns = p.Value.Labels.GetValueOrDefault(RuntimeLabels.PodNamespace, "");
            return new RuntimeEntry(p.Key, name, ns, string.Join(';', p.Value.Parts));
        }, StringComparer.Ordinal);
    }

    public void Forget(string containerId) => _dead.TryRemove(containerId, out _);

    /// <summary>Orders the instances of one container by their restart counts, because the date may have been set back.</summary>
    internal static ContainerInfo[] NewestFirst(ContainerInfo[] containers)
    {
        ContainerInfo[] byDate = [.. containers.OrderByDescending(static c => c.CreatedAt)];
        Dictionary<string, Queue<ContainerInfo>> instances = byDate.GroupBy(static c => c.Name)
            .ToDictionary(static g => g.Key, static g => new Queue<ContainerInfo>(g.OrderByDescending(static c => c.RestartCount)));
        return [.. byDate.Select(c => instances[c.Name].Dequeue())];
    }

    private string SupersededFile(string uid) => Path.Combine(options.PodDir(uid), "superseded-containers");

    private string[] Superseded(string uid) => File.Exists(SupersededFile(uid)) ? File.ReadAllLines(SupersededFile(uid)) : [];

    private async Task<SandboxInfo?> SandboxAsync(PodSandbox sandbox, CancellationToken cancellation)
    {
        try
        {
            PodSandboxStatus status = (await cri.Runtime.PodSandboxStatusAsync(
                new PodSandboxStatusRequest { PodSandboxId = sandbox.Id }, cancellationToken: cancellation)).Status;
            string ip = status.Network?.Ip ?? "";
            return new SandboxInfo
            {
                Id = status.Id, Ready = status.State == PodSandboxState.SandboxReady, Attempt = status.Metadata.Attempt,
                CreatedAt = FromNanos(status.CreatedAt),
                Ips = ip.Length == 0 ? [] : [ip, .. status.Network!.AdditionalIps.Select(a => a.Ip)],
                HostNetwork = status.Linux?.Namespaces?.Options?.Network == NamespaceMode.Node,
            };
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.NotFound)
        {
            return null;
        }
    }

    private async Task<ContainerInfo?> ContainerAsync(Container listed, CancellationToken cancellation)
    {
        string id = listed.Id;
        if (_dead.TryGetValue(id, out ContainerInfo? known))
        {
            return known;
        }

        try
        {
            ContainerStatus s = (await cri.Runtime.ContainerStatusAsync(new ContainerStatusRequest { ContainerId = id },
                cancellationToken: cancellation)).Status;
            ContainerInfo info = Read(s) with { SandboxId = listed.PodSandboxId };
            if (info.State == RunState.Exited)
            {
                info = info with { Message = NodePaths.Hide(TerminationMessage(s, info), options) };
                _dead[id] = info;
            }

            return info;
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.NotFound)
        {
            return null;
        }
    }

    private static ContainerInfo Read(ContainerStatus s) => new()
    {
        Id = s.Id, Name = s.Labels.GetValueOrDefault(RuntimeLabels.ContainerName, s.Metadata.Name),
        State = s.State switch
        {
            Cri.V1.ContainerState.ContainerCreated => RunState.Created,
            Cri.V1.ContainerState.ContainerRunning => RunState.Running,
            Cri.V1.ContainerState.ContainerExited => RunState.Exited,
            _ => RunState.Unknown,
        },
        CreatedAt = FromNanos(s.CreatedAt), StartedAt = FromNanos(s.StartedAt), FinishedAt = FromNanos(s.FinishedAt), ExitCode = s.ExitCode,
        Reason = s.Reason, Message = s.Message, Image = s.Image?.Image ?? "", ImageId = s.ImageRef, LogPath = s.LogPath,
        Hash = s.Annotations.GetValueOrDefault(RuntimeLabels.Hash, ""),
        RestartCount = int.TryParse(s.Annotations.GetValueOrDefault(RuntimeLabels.RestartCount, ""), NumberStyles.None,
            CultureInfo.InvariantCulture, out int n)
            ? n
            : (int)s.Metadata.Attempt,
    };

    // Reads the termination message file. If it is empty, the container failed and the policy is FallbackToLogsOnError, uses the end of the
    // log.
    // Kubernetes: pkg/kubelet/kuberuntime getTerminationMessage
    private string TerminationMessage(ContainerStatus s, ContainerInfo info)
    {
        string uid = s.Labels.GetValueOrDefault(RuntimeLabels.PodUid, "");
        string path = TerminationFile(options, uid, info.Name, info.RestartCount);
        string text = Tail(path, TerminationMessageBytesMax);
        bool fromLog = s.Annotations.GetValueOrDefault(RuntimeLabels.TerminationMessagePolicy, "") == "FallbackToLogsOnError";
        if (text.Length == 0 && fromLog && info.ExitCode != 0 && info.LogPath.Length > 0)
        {
            text = ContainerLogTail.Read(options, info.LogPath, lines: 80, bytes: 2048);
        }

        return info.Message.Length == 0 ? text : text.Length == 0 ? info.Message : info.Message + ": " + text;
    }

    public static string TerminationFile(KubeletOptions options, string uid, string container, int attempt) =>
        Path.Combine(options.PodDir(uid), "containers", container, $"termination-{attempt}");

    private string Tail(string path, int bytes)
    {
        byte[] buffer = new byte[bytes];
        using FileStream? file = RegularFile.Open(options.PodsDir, path);
        file?.Position = Math.Max(0, file.Length - bytes);
        return file is null ? "" : Encoding.UTF8.GetString(buffer, 0, file.ReadAtLeast(buffer, bytes, throwOnEndOfStream: false));
    }

    private static DateTimeOffset FromNanos(long nanos) => nanos <= 0 ? default : DateTimeOffset.UnixEpoch.AddTicks(nanos / 100);
}
