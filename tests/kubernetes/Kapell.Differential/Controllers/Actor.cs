using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.Differential.Controllers;

/// <summary>
/// Performs steps as a user, the kubelets and a provisioner would. A step is <c>VERB [KIND/NAME [YAML]]</c>. <c>NS</c> stands for the
/// namespace, <c>Pod/#3</c> for the fourth unfinished pod, and <c>&lt;KIND/NAME&gt;</c> for the UID of an object that a step created.
/// </summary>
internal sealed partial class Actor(ApiClient client, Scene scene)
{
    private readonly Dictionary<string, string> _uids = [];
    private readonly DateTimeOffset _longAgo = DateTimeOffset.UtcNow.AddHours(-2); // no back-off or minReadySeconds is left of it
    private int _serial;

    public async Task PerformAsync(string step)
    {
        Answer? answer = null;
        foreach (string part in step.Split("; "))
        {
            answer = await SendAsync(part);
            Assert.False(part.StartsWith("create", StringComparison.Ordinal) && answer?.Code is 400 or 422, $"{part}: {answer}");
        }

        scene.Answered(answer?.Code ?? 0);
    }

    /// <summary>Deletes what would keep the controllers busy. Deleting the namespace would cost more than the scenario.</summary>
    public async Task CleanUpAsync()
    {
        string[] kinds =
        [
            "HorizontalPodAutoscaler", "CronJob", "Job", "Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet",
            "Pod", "PersistentVolumeClaim", "PersistentVolume", "Node",
        ];
        foreach (KubeObject o in kinds.SelectMany(scene.List))
        {
            await SendAsync($"delete {o.Kind}/{o.Name} {{gracePeriodSeconds: 0, propagationPolicy: Background}}");
        }
    }

    private static bool IsUnfinished(KubeObject pod) => pod.Status.Text("phase") is "Pending" or "Running";

    private async Task<Answer?> SendAsync(string step)
    {
        string placed = Regex.Replace(step, @"(?<![\w+])NS(?![\w+/=])", scene.Namespace); // but not within base64
        string filled = Reference().Replace(placed, m => _uids.GetValueOrDefault(m.Groups[1].Value, "none"));
        string[] words = filled.Split(' ', 3);
        if (words is [string group])
        {
            foreach (string part in StepsOf(group).ToList())
            {
                await SendAsync(part);
            }

            return null;
        }

        string[] target = words[1].Split('/');
        Kind kind = Kind.Named(target[0]);
        if (Resolve(target[1]) is not { } name)
        {
            return null;
        }

        JsonObject body = words.Length < 3 ? [] : YamlToJson.Convert(Encoding.UTF8.GetBytes("# YAML\n" + words[2]), out _)!.AsObject();
        string path = $"{kind.PathIn(scene.Namespace)}/{name}";
        return words[0] switch
        {
            "create" => await CreateAsync(kind, name, body),
            "patch" => await client.SendAsync("PATCH", path, body, ApiClient.MergePatch),
            "status" or "approval" => await PatchStatusAsync($"{path}/{words[0]}", body),
            "delete" => await client.SendAsync("DELETE", path, body),
            "evict" => await client.SendAsync("POST", path + "/eviction", Named(new Kind("Eviction", "policy/v1", true), name, body)),
            "report" => await ReportAsync(name, path, body),
            _ => throw new ArgumentException("unknown verb in " + step),
        };
    }

    private string? Resolve(string name)
    {
        if (name[0] != '#')
        {
            return name;
        }

        List<KubeObject> pods = scene.List("Pod").FindAll(IsUnfinished);
        return pods.Count == 0 ? null : pods[int.Parse(name[1..]) % pods.Count].Name;
    }

    /// <summary>
    /// <c>start</c> runs the scheduled pods, and makes them ready unless their image is <c>bad</c>. <c>reap</c> ends terminating pods.
    /// <c>provision</c> deletes released volumes, and makes one for each claim that was handed to the provisioner.
    /// <c>withdraw</c> deletes the pods without a node, and <c>attach</c> confirms all attachments.
    /// </summary>
    private IEnumerable<string> StepsOf(string group) => group switch
    {
        "start" => scene.List("Pod").Where(static p => p.Status.Text("phase") == "Pending" && !p.IsDeleting)
            .Select(static p => $"report Pod/{p.Name} {{ready: {(Portraits.ImageOf(p.Spec) == "bad" ? "false" : "true")}}}"),
        "reap" => scene.List("Pod").Where(static p => p.Metadata.Long("deletionGracePeriodSeconds") > 0).SelectMany(Reap),
        "withdraw" => scene.List("Pod").Where(static p => !p.Spec.Has("nodeName")).Select(static p => "delete Pod/" + p.Name),
        "attach" => scene.List("VolumeAttachment").Select(static a => $"status VolumeAttachment/{a.Name} {{attached: true}}"),
        "provision" => Provision(),
        _ => throw new ArgumentException("unknown step " + group),
    };

