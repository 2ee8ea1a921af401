using System.Text.Json;
using System.Text.Json.Nodes;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.DevicePlugins;
using Kapell.Kubelet.DevicePlugins.V1Beta1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Allocation;

/// <summary>
/// Allocates exclusive CPUs, NUMA-pinned memory and plugin devices to pods. A checkpoint file in each pod's folder is the only record of
/// the allocation, so it survives a kubelet restart.
/// </summary>
internal sealed class PodAllocations(KubeletOptions options, NodeInventory node, DevicePluginSet plugins, CriClient cri, ILogger log)
{
    private readonly SemaphoreSlim _turn = new(1); // makes finding free resources and recording the allocation atomic

    /// <summary>Allocates the pod's exclusive resources. Idempotent: an existing allocation is kept.</summary>
    /// <exception cref="AllocationException">The pod's requests cannot be satisfied.</exception>
    public async Task EnsureAsync(Pod pod, CancellationToken cancellation)
    {
        bool mayWant = node.Settings.StaticCpus || node.Settings.StaticMemory || pod.AllContainers.Any(
            static c => c.Json.Get("resources", "limits") is { ValueKind: JsonValueKind.Object } limits
                && limits.EnumerateObject().Any(static l => l.Name.Contains('/', StringComparison.Ordinal)));
        if (!mayWant || File.Exists(FileOf(pod.Uid)))
        {
            return;
        }

        await _turn.WaitAsync(cancellation);
        try
        {
            List<ContainerShare> shares = await new AllocationPlanner(
                node, plugins.Healthy(), Held(), (resource, choice) => plugins.PreferAsync(resource, choice, cancellation)).PlanAsync(pod);
            foreach (DeviceShare devices in shares.SelectMany(static s => s.Devices))
            {
                devices.Edits.MergeFrom(await plugins.AllocateAsync(devices.Resource, devices.Ids, cancellation));
            }

            if (shares.Count > 0)
            {
                AtomicFile.Write(FileOf(pod.Uid), JsonBytes.Of(new JsonArray([.. shares.Select(static s => s.ToJson())])));
            }
        }
        catch (RpcException e) when (!cancellation.IsCancellationRequested)
        {
            throw AllocationException.Unexpected(CriClient.Text(e));
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>True if the pod has exclusive CPUs or pinned memory, and so cannot be resized.</summary>
    public bool IsPinned(string uid) => Read(uid).Any(static s => s.Cpus.Count + s.MemoryNodes.Count > 0);

    public void Release(string uid)
    {
        if (File.Exists(FileOf(uid)))
        {
            File.Delete(FileOf(uid));
        }
    }

    /// <summary>Writes a container's allocation into its CRI configuration.</summary>
    /// <returns>The CDI (Container Device Interface) names of the container's devices.</returns>
    /// <exception cref="RpcException">A device plugin is unavailable or cannot prepare its devices.</exception>
    public async Task<IReadOnlyList<string>> ApplyAsync(string uid, ContainerConfig config, CancellationToken cancellation)
    {
        ContainerShare? share = Read(uid).FirstOrDefault(s => s.Container == config.Metadata.Name);
        config.Linux.Resources.CpusetCpus = node.Settings.StaticCpus ? CpusOf(share, Held()) : "";
        config.Linux.Resources.CpusetMems = node.Settings.StaticMemory ? CpuList.Format(share?.MemoryNodes ?? []) : "";
        foreach (DeviceShare devices in share?.Devices ?? [])
        {
            await plugins.PreStartAsync(devices.Resource, devices.Ids, cancellation);
            Edit(config, devices.Edits);
        }

        return [.. (share?.Devices ?? []).SelectMany(static d => d.Edits.CdiDevices).Select(static d => d.Name)];
    }

    /// <summary>
    /// Periodically updates the cpusets of running containers: the shared pool changes as pods with exclusive CPUs start and end.
    /// </summary>
    public async Task RunAsync(TimeProvider time, CancellationToken cancellation)
    {
        while (true)
        {
            await time.DelayAsync(node.Settings.ReconcileEvery, cancellation);
            try
            {
                await ReconcileAsync(cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.TaskFailed(log, "assigning CPUs", Log.Text(e));
            }
        }
    }

    // The container's own environment variables and mounts take precedence over the device plugin's.
    private static void Edit(ContainerConfig config, ContainerAllocateResponse edits)
    {
        config.Envs.AddRange([.. edits.Envs.Where(v => config.Envs.All(e => e.Key != v.Key))
            .Select(static v => new KeyValue { Key = v.Key, Value = ByteString.CopyFromUtf8(v.Value) })]);
        config.Mounts.AddRange([.. edits.Mounts.Where(m => config.Mounts.All(own => own.ContainerPath != m.ContainerPath))
            .Select(static m => new Mount { ContainerPath = m.ContainerPath, HostPath = m.HostPath, Readonly = m.ReadOnly })]);
        config.Devices.AddRange([.. edits.Devices.Where(d => config.Devices.All(own => own.ContainerPath != d.ContainerPath))
            .Select(static d => new Device { ContainerPath = d.ContainerPath, HostPath = d.HostPath, Permissions = d.Permissions })]);
        foreach ((string key, string value) in edits.Annotations)
        {
            config.Annotations.TryAdd(key, value);
        }
    }

    private async Task ReconcileAsync(CancellationToken cancellation)
    {
        ListContainersRequest running = new() { Filter = new() { State = new() { State = ContainerState.ContainerRunning } } };
        ListContainersResponse containers = await cri.Runtime.ListContainersAsync(running, cancellationToken: cancellation);
        ContainerShare[] held = Held();
        foreach (Container container in containers.Containers.Where(static c => c.Labels.ContainsKey(RuntimeLabels.PodUid)))
        {
            string wanted = CpusOf(Read(container.Labels[RuntimeLabels.PodUid]).FirstOrDefault(s => s.Container == container.Metadata.Name),
                held);
            try
            {
                ContainerStatusResponse now =
                    await cri.Runtime.ContainerStatusAsync(new() { ContainerId = container.Id }, cancellationToken: cancellation);
                if (now.Status.Resources?.Linux?.CpusetCpus != wanted)
                {
                    await cri.Runtime.UpdateContainerResourcesAsync(
                        new() { ContainerId = container.Id, Linux = new() { CpusetCpus = wanted } }, cancellationToken: cancellation);
                }
            }
            catch (RpcException e) when (!cancellation.IsCancellationRequested)
            {
                Log.TaskFailed(log, "assigning CPUs to container " + container.Id, e.Message); // Continue with the rest.
            }
        }
    }

    private string CpusOf(ContainerShare? share, ContainerShare[] held) =>
        CpuList.Format(share is { Cpus.Count: > 0 } ? share.Cpus : node.SharedCpus(held));

    private string FileOf(string uid) => Path.Combine(options.PodDir(uid), "allocation.json");

    private ContainerShare[] Held() => !Directory.Exists(options.PodsDir) ? []
        : [.. Directory.GetDirectories(options.PodsDir).SelectMany(folder => Read(Path.GetFileName(folder)))];

    private ContainerShare[] Read(string uid)
    {
        try
        {
            return !File.Exists(FileOf(uid)) ? []
                : [.. (JsonNode.Parse(File.ReadAllBytes(FileOf(uid))) as JsonArray ?? []).OfType<JsonObject>().Select(ContainerShare.From)];
        }
        catch (Exception e) when (e is JsonException or FormatException or IOException)
        {
            Log.TaskFailed(log, "reading " + FileOf(uid), e.Message); // One damaged record must not keep all pods from starting.
            return [];
        }
    }
}
