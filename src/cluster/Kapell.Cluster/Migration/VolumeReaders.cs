using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Component;
using Kapell.Machinery;

namespace Kapell.Cluster.Migration;

/// <summary>One pod on each node of the source, which mounts that node's volumes read-only.</summary>
/// <param name="id">See <see cref="MigrationRecord.Id"/>.</param>
internal sealed class VolumeReaders(KubeClient source, string id, Polling polling, TimeProvider time)
{
    public const string Namespace = "kapell-migrate";
    private readonly Dictionary<string, ObjectKey> _pods = []; // by node

    public async Task StartAsync(IEnumerable<SourceVolume> volumes, string image, CancellationToken stopping)
    {
        foreach (IGrouping<string, SourceVolume> node in volumes.GroupBy(static volume => volume.Node))
        {
            KubeObject pod = Pod(node, image);
            _pods[node.Key] = new ObjectKey(Namespace, pod.Name);
            await EnsureNamespaceAsync(stopping); // Polling would repeat a refusal until its deadline.
            await polling.UntilAsync($"the pod that reads the volumes of {node.Key} does not run",
                $"see kubectl -n {Namespace} describe pod in the old cluster; --image names an image that its nodes have", async () =>
                {
                    await EnsureNamespaceAsync(stopping);
                    KubeObject live = await source.FindAsync(Resources.Pods, _pods[node.Key], stopping)
                        ?? await source.CreateAsync(Resources.Pods, Namespace, pod, stopping);
                    return !live.IsDeleting && live.Status.Items("containerStatuses").Any(static c => c.Get("state").Has("running")) ? null
                        : live.Status.Items("containerStatuses").FirstOrDefault().Get("state", "waiting").Text("reason");
                }, stopping);
        }
    }

    /// <summary>Runs a shell script in a volume's folder.</summary>
    public Task RunAsync(SourceVolume volume, string script, Stream output, TimeSpan silenceMax, CancellationToken stopping) =>
        new PodExec(source.Config, time)
            .RunAsync(_pods[volume.Node], ["sh", "-ec", "cd \"$0\"\n" + script, MountOf(volume)], output, silenceMax, stopping);

    /// <summary>Deletes the pods with their namespace, if this migration has created it.</summary>
    public async Task RemoveAsync(CancellationToken stopping)
    {
        if (await source.FindAsync(Resources.Namespaces, new ObjectKey("", Namespace), stopping) is { IsDeleting: false } space
            && space.Labels.GetValueOrDefault(PodFence.Label) == id)
        {
            await source.DeleteAsync(Resources.Namespaces, space.Key, new DeleteOptions { PreconditionUid = space.Uid }, stopping);
        }
    }

    private static string MountOf(SourceVolume volume) => "/volumes/" + volume.Name;

    private async Task EnsureNamespaceAsync(CancellationToken stopping)
    {
        if (await source.FindAsync(Resources.Namespaces, new ObjectKey("", Namespace), stopping) is null)
        {
            JsonObject space = PodFence.Marked("Namespace", Namespace, id);
            space.ObjectOrNew("metadata").ObjectOrNew("labels")["pod-security.kubernetes.io/enforce"] = "privileged"; // for hostPath
            await source.CreateAsync(Resources.Namespaces, "", space, stopping);
        }
    }

    private KubeObject Pod(IGrouping<string, SourceVolume> node, string image)
    {
        JsonObject spec = new()
        {
            ["nodeName"] = node.Key,
            ["tolerations"] = new JsonArray(new JsonObject { ["operator"] = "Exists" }),
            ["automountServiceAccountToken"] = false,
            ["terminationGracePeriodSeconds"] = 1,
            ["securityContext"] = new JsonObject { ["runAsUser"] = 0, ["seLinuxOptions"] = new JsonObject { ["type"] = "spc_t" } },
            ["volumes"] = new JsonArray([.. node.Select(static (volume, i) => new JsonObject
            {
                ["name"] = $"v{i}",
                ["hostPath"] = new JsonObject { ["path"] = volume.Path, ["type"] = "Directory" },
            })]),
            ["containers"] = new JsonArray(new JsonObject
            {
                ["name"] = "reader",
                ["image"] = image,
                ["imagePullPolicy"] = "IfNotPresent",
                ["command"] = new JsonArray("sleep", "2000000000"),
                ["volumeMounts"] = new JsonArray([.. node.Select(static (volume, i) =>
                    new JsonObject { ["name"] = $"v{i}", ["mountPath"] = MountOf(volume), ["readOnly"] = true })]),
            }),
        };

        // The name follows from the spec, so a repeated run finds its pod, and another image or volume gets a new one.
        string hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(spec.ToJsonString())));
        JsonObject pod = PodFence.Marked("Pod", "reader-" + hash[..12], id);
        pod["spec"] = spec;
        return KubeObject.From(pod);
    }
}