    private static IEnumerable<string> Reap(KubeObject pod) =>
    [
        $"report Pod/{pod.Name} {{exitCode: 137}}", $"delete Pod/{pod.Name} {{gracePeriodSeconds: 0, preconditions: {{uid: {pod.Uid}}}}}",
    ];

    private IEnumerable<string> Provision()
    {
        foreach (KubeObject volume in scene.List("PersistentVolume"))
        {
            if (volume.Status.Text("phase") == "Released" && volume.Spec.Text("persistentVolumeReclaimPolicy") == "Delete")
            {
                yield return "delete PersistentVolume/" + volume.Name;
            }
        }

        foreach (KubeObject claim in scene.List("PersistentVolumeClaim"))
        {
            if (claim.Annotations.ContainsKey("volume.kubernetes.io/storage-provisioner") && !claim.Spec.Has("volumeName"))
            {
                yield return $"create PersistentVolume/NS-made{_serial++} "
                    + "{metadata: {annotations: {pv.kubernetes.io/provisioned-by: disk.test}}, spec: {storageClassName: NS, "
                    + $"accessModes: {claim.Spec.Get("accessModes")}, capacity: {claim.Spec.Get("resources", "requests")}, "
                    + $"claimRef: {{namespace: NS, name: {claim.Name}, uid: {claim.Uid}}}, persistentVolumeReclaimPolicy: Delete, "
                    + $"csi: {{driver: disk.test, volumeHandle: {claim.Uid}}}}}}}";
            }
        }
    }

    private static JsonObject Named(Kind kind, string name, JsonObject body)
    {
        body["apiVersion"] = kind.ApiVersion;
        body["kind"] = kind.Name;
        body.ObjectOrNew("metadata")["name"] = name;
        return body;
    }

    private async Task<Answer> CreateAsync(Kind kind, string name, JsonObject body)
    {
        Answer answer = await client.SendAsync("POST", kind.PathIn(scene.Namespace) + "?fieldValidation=Strict", Named(kind, name, body));
        if (answer.IsSuccess)
        {
            _uids[$"{kind.Name}/{name}"] = answer.Body.Object("metadata").Text("uid");
        }

        return answer;
    }

    private Task<Answer> PatchStatusAsync(string path, JsonObject status) =>
        client.SendAsync("PATCH", path, new JsonObject { ["status"] = status }, ApiClient.StrategicPatch);

    /// <summary>Writes a pod's status as its kubelet. <paramref name="facts"/> may have <c>ready</c> or <c>exitCode</c>.</summary>
    private async Task<Answer?> ReportAsync(string name, string path, JsonObject facts)
    {
        if (scene.List("Pod").Find(p => p.Name == name) is not { } pod || !pod.Spec.Has("nodeName") || !IsUnfinished(pod))
        {
            return null;
        }

        string then = KubeTime.Format(_longAgo);
        long? exitCode = facts.LongOrNull("exitCode");
        JsonObject state = exitCode is null
            ? new() { ["running"] = new JsonObject() }
            : new() { ["terminated"] = new JsonObject { ["exitCode"] = exitCode, ["finishedAt"] = then } };
        bool isReady = facts.Bool("ready");
        JsonObject ready = new() { ["type"] = "Ready", ["status"] = isReady.ToString(), ["lastTransitionTime"] = then };
        return await PatchStatusAsync(path + "/status", new JsonObject
        {
            ["phase"] = exitCode switch { null => "Running", 0 => "Succeeded", _ => "Failed" },
            ["podIP"] = pod.Annotations.GetValueOrDefault("address", "192.0.2.1"),
            ["startTime"] = pod.Status.Has("startTime") ? pod.Status.Text("startTime") : KubeTime.Format(_longAgo.AddSeconds(_serial++)),
            ["conditions"] = new JsonArray(ready),
            ["containerStatuses"] = new JsonArray(new JsonObject { ["name"] = "c", ["ready"] = isReady, ["state"] = state }),
        });
    }

    [GeneratedRegex(@"<(\w+/[\w-]+)>")]
    private static partial Regex Reference();
}
