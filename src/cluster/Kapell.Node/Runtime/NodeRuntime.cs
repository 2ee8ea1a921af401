using System.Runtime.Versioning;
using Grpc.Core;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;

namespace Kapell.Node.Runtime;

/// <summary>An image in a node's containerd.</summary>
/// <param name="Digests">The digests of the manifests by which it was pulled.</param>
/// <param name="IsInUse">True if a container, running or not, was created from it.</param>
internal sealed record RuntimeImage(string Id, IReadOnlyList<string> Tags, IReadOnlyList<string> Digests, bool IsInUse);

/// <summary>Changes the images and sandboxes in one node's containerd. A failed call throws an <see cref="UpException"/>.</summary>
[SupportedOSPlatform("linux")]
internal sealed class NodeRuntime(string name, string socket, TimeProvider time)
{
    private static readonly TimeSpan CallMax = TimeSpan.FromMinutes(10); // a pull unpacks every layer
    private static readonly TimeSpan ListMax = TimeSpan.FromSeconds(5);

    public string Name => name;

    /// <summary>Pulls an image, which containerd looks for in the node's own folders first.</summary>
    public Task PullAsync(string image, CancellationToken stopping) => CallAsync("load " + image, (cri, deadline) =>
        cri.Images.PullImageAsync(new PullImageRequest { Image = new() { Image = image } }, cancellationToken: deadline).ResponseAsync,
        stopping);

    /// <summary>Pulls an image again if the node has its tag.</summary>
    public async Task RefreshAsync(string image, CancellationToken stopping)
    {
        if (await HasAsync(image, stopping))
        {
            await PullAsync(image, stopping);
        }
    }

    public Task<RuntimeImage[]> ListAsync(CancellationToken stopping) => CallAsync("list its images", async (cri, deadline) =>
    {
        await NodeCleanup.ListAsync(cri, time, deadline); // waits for a containerd that is starting
        ListImagesResponse images = await cri.Images.ListImagesAsync(new ListImagesRequest(), cancellationToken: deadline);
        ListContainersResponse containers = await cri.Runtime.ListContainersAsync(new ListContainersRequest(), cancellationToken: deadline);
        HashSet<string> used = [.. containers.Containers.SelectMany(static c => new[] { c.ImageRef, c.ImageId })];
        return images.Images.Select(image => new RuntimeImage(image.Id, image.RepoTags,
            [.. image.RepoDigests.Select(static d => d.Split('@')[^1])], image.Pinned || used.Contains(image.Id))).ToArray();
    }, stopping);

    /// <summary>Removes one tag. The CRI can only remove an image with all its tags, so this uses containerd's own client.</summary>
    /// <returns>False if the node lacks the tag.</returns>
    public async Task<bool> UntagAsync(string image, CancellationToken stopping)
    {
        if (!await HasAsync(image, stopping))
        {
            return false;
        }

        await HostProcess.MustRunAsync("ctr", ["--address", socket, "--timeout", "1m", "--namespace", "k8s.io", "images", "rm", image],
            "install ctr, which comes with containerd", stopping);
        return true;
    }

    public Task RemoveAsync(RuntimeImage image, CancellationToken stopping) => CallAsync("remove " + image.Id, (cri, deadline) =>
        cri.Images.RemoveImageAsync(new RemoveImageRequest { Image = new() { Image = image.Id } }, cancellationToken: deadline)
            .ResponseAsync, stopping);

    /// <summary>The IDs of all sandboxes; null while containerd does not answer, or has not read them all.</summary>
    public async Task<string[]?> SandboxesAsync(CancellationToken stopping)
    {
        using CriClient cri = CriClient.Open(socket, time, timeout: ListMax);
        try
        {
            ListPodSandboxResponse all = await cri.Runtime.ListPodSandboxAsync(new ListPodSandboxRequest(), cancellationToken: stopping);
            return [.. all.Items.Select(static sandbox => sandbox.Id)];
        }
        catch (RpcException)
        {
            stopping.ThrowIfCancellationRequested();
            return null;
        }
    }

    /// <summary>Removes all sandboxes with their containers. No kubelet may run meanwhile.</summary>
    public Task RemovePodsAsync(CancellationToken stopping) => CallAsync("remove its pods", async (cri, deadline) =>
    {
        ListPodSandboxResponse pods = await NodeCleanup.ListAsync(cri, time, deadline);
        return await Task.WhenAll(pods.Items.Select(pod => cri.Runtime
            .RemovePodSandboxAsync(new RemovePodSandboxRequest { PodSandboxId = pod.Id }, cancellationToken: deadline).ResponseAsync));
    }, stopping);

    public async Task<bool> HasAsync(string image, CancellationToken stopping) =>
        (await ListAsync(stopping)).Any(found => found.Tags.Contains(image));

    private async Task<T> CallAsync<T>(string what, Func<CriClient, CancellationToken, Task<T>> call, CancellationToken stopping)
    {
        using CancellationTokenSource late = new(CallMax, time);
        using CancellationTokenSource deadline = CancellationTokenSource.CreateLinkedTokenSource(stopping, late.Token);
        using CriClient cri = CriClient.Open(socket, time);
        try
        {
            return await call(cri, deadline.Token);
        }
        catch (RpcException e)
        {
            stopping.ThrowIfCancellationRequested();
            throw new UpException($"node {name} could not {what}: {e.Status.Detail}", "see kapell logs containerd, and try again");
        }
    }
}
