using System.Runtime.Versioning;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Google.Protobuf.Collections;
using Grpc.Core;
using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Csi.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Plugins;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Kubelet.Csi;

/// <summary>Stages and publishes CSI volumes for pods, and unpublishes and unstages them afterwards.</summary>
/// <remarks>Kubernetes: pkg/volume/csi</remarks>
/// <param name="useChanged">Has the node report <see cref="InUse"/> at once, which keeps a volume attached.</param>
[SupportedOSPlatform("linux")]
internal sealed class CsiVolumes(KubeletOptions options, CsiDrivers drivers, IObjectSource objects, TokenCache tokens,
    VolumeOwnership ownership, KubeClient? client, KubeletEvents events, Action useChanged, TimeProvider time)
{
    private const string DataFile = "vol_data.json"; // upstream's file name, so that its kubelet can take over the node
    private const string UnpublishedFile = "vol_data.unpublished.json"; // DataFile, renamed between unpublishing and unstaging
    private const string TokensKey = "csi.storage.k8s.io/serviceAccount.tokens";
    private static readonly GroupVersionResource Attachments = new("storage.k8s.io", "v1", "volumeattachments");
    private static readonly TimeSpan OperationTimeout = TimeSpan.FromMinutes(2);
    private readonly VolumeTurns _turns = new();
    private readonly System.Collections.Concurrent.ConcurrentDictionary<string, bool> _published = new(StringComparer.Ordinal);

    /// <summary>The folder for the records of volumes that no pod uses, but that their driver has failed to unstage.</summary>
    private string StillStaged => Path.Combine(options.RootDir, "csi-unstaging");

    /// <returns>The path of the volume's mount or device on the host.</returns>
    /// <exception cref="VolumeException">The driver is not registered or returned an error; the caller retries.</exception>
    public async Task<string> SetUpAsync(Pod pod, CsiSource source, CancellationToken cancellation)
    {
        CsiDriver driver = DriverOf(source.Driver);
        JsonElement rules = (await objects.GetAsync(CsiDrivers.Objects, "", source.Driver, cancellation))?.Spec ?? default;
        if (source.IsEphemeral && !rules.Items("volumeLifecycleModes").Any(static m => m.GetString() == "Ephemeral"))
        {
            throw new VolumeException(
                $"volume mode \"Ephemeral\" not supported by driver {source.Driver} (no CSIDriver object, or it does not list the mode)");
        }

        CsiPaths paths = CsiPaths.Of(options, pod.Uid, source.Name, source.Driver, source.Handle, source.IsBlock);
        if (!_published.ContainsKey(paths.Target) || rules.Bool("requiresRepublish"))
        {
            await InTurnAsync(driver, source.Handle, limit => PublishAsync(pod, source, driver, rules, paths, limit), cancellation);
            _published[paths.Target] = true;
        }

        if (client is not null && driver.Expands && source.Claim is { } claim && ClaimExpansion.IsDue(claim))
        {
            try
            {
                await InTurnAsync(driver, source.Handle, limit => GrowAsync(client, pod, source, driver, paths, limit), cancellation);
            }
            catch (Exception e) when (e is VolumeException or StatusException)
            {
                // The volume works at its old size, and the next refresh tries again.
                events.Warning(pod, "VolumeResizeFailed",
                    NodePaths.Hide($"MountVolume.NodeExpandVolume failed for volume \"{source.Name}\" : {e.Message}", options));
            }
        }

        return paths.Target;
    }

    /// <summary>Unpublishes all CSI volumes of a terminated pod, and unstages those that no other pod uses.</summary>
    /// <exception cref="VolumeException">
    /// A driver is unavailable or fails to unpublish: the volume stays mounted, and the pod is not deleted.
    /// </exception>
    public async Task TearDownAsync(string uid, CancellationToken cancellation)
    {
        foreach (string record in Records(uid))
        {
            JsonObject data = Read(record);
            CsiDriver driver = DriverOf(data.Text("driverName"));
            await InTurnAsync(driver, data.Text("volumeHandle"), limit => ReleaseAsync(uid, record, data, driver, limit), cancellation);
        }
    }

    /// <summary>Tries again to unstage the volumes that have outlived their pods. Each failure is an event of the node.</summary>
    public Task UnstageLeftoversAsync(CancellationToken cancellation) => Task.WhenAll(Leftovers().Select(async record =>
    {
        JsonObject data = [];
        try
        {
            data = Read(record);
            CsiDriver driver = DriverOf(data.Text("driverName"));
            await InTurnAsync(driver, data.Text("volumeHandle"), limit => UnstageAsync(record, data, driver, limit), cancellation);
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            ReportStaged(data.Count > 0 ? data.Text("specVolID") : Path.GetFileName(record), e.Message);
        }
    }));

    /// <summary>The driver name and volume handle of each persistent CSI volume in use on this node.</summary>
    public IReadOnlyList<(string Driver, string Handle)> InUse() => Volumes(publishedOnly: false);

    private IReadOnlyList<(string Driver, string Handle)> Volumes(bool publishedOnly) => !Directory.Exists(options.PodsDir) ? [] :
    [
        .. Directory.EnumerateDirectories(options.PodsDir).SelectMany(p => Records(Path.GetFileName(p)))
            .Where(r => !publishedOnly || Path.GetFileName(r) == DataFile).Concat(publishedOnly ? [] : Leftovers()).Select(Read)
            .Where(static d => d.Count > 0 && !IsEphemeral(d))
            .Select(static d => (d.Text("driverName"), d.Text("volumeHandle"))).Distinct(),
    ];

    private static bool IsEphemeral(JsonObject record) => record.Text("volumeLifecycleMode") == "Ephemeral";

    /// <returns>Nothing if another pod's worker has removed the record meanwhile.</returns>
    private static JsonObject Read(string record)
    {
        try
        {
            return JsonNode.Parse(File.ReadAllBytes(record)) as JsonObject ?? [];
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return Path.GetFileName(record) == DataFile ? Read(record[..^DataFile.Length] + UnpublishedFile) : [];
        }
    }

    private static void RemoveIfEmpty(string folder)
    {
        if (Directory.Exists(folder) && !Directory.EnumerateFileSystemEntries(folder).Any())
        {
            Directory.Delete(folder);
        }
    }

    /// <summary>The paths of the vol_data files of the pod's CSI volumes that are not completely torn down.</summary>
    private IEnumerable<string> Records(string uid)
    {
        string all = CsiPaths.AllOf(options, uid);
        return !Directory.Exists(all) ? [] : [.. Directory.EnumerateDirectories(all)
            .Select(static f => Array.Find([Path.Combine(f, DataFile), Path.Combine(f, UnpublishedFile)], File.Exists)).OfType<string>()];
    }

    // Lazy, so that a record which moves here while the pods' records are read is not missed.
    private IEnumerable<string> Leftovers() =>
        Enumerable.Repeat(StillStaged, 1).Where(Directory.Exists).SelectMany(static folder => Directory.GetFiles(folder, "*.json"));

    private void ReportStaged(string volume, string why) =>
        events.Node("Warning", "FailedUnMount", NodePaths.Hide($"UnmountDevice failed for volume \"{volume}\" : {why}", options));

    private CsiDriver DriverOf(string name) => drivers.Find(name)
        ?? throw new VolumeException($"kubernetes.io/csi: driver name {name} not found in the list of registered CSI drivers");

    private string ForDriver(CsiDriver driver, string path) => PluginPaths.ForDriver(options.RootDir, driver.Endpoint, path);

    // Calls for one volume run one at a time, or a terminating pod could unstage the volume that its successor has just staged.
    private Task InTurnAsync(CsiDriver driver, string handle, Func<CancellationToken, Task> operation, CancellationToken cancellation) =>
        _turns.RunAsync($"{driver.Name}^{handle}", async () =>
        {
            using CancellationTokenSource late = new(OperationTimeout, time);
            using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
            try
            {
                await operation(either.Token);
                HungCalls.Clear($"{driver.Name}^{handle}");
            }
            catch (Exception e) when (e is RpcException or OperationCanceledException && !cancellation.IsCancellationRequested)
            {
                if (!late.IsCancellationRequested)
                {
                    throw new VolumeException(e is RpcException refusal ? CsiDriver.Describe(refusal) : e.Message);
                }

                string message = $"the driver {driver.Name} did not answer within {OperationTimeout.TotalSeconds:0} s";
                HungCalls.Report($"{driver.Name}^{handle}", message);
                throw new VolumeException(message);
            }
        }, cancellation);

    private async Task ReleaseAsync(string uid, string record, JsonObject data, CsiDriver driver, CancellationToken cancellation)
    {
        string handle = data.Text("volumeHandle"), name = Path.GetFileName(Path.GetDirectoryName(record))!; // not null: a file's path
        CsiPaths paths = CsiPaths.Of(options, uid, name, driver.Name, handle, data.Text("volumeMode") == "Block");
        string unpublished = Path.Combine(paths.Folder, UnpublishedFile);
        if (record != unpublished)
        {
            await driver.Node.NodeUnpublishVolumeAsync(
                new NodeUnpublishVolumeRequest { VolumeId = handle, TargetPath = ForDriver(driver, paths.Target) },
                cancellationToken: cancellation);
            UnsyncedFile.Rename(record, unpublished);
            _published.TryRemove(paths.Target, out _);
            RemoveIfEmpty(Path.GetDirectoryName(paths.Target)!);
        }

        try
        {
            await UnstageAsync(unpublished, data, driver, cancellation);
        }
        catch (RpcException e)
        {
            // The pod ends, so that its successor can start. The volume stays in use, so that it is not detached.
            byte[] content = JsonBytes.Of(data);
            Directory.CreateDirectory(StillStaged);
            DurableFile.Write(Path.Combine(StillStaged, Convert.ToHexStringLower(SHA256.HashData(content)) + ".json"), content);
            File.Delete(unpublished);
            ReportStaged(name, CsiDriver.Describe(e));
        }
    }

    /// <summary>Unstages a volume unless a pod uses it, and deletes the record.</summary>
    private async Task UnstageAsync(string record, JsonObject data, CsiDriver driver, CancellationToken cancellation)
    {
        string handle = data.Text("volumeHandle");
        CsiPaths paths = CsiPaths.Of(options, "", data.Text("specVolID"), driver.Name, handle, data.Text("volumeMode") == "Block");
        if (driver.Stages && !IsEphemeral(data) && !Volumes(publishedOnly: true).Contains((driver.Name, handle)))
        {
            await driver.Node.NodeUnstageVolumeAsync(
                new NodeUnstageVolumeRequest { VolumeId = handle, StagingTargetPath = ForDriver(driver, paths.Stage) },
                cancellationToken: cancellation);
            RemoveIfEmpty(paths.Stage);
        }

        File.Delete(record);
        useChanged();
    }

    private async Task GrowAsync(
        KubeClient api, Pod pod, CsiSource source, CsiDriver driver, CsiPaths paths, CancellationToken cancellation)
    {
        // Read both afresh: another pod may have had its turn, and a cached volume may still have its old size.
        KubeObject claim = await api.GetAsync(Resources.PersistentVolumeClaims, source.Claim!.Key, cancellation);
        KubeObject volume = await api.GetAsync(Resources.PersistentVolumes, source.Volume!.Key, cancellation);
        if (!ClaimExpansion.IsDue(claim) || !Quantity.TryParse(volume.Spec.Get("capacity").Text("storage"), out Quantity size))
        {
            return;
        }

        async Task WriteAsync(JsonObject? json) =>
            claim = json is null ? claim : await api.UpdateStatusAsync(Resources.PersistentVolumeClaims, claim.Key, json, cancellation);
        NodeExpandVolumeRequest request = new()
        {
            VolumeId = source.Handle, VolumePath = ForDriver(driver, paths.Target),
            StagingTargetPath = driver.Stages ? ForDriver(driver, paths.Stage) : "",
            CapacityRange = new CapacityRange { RequiredBytes = size.Value }, VolumeCapability = source.Capability(driver, ""),
        };
        await SecretAsync(request.Secrets, source.Spec.Get("nodeExpandSecretRef"), pod, cancellation);
        await WriteAsync(ClaimExpansion.Begun(claim));
        try
        {
            await driver.Node.NodeExpandVolumeAsync(request, cancellationToken: cancellation);
        }
        catch (RpcException e) when (CsiDriver.IsFinal(e))
        {
            await WriteAsync(ClaimExpansion.Failed(claim, e, time.GetUtcNow()));
            throw;
        }

        await WriteAsync(ClaimExpansion.Finished(claim, size));
        events.Normal(pod, "FileSystemResizeSuccessful", $"MountVolume.NodeExpandVolume succeeded for volume \"{source.Name}\"");
    }

    private async Task PublishAsync(Pod pod, CsiSource source, CsiDriver driver, JsonElement rules, CsiPaths paths,
        CancellationToken cancellation)
    {
        string attachment = "csi-"
            + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(source.Handle + source.Driver + options.NodeName)));
        JsonElement attached = source.IsEphemeral || (rules.ValueKind == JsonValueKind.Object && !rules.Bool("attachRequired")) ? default
            : await AttachedAsync(source, attachment, cancellation);
        MapField<string, string> stageSecrets = [];
        await SecretAsync(stageSecrets, driver.Stages ? source.Spec.Get("nodeStageSecretRef") : default, pod, cancellation);
        string record = Path.Combine(paths.Folder, DataFile);
        bool isFirstTry = !File.Exists(record);
        Directory.CreateDirectory(paths.Folder);
        // Record the volume before calling the driver, so that teardown also finds a partly mounted one. Upstream reads only strings.
        DurableFile.Write(record, JsonBytes.Of(new JsonObject
        {
            ["attachmentID"] = attachment, ["driverName"] = source.Driver, ["nodeName"] = options.NodeName, ["specVolID"] = source.Name,
            ["volumeHandle"] = source.Handle, ["volumeMode"] = source.IsBlock ? "Block" : "Filesystem",
            ["volumeLifecycleMode"] = source.IsEphemeral ? "Ephemeral" : "Persistent",
        }));
        if (isFirstTry)
        {
            useChanged();
        }

        JsonElement context = pod.Spec.Get("securityContext");
        int? group = !source.IsBlock && context.Has("fsGroup") ? (int)context.Long("fsGroup") : null;
        VolumeCapability capability = source.Capability(driver,
            driver.SetsGroup && group is { } gid ? gid.ToString(System.Globalization.CultureInfo.InvariantCulture) : "");
        string stage = "";
        if (driver.Stages && !source.IsEphemeral)
        {
            Directory.CreateDirectory(paths.Stage);
            stage = ForDriver(driver, paths.Stage);
            NodeStageVolumeRequest request = new() { VolumeId = source.Handle, StagingTargetPath = stage, VolumeCapability = capability };
            Fill(request.PublishContext, attached);
            Fill(request.VolumeContext, source.Spec.Get("volumeAttributes"));
            request.Secrets.Add(stageSecrets);
            try
            {
                await RepeatAsync(MountTable.IsMountPoint(paths.Stage),
                    driver.Node.NodeStageVolumeAsync(request, cancellationToken: cancellation));
            }
            catch (RpcException e) when (isFirstTry && CsiDriver.IsFinal(e))
            {
                File.Delete(record); // Nothing is to be undone, and a driver that refuses to undo it would keep the pod from ending.
                throw;
            }
        }

        Directory.CreateDirectory(Path.GetDirectoryName(paths.Target)!);
        NodePublishVolumeRequest publish = new()
        {
            VolumeId = source.Handle, TargetPath = ForDriver(driver, paths.Target), StagingTargetPath = stage,
            VolumeCapability = capability, Readonly = source.Spec.Bool("readOnly") || source.IsClaimedToRead,
        };
        Fill(publish.PublishContext, attached);
        Fill(publish.VolumeContext, source.Spec.Get("volumeAttributes"));
        await AddPodAsync(publish, pod, source, rules, cancellation);
        await SecretAsync(publish.Secrets, source.Spec.Get("nodePublishSecretRef"), pod, cancellation);
        await RepeatAsync(MountTable.IsMountPoint(paths.Target),
            driver.Node.NodePublishVolumeAsync(publish, cancellationToken: cancellation));
        if (group is not null && !driver.SetsGroup && !publish.Readonly && NeedsGroup(rules.Text("fsGroupPolicy"), source))
        {
            ownership.Take(pod, source.Name, paths.Target, source.Volume);
        }
    }

    // A volume stays as it is if an earlier release of the kubelet has mounted it with other arguments.
    private static async Task RepeatAsync<T>(bool isMounted, AsyncUnaryCall<T> call)
    {
        try
        {
            await call;
        }
        catch (RpcException e) when (isMounted && e.StatusCode == StatusCode.AlreadyExists)
        {
            // The mount works.
        }
    }

    private static bool NeedsGroup(string policy, CsiSource source) => policy == "File"
        || (policy != "None" && source.FileSystem.Length > 0
            && source.AccessModes.Any(static m => m is "ReadWriteOnce" or "ReadWriteOncePod"));

    /// <summary>Returns the publish context (attachmentMetadata) from the volume's VolumeAttachment.</summary>
    private async Task<JsonElement> AttachedAsync(CsiSource source, string attachment, CancellationToken cancellation)
    {
        KubeObject? found = await objects.GetAsync(Attachments, "", attachment, cancellation);
        return found is { IsDeleting: false } && found.Status.Bool("attached") // "attached" stays true during a detach
            ? found.Status.Get("attachmentMetadata")
            : throw new VolumeException(
                $"volume attachment of {source.Handle} is not there "
                    + $"yet{(found?.Status.Get("attachError").Text("message") is { Length: > 0 } why ? ": " + why : "")}");
    }

    private async Task AddPodAsync(NodePublishVolumeRequest publish, Pod pod, CsiSource source, JsonElement rules,
        CancellationToken cancellation)
    {
        MapField<string, string> context = publish.VolumeContext;
        if (rules.Bool("podInfoOnMount"))
        {
            context["csi.storage.k8s.io/pod.name"] = pod.Name;
            context["csi.storage.k8s.io/pod.namespace"] = pod.Namespace;
            context["csi.storage.k8s.io/pod.uid"] = pod.Uid;
            context["csi.storage.k8s.io/serviceAccount.name"] = pod.Spec.Text("serviceAccountName");
            context["csi.storage.k8s.io/ephemeral"] = source.IsEphemeral ? "true" : "false";
        }

        JsonObject all = [];
        foreach (JsonElement wanted in rules.Items("tokenRequests"))
        {
            string audience = wanted.Text("audience");
            (string text, DateTimeOffset end) = await tokens.TimedAsync(pod, audience, wanted.Long("expirationSeconds", 3600),
                cancellation);
            all[audience] = new JsonObject { ["token"] = text, ["expirationTimestamp"] = KubeTime.Format(end) };
        }

        if (all.Count > 0)
        {
            (rules.Bool("serviceAccountTokenInSecrets") ? publish.Secrets : context)[TokensKey] = all.ToJsonString();
        }
    }

    private async Task SecretAsync(MapField<string, string> into, JsonElement reference, Pod pod, CancellationToken cancellation)
    {
        if (reference.ValueKind != JsonValueKind.Object || reference.Text("name").Length == 0)
        {
            return;
        }

        string ns = reference.Text("namespace") is { Length: > 0 } given ? given : pod.Namespace;
        KubeObject secret = await objects.GetAsync(Resources.Secrets, ns, reference.Text("name"), cancellation)
            ?? throw new VolumeException($"secret \"{ns}/{reference.Text("name")}\" not found");
        foreach ((string name, string value) in secret.Root.TextMap("data"))
        {
            into[name] = Encoding.UTF8.GetString(GoBase64.Decode(value));
        }
    }

    private static void Fill(MapField<string, string> into, JsonElement map)
    {
        if (map.ValueKind == JsonValueKind.Object)
        {
            foreach (JsonProperty item in map.EnumerateObject())
            {
                into[item.Name] = item.Value.GetString() ?? "";
            }
        }
    }
}
