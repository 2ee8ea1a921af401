using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Usage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Node;

/// <summary>
/// Polls the container runtime's status in the background, so that reading the node's health never blocks on the runtime. A runtime that
/// leaves a poll unanswered for too long is reported as down.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/runtime.go, kubelet.go updateRuntimeUp</remarks>
internal sealed class RuntimeMonitor(CriClient cri, RuntimeAbilities features, PendingRequestTimer relist, TimeProvider time, ILogger log)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan UnwellLookEvery = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(30) - LookEvery; // upstream's 30 s start at the last answer
    private static readonly TimeSpan RelistsWithin = TimeSpan.FromMinutes(3);
    private readonly TaskCompletionSource _looked = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly PendingRequestTimer _question = new(time);
    private volatile IReadOnlyList<string>? _wrong; // the problems in the runtime's last status response
    private volatile VersionResponse? _version;
    private HashSet<string>? _imageIds; // null before the first poll

    public IReadOnlyList<NodeImage> Images { get; private set; } = [];

    /// <summary>Null on a node without a disk of its own.</summary>
    public NodeDisk? Disk { get; init; }

    /// <summary>Completes when the first poll of the runtime has succeeded or failed.</summary>
    public Task Looked => _looked.Task;

    public RuntimeHealth Health
    {
        get
        {
            IReadOnlyList<string>? last = _wrong;
            List<string> wrong = [];
            if (last is null)
            {
                wrong.Add("container runtime status check may not have completed yet");
            }
            else if (_question.Open >= AnswersWithin)
            {
                wrong.Add("container runtime is down");
            }

            if (relist.Open is var ago && ago >= RelistsWithin)
            {
                wrong.Add($"PLEG is not healthy: pleg was last seen active {GoDuration.Format(ago)} ago; threshold is "
                    + $"{GoDuration.Format(RelistsWithin)}");
            }

            wrong.AddRange(last ?? []);
            string message = wrong.Count > 1 ? $"[{string.Join(", ", wrong)}]" : string.Concat(wrong);
            return new RuntimeHealth(wrong.Count == 0, message, _version?.RuntimeName ?? "unknown", _version?.RuntimeVersion ?? "");
        }
    }

    public async Task RunAsync(CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                await LookAsync(cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.TaskFailed(log, "checking the container runtime's status", Log.Text(e));
            }

            _looked.TrySetResult();
            await time.DelayAsync(Health.Ready ? LookEvery : UnwellLookEvery, cancellation);
        }
    }

    private async Task LookAsync(CancellationToken cancellation)
    {
        _question.Ask();
        _version ??= await cri.Runtime.VersionAsync(new VersionRequest { Version = "0.1.0" }, cancellationToken: cancellation);
        StatusResponse status = await cri.Runtime.StatusAsync(new StatusRequest { Verbose = true }, cancellationToken: cancellation);
        features.Update(status, _version);
        List<string> wrong = [];
        foreach ((string type, string words) in ((string, string)[])
            [("NetworkReady", "container runtime network not ready"), ("RuntimeReady", "container runtime not ready")])
        {
            RuntimeCondition? condition = status.Status.Conditions.FirstOrDefault(c => c.Type == type);
            if (condition is not { Status: true })
            {
                wrong.Add($"{words}: {type}=false reason:{condition?.Reason} message:{condition?.Message}");
            }
        }

        if (Platform.IsLinux && Disk?.FindFault() is { } fault)
        {
            wrong.Add(fault);
        }

        _wrong = wrong;
        _question.Answered();
        ListImagesResponse images = await cri.Images.ListImagesAsync(new ListImagesRequest(), cancellationToken: cancellation);
        ImageFsInfoResponse stored = await cri.Images.ImageFsInfoAsync(new ImageFsInfoRequest(), cancellationToken: cancellation);
        features.ImageFolder = stored.ImageFilesystems.FirstOrDefault()?.FsId?.Mountpoint ?? "";
        features.ImageUse = StorageUse.Sum(stored.ImageFilesystems.Take(1)
            .Select(static f => new StorageUse((long)(f.UsedBytes?.Value ?? 0), (long)(f.InodesUsed?.Value ?? 0))));
        HashSet<string> ids = [.. images.Images.Select(static image => image.Id)];
        if (Platform.IsLinux && !ids.IsSubsetOf(_imageIds ?? ids))
        {
            Disk?.Flush(features.ImageFolder);
        }

        _imageIds = ids;
        Images = [.. images.Images.Select(i => new NodeImage([.. i.RepoDigests, .. i.RepoTags], (long)i.Size))];
    }
}
