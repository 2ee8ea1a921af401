using System.Runtime.Versioning;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Google.Protobuf.Collections;
using Grpc.Core;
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
[SupportedOSPlatform("linux")]
internal sealed class CsiVolumes(KubeletOptions options, CsiDrivers drivers, IObjectSource objects, TokenCache tokens,
    VolumeOwnership ownership, KubeClient? client)
{
    private const string DataFile = "vol_data.json"; // upstream's file name, so that its kubelet can take over the node
    private const string UnpublishedFile = "vol_data.unpublished.json"; // DataFile, renamed between unpublishing and unstaging
    private const string TokensKey = "csi.storage.k8s.io/serviceAccount.tokens";
    private static readonly GroupVersionResource Attachments = new("storage.k8s.io", "v1", "volumeattachments");
    private readonly System.Collections.Concurrent.ConcurrentDictionary<string, bool> _published = new(StringComparer.Ordinal);

    /// <returns>The volume's mount path on the host.</returns>
    /// <exception cref="VolumeException">The driver is not registered or returned an error; the caller retries.</exception>
    public async Task<string> SetUpAsync(Pod pod, CsiSource source, CancellationToken cancellation)
    {
        CsiDriver driver = drivers.Find(source.Driver)
            ?? throw new VolumeException($"kubernetes.io/csi: driver name {source.Driver} not found in the list of registered CSI drivers");
        JsonElement rules = (await objects.GetAsync(CsiDrivers.Objects, "", source.Driver, cancellation))?.Spec ?? default;
        if (source.IsEphemeral && !rules.Items("volumeLifecycleModes").Any(static m => m.GetString() == "Ephemeral"))
        {
            throw new VolumeException(
                $"volume mode \"Ephemeral\" not supported by driver {source.Driver} (no CSIDriver object, or it does not list the mode)");
        }

        string folder = Path.Combine(options.PodDir(pod.Uid), "volumes", "kubernetes.io~csi", source.Name),
            target = Path.Combine(folder, "mount");
        try
        {
            bool wasPublished = _published.ContainsKey(target);
            if (!wasPublished || rules.Bool("requiresRepublish"))
            {
                await PublishAsync(pod, source, driver, rules, folder, target, cancellation);
                _published[target] = true;
            }

            if (wasPublished)
            {
                await GrowAsync(source, driver, target, cancellation);
            }

            return target;
        }
        catch (RpcException e) when (!cancellation.IsCancellationRequested)
        {
            throw new VolumeException($"rpc error: code = {e.StatusCode} desc = {e.Status.Detail}");
        }
    }

    /// <summary>Expands the file system (NodeExpandVolume) if the claim has the condition FileSystemResizePending.</summary>
    private async Task GrowAsync(CsiSource source, CsiDriver driver, string target, CancellationToken cancellation)
    {
        const string Pending = "FileSystemResizePending";
        if (client is null || !driver.Expands || source.Claim is not { } claim
            || !claim.Status.Items("conditions").Any(static c => c.Text("type") == Pending)
            || !Quantity.TryParse(source.Volume!.Spec.Get("capacity").Text("storage"), out Quantity size))
        {
            return;
        }

        await driver.Node.NodeExpandVolumeAsync(new NodeExpandVolumeRequest
        {
            VolumeId = source.Handle, VolumePath = PluginPaths.ForDriver(options.RootDir, target),
            CapacityRange = new CapacityRange { RequiredBytes = size.Value },
            StagingTargetPath = driver.Stages ? PluginPaths.ForDriver(options.RootDir, StageOf(source.Driver, source.Handle)) : "",
            VolumeCapability = source.Capability(""),
        }, cancellationToken: cancellation);
        JsonObject json = claim.ToNode();
        JsonObject status = json["status"]!.AsObject(); // not null: the status holds the condition checked above
        status["capacity"] = new JsonObject { ["storage"] = size.ToString() };
        status["conditions"] = new JsonArray(
            [.. status["conditions"]!.AsArray().Where(static c => c.Text("type") is not (Pending or "Resizing"))
                .Select(static c => c!.DeepClone())]);
        await client.UpdateStatusAsync(Resources.PersistentVolumeClaims, claim.Key, json, cancellation);
    }

    /// <summary>Unpublishes all CSI volumes of a terminated pod, and unstages those that no other pod uses.</summary>
    /// <exception cref="VolumeException">
    /// A driver is unavailable or returned an error: the volume stays mounted, and the pod is not deleted.
    /// </exception>
    public async Task TearDownAsync(string uid, CancellationToken cancellation)
    {
        foreach (string record in Records(uid))
        {
            JsonObject data = Read(record);
            string folder = Path.GetDirectoryName(record)!, unpublished = Path.Combine(folder, UnpublishedFile); // not null: a file's path
            string name = data.Text("driverName"), handle = data.Text("volumeHandle"), target = Path.Combine(folder, "mount");
            CsiDriver driver = drivers.Find(name)
                ?? throw new VolumeException($"kubernetes.io/csi: driver name {name} not found in the list of registered CSI drivers");
            try
            {
                if (record != unpublished)
                {
                    await driver.Node.NodeUnpublishVolumeAsync(
                        new NodeUnpublishVolumeRequest { VolumeId = handle, TargetPath = PluginPaths.ForDriver(options.RootDir, target) },
                        cancellationToken: cancellation);
                    UnsyncedFile.Rename(record, unpublished);
                    _published.TryRemove(target, out _);
                }

                if (driver.Stages && !data.Bool("ephemeral") && !Volumes(publishedOnly: true).Contains((name, handle)))
                {
                    string stage = StageOf(name, handle);
                    await driver.Node.NodeUnstageVolumeAsync(
                        new NodeUnstageVolumeRequest { VolumeId = handle,
                            StagingTargetPath = PluginPaths.ForDriver(options.RootDir, stage) }, cancellationToken: cancellation);
                    RemoveIfEmpty(stage);
                }

                File.Delete(unpublished);
            }
            catch (RpcException e) when (!cancellation.IsCancellationRequested)
            {
                throw new VolumeException($"rpc error: code = {e.StatusCode} desc = {e.Status.Detail}");
            }
        }
    }

    /// <summary>The driver name and volume handle of each persistent CSI volume in use on this node.</summary>
    public IReadOnlyList<(string Driver, string Handle)> InUse() => Volumes(publishedOnly: false);

    private IReadOnlyList<(string Driver, string Handle)> Volumes(bool publishedOnly) => !Directory.Exists(options.PodsDir) ? [] :
    [
        .. Directory.EnumerateDirectories(options.PodsDir).SelectMany(p => Records(Path.GetFileName(p)))
            .Where(r => !publishedOnly || Path.GetFileName(r) == DataFile).Select(Read).Where(static d => !d.Bool("ephemeral"))
            .Select(static d => (d.Text("driverName"), d.Text("volumeHandle"))).Distinct(),
    ];

    private static JsonObject Read(string record) => JsonNode.Parse(File.ReadAllBytes(record)) as JsonObject ?? [];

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
        string all = Path.Combine(options.PodDir(uid), "volumes", "kubernetes.io~csi");
        return !Directory.Exists(all) ? [] : [.. Directory.EnumerateDirectories(all)
            .Select(static f => Array.Find([Path.Combine(f, DataFile), Path.Combine(f, UnpublishedFile)], File.Exists)).OfType<string>()];
    }

    private string StageOf(string driver, string handle) => Path.Combine(
        options.RootDir, "plugins", "kubernetes.io", "csi", driver,
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(handle))), "globalmount");

    private async Task PublishAsync(Pod pod, CsiSource source, CsiDriver driver, JsonElement rules, string folder, string target,
        CancellationToken cancellation)
    {
        string attachment = "csi-"
            + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(source.Handle + source.Driver + options.NodeName)));
        JsonElement attached = source.IsEphemeral || (rules.ValueKind == JsonValueKind.Object && !rules.Bool("attachRequired")) ? default
            : await AttachedAsync(source, attachment, cancellation);
        Directory.CreateDirectory(folder);
        // Record the volume before calling the driver, so that teardown also finds a partly mounted one.
        DurableFile.Write(Path.Combine(folder, DataFile), JsonBytes.Of(new JsonObject
        {
            ["attachmentID"] = attachment, ["driverName"] = source.Driver, ["nodeName"] = options.NodeName, ["specVolID"] = source.Name,
            ["volumeHandle"] = source.Handle,
            ["volumeLifecycleMode"] = source.IsEphemeral ? "Ephemeral" : "Persistent", ["ephemeral"] = source.IsEphemeral,
        }));

        JsonElement context = pod.Spec.Get("securityContext");
        int? group = context.Has("fsGroup") ? (int)context.Long("fsGroup") : null;
        VolumeCapability capability = source.Capability(
            driver.SetsGroup && group is { } gid ? gid.ToString(System.Globalization.CultureInfo.InvariantCulture) : "");
        string stage = "";
        if (driver.Stages && !source.IsEphemeral)
        {
            stage = StageOf(source.Driver, source.Handle);
            Directory.CreateDirectory(stage);
            NodeStageVolumeRequest request = new() { VolumeId = source.Handle,
                StagingTargetPath = PluginPaths.ForDriver(options.RootDir, stage), VolumeCapability = capability };
            Fill(request.PublishContext, attached);
            Fill(request.VolumeContext, source.Spec.Get("volumeAttributes"));
            await SecretAsync(request.Secrets, source.Spec.Get("nodeStageSecretRef"), pod, cancellation);
            await driver.Node.NodeStageVolumeAsync(request, cancellationToken: cancellation);
        }

        NodePublishVolumeRequest publish = new()
        {
            VolumeId = source.Handle, TargetPath = PluginPaths.ForDriver(options.RootDir, target),
            StagingTargetPath = stage.Length > 0 ? PluginPaths.ForDriver(options.RootDir, stage) : "",
            VolumeCapability = capability, Readonly = source.Spec.Bool("readOnly"),
        };
        Fill(publish.PublishContext, attached);
        Fill(publish.VolumeContext, source.Spec.Get("volumeAttributes"));
        await AddPodAsync(publish, pod, source, rules, cancellation);
        await SecretAsync(publish.Secrets, source.Spec.Get("nodePublishSecretRef"), pod, cancellation);
        await driver.Node.NodePublishVolumeAsync(publish, cancellationToken: cancellation);
        if (!driver.SetsGroup && !publish.Readonly && NeedsGroup(rules.Text("fsGroupPolicy"), source))
        {
            ownership.Take(pod, source.Name, target, source.Volume);
        }
    }

    private static bool NeedsGroup(string policy, CsiSource source) =>
        policy == "File" || (policy != "None" && source.FileSystem.Length > 0 && source.AccessModes.Contains("ReadWriteOnce"));

    /// <summary>Returns the publish context (attachmentMetadata) from the volume's VolumeAttachment.</summary>
    private async Task<JsonElement> AttachedAsync(CsiSource source, string attachment, CancellationToken cancellation)
    {
        KubeObject? found = await objects.GetAsync(Attachments, "", attachment, cancellation);
        return found?.Status.Bool("attached") == true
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
            into[name] = Encoding.UTF8.GetString(Convert.FromBase64String(value));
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
