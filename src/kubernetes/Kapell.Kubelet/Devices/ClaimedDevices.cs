using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Core.Devices;
using Kapell.Kubelet.Devices.V1;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Kubelet.Devices;

/// <summary>Has DRA drivers prepare a pod's ResourceClaims before the pod starts, and unprepare them after it ends.</summary>
/// <remarks>Kubernetes: pkg/kubelet/cm/dra</remarks>
internal sealed class ClaimedDevices(string podsDir, DeviceDrivers drivers, Func<ObjectKey, CancellationToken, Task<KubeObject?>> findClaim)
    : IDisposable
{
    private const string DataFile = "devices.json";
    // The prepared devices, by pod UID.
    private readonly ConcurrentDictionary<string, IReadOnlyList<PreparedDevice>> _prepared = new(StringComparer.Ordinal);
    private readonly SemaphoreSlim _turn = new(1); // serializes prepare and unprepare, because pods may share a claim

    public IEnumerable<PreparedDevice> Of(string podUid, JsonElement container) =>
        _prepared.GetValueOrDefault(podUid, []).Where(d => d.IsFor(container));

    /// <summary>Prepares the pod's claims. Idempotent, also across kubelet restarts.</summary>
    /// <exception cref="DeviceException">A claim or a driver is not ready.</exception>
    public async Task PrepareAsync(KubeObject pod, CancellationToken cancellation)
    {
        JsonElement extended = pod.Status.Get("extendedResourceClaimStatus");
        IReadOnlyList<PodClaim> wanted = extended.Text("resourceClaimName") is { Length: > 0 } generated
            ? [.. PodClaim.Of(pod), new PodClaim(PreparedDevice.Extended, "", generated)] : PodClaim.Of(pod);
        if (wanted.Count == 0 || _prepared.ContainsKey(pod.Uid))
        {
            return;
        }

        List<(PodClaim Own, KubeObject Claim)> claims = [];
        foreach (PodClaim one in wanted.Where(static c => c.Claim is not ""))
        {
            claims.Add((one, await FindAsync(pod, one, cancellation)));
        }

        await _turn.WaitAsync(cancellation);
        try
        {
            // Record the claims before calling the drivers, so that partly prepared ones are unprepared too.
            Directory.CreateDirectory(Path.Combine(podsDir, pod.Uid));
            DurableFile.Write(FileOf(pod.Uid),
                JsonBytes.Of(new JsonArray([.. claims.Select(static c => (JsonNode)Describe(c.Claim))])));
            JsonElement[] mappings = [.. extended.Items("requestMappings")];
            _prepared[pod.Uid] = [.. (await AskAsync(claims, cancellation)).Select(d => d with { Mappings = mappings })];
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Unprepares the pod's claims that no other pod of this node uses.</summary>
    /// <exception cref="DeviceException">
    /// A driver is unavailable or returned an error: the claim stays prepared, and the pod is not deleted.
    /// </exception>
    public async Task TakeBackAsync(string uid, CancellationToken cancellation)
    {
        if (!File.Exists(FileOf(uid)))
        {
            return;
        }

        await _turn.WaitAsync(cancellation);
        try
        {
            HashSet<string> used = [.. Directory.EnumerateDirectories(podsDir).Select(static d => Path.GetFileName(d)).Where(p => p != uid)
                .SelectMany(Read).Select(static c => c.Text("uid"))];
            foreach (JsonObject claim in Read(uid).Where(c => !used.Contains(c.Text("uid"))))
            {
                foreach (string driver in claim["drivers"]!.AsArray().Select(static d => d.AsText()!)) // not null: Describe writes both
                {
                    await GiveBackAsync(driver, claim, cancellation);
                }
            }

            File.Delete(FileOf(uid));
            _prepared.TryRemove(uid, out _);
        }
        finally
        {
            _turn.Release();
        }
    }

    public void Dispose() => _turn.Dispose();

    private async Task<KubeObject> FindAsync(KubeObject pod, PodClaim one, CancellationToken cancellation)
    {
        if (one.Claim is not { } name)
        {
            throw new DeviceException($"pod claim {one.Name}: ResourceClaim not created yet");
        }

        KubeObject claim = await findClaim(new ObjectKey(pod.Namespace, name), cancellation)
            ?? throw new DeviceException($"ResourceClaim {name} not found");
        if (!claim.Status.Has("allocation"))
        {
            throw new DeviceException($"ResourceClaim {name}: not allocated");
        }

        return claim.Status.Items("reservedFor").Any(u => u.Text("uid") == pod.Uid) ? claim
            : throw new DeviceException($"pod {pod.Name} ({pod.Uid}) is not allowed to use ResourceClaim {name} ({claim.Uid})");
    }

    private async Task<IReadOnlyList<PreparedDevice>> AskAsync(List<(PodClaim Own, KubeObject Claim)> claims,
        CancellationToken cancellation)
    {
        List<PreparedDevice> devices = [];
        foreach (string driver in claims.SelectMany(static c => DriversOf(c.Claim)).Distinct())
        {
            (PodClaim Own, KubeObject Claim)[] theirs = [.. claims.Where(c => DriversOf(c.Claim).Contains(driver))];
            NodePrepareResourcesRequest request = new();
            request.Claims.AddRange(
                theirs.Select(static c => c.Claim).DistinctBy(static c => c.Uid)
                    .Select(static c => new Claim { Namespace = c.Namespace, Uid = c.Uid, Name = c.Name }));
            NodePrepareResourcesResponse answer = await CallAsync(driver, "NodePrepareResources",
                d => d.NodePrepareResourcesAsync(request, cancellationToken: cancellation), cancellation);
            foreach ((PodClaim own, KubeObject claim) in theirs)
            {
                if (!answer.Claims.TryGetValue(claim.Uid, out NodePrepareResourceResponse? one) || one.Error.Length > 0)
                {
                    throw new DeviceException(
                        $"NodePrepareResources failed for ResourceClaim {claim.Name}: {one?.Error ?? "missing from the response"}");
                }

                devices.AddRange(one.Devices.Select(d => new PreparedDevice(own.Name, [.. d.RequestNames], [.. d.CdiDeviceIds])));
            }
        }

        return devices;
    }

    private async Task GiveBackAsync(string driver, JsonObject claim, CancellationToken cancellation)
    {
        NodeUnprepareResourcesRequest request = new();
        request.Claims.Add(new Claim { Namespace = claim.Text("namespace"), Uid = claim.Text("uid"), Name = claim.Text("name") });
        NodeUnprepareResourcesResponse answer = await CallAsync(driver, "NodeUnprepareResources",
            d => d.NodeUnprepareResourcesAsync(request, cancellationToken: cancellation), cancellation);
        if (answer.Claims.TryGetValue(claim.Text("uid"), out NodeUnprepareResourceResponse? one) && one.Error.Length > 0)
        {
            throw new DeviceException($"NodeUnprepareResources failed for ResourceClaim {claim.Text("name")}: {one.Error}");
        }
    }

    private async Task<T> CallAsync<T>(string driver, string call, Func<DRAPlugin.DRAPluginClient, AsyncUnaryCall<T>> ask,
        CancellationToken cancellation)
    {
        DRAPlugin.DRAPluginClient plugin = drivers.Find(driver) ?? throw new DeviceException($"DRA driver {driver} is not registered");
        try
        {
            return await ask(plugin);
        }
        catch (RpcException e) when (!cancellation.IsCancellationRequested)
        {
            throw new DeviceException($"{call}: {e.Status.Detail}");
        }
    }

    private static IEnumerable<string> DriversOf(KubeObject claim) =>
        claim.Status.Get("allocation", "devices").Items("results").Select(static r => r.Text("driver")).Distinct();

    private static JsonObject Describe(KubeObject claim) => new()
    {
        ["namespace"] = claim.Namespace, ["name"] = claim.Name, ["uid"] = claim.Uid,
        ["drivers"] = new JsonArray([.. DriversOf(claim).Select(static d => (JsonNode)d)]),
    };

    private string FileOf(string uid) => Path.Combine(podsDir, uid, DataFile);

    private IEnumerable<JsonObject> Read(string uid) =>
        File.Exists(FileOf(uid)) ? (JsonNode.Parse(File.ReadAllBytes(FileOf(uid))) as JsonArray ?? []).OfType<JsonObject>() : [];
}
