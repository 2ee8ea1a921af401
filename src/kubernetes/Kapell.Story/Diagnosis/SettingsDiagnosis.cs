using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.Answers;

namespace Kapell.Story.Diagnosis;

/// <summary>Compares what a container has got from ConfigMaps and Secrets with what they hold. No status shows a difference.</summary>
internal sealed class SettingsDiagnosis(Surroundings around, Wording say)
{
    private static readonly (GroupVersionResource Resource, string Field)[] Sources =
        [(Resources.ConfigMaps, "configMap"), (Resources.Secrets, "secret")];

    /// <summary>Adds the first difference to the finding of a pod or workload. A fault with other evidence keeps its cause.</summary>
    public async Task<Finding> AddToAsync(Finding found, KubeObject asked)
    {
        KubeObject? pod = around.Involved.Where(static o => o.Kind == "Pod" && o.Status.Text("phase") != "Succeeded")
            .OrderByDescending(p => Field.Mentions(found.Text, p.Name)).ThenBy(static p => p.Status.Time("startTime")).FirstOrDefault();
        if (around.Surveyed is not null || pod is null)
        {
            return found;
        }

        foreach (IGrouping<(GroupVersionResource Resource, string Name), Use> uses in UsesOf(pod).GroupBy(static u => (u.Resource, u.Name)))
        {
            // ReferenceDiagnosis reports an object that is missing or unreadable.
            ListOptions named = new() { FieldSelector = "metadata.name=" + uses.Key.Name };
            if (!ReferenceDiagnosis.PlainName().IsMatch(uses.Key.Name)
                || await around.PeekAsync(uses.Key.Resource, pod.Namespace, named) is not [var source])
            {
                continue;
            }

            Finding? difference = Finding.Worst(uses.Select(use => MissingFile(pod, use, source))) ?? await StaleAsync(pod, [.. uses]);
            if (difference is not null)
            {
                bool isVerdict = found.Health < Health.Waiting && (asked.Kind == "Pod" || asked.ApiVersion == "apps/v1");
                return isVerdict ? difference with { Text = found.Text + say[", but ", ". 그러나 "] + difference.Text }
                    : found with { Detail = Wording.Join(difference.Text, difference.Detail, found.Detail) };
            }

            found = found.Log.Count > 0 && !found.HasLead ? found.With(LineEnd(uses, source)) : found;
        }

        return found;
    }

    private static IEnumerable<Use> UsesOf(KubeObject pod)
    {
        List<Use> uses = [];
        foreach (JsonElement container in pod.Containers())
        {
            foreach ((GroupVersionResource resource, string field) in Sources)
            {
                Use Of(JsonElement reference, string? key) =>
                    new(container.Text("name"), resource, reference.Text("name") + reference.Text("secretName"), key);
                uses.AddRange(container.Items("envFrom").Select(e => Of(e.Get(field + "Ref"), null)));
                uses.AddRange(container.Items("env").Select(e => e.Get("valueFrom", field + "KeyRef")).Select(r => Of(r, r.Text("key"))));
                foreach (JsonElement mount in container.Items("volumeMounts").Where(static m => m.Text("subPath").Length > 0))
                {
                    JsonElement volume = pod.VolumeOf(mount).Get(field);
                    string file = mount.Text("subPath");
                    string key = volume.Items("items").Where(i => i.Text("path") == file)
                        .Select(static i => i.Text("key")).FirstOrDefault(file);
                    uses.Add(Of(volume, key) with { Mount = mount, Volume = volume });
                }
            }
        }

        return uses.Where(static u => u.Name.Length > 0);
    }

    private Finding? MissingFile(KubeObject pod, Use use, KubeObject source)
    {
        static string Top(string path) => path.Split('/').FirstOrDefault(static part => part is not ("" or "." or "..data"), "");
        (string file, string path) = (use.Mount.Text("subPath"), use.Mount.Text("mountPath"));
        string[] files =
            use.Volume.Items("items").Any() ? [.. use.Volume.Items("items").Select(static i => i.Text("path"))] : source.Keys();
        if (Top(file).Length == 0 || use.Volume.Bool("optional") || files.Any(f => Top(f) == Top(file)))
        {
            return null;
        }

        return new(Health.Waiting, say[$"subPath {file} names no file of {use.Source}, which makes {path} an empty directory",
            $"subPath {file}이(가) {use.Source}에 없어 {path}은(는) 빈 디렉터리가 됩니다"],
            say["the volume has: ", "볼륨에 있는 파일: "] + string.Join(", ", files), PodDiagnosis.Edit(pod));
    }

    /// <summary>Asks the history for keys that have changed since a container copied them at its start.</summary>
    /// <param name="uses">The uses of one object.</param>
    private async Task<Finding?> StaleAsync(KubeObject pod, Use[] uses)
    {
        foreach (JsonElement status in pod.Status.Items("containerStatuses").Concat(pod.Status.Items("initContainerStatuses")))
        {
            Use[] own = Array.FindAll(uses, u => u.Container == status.Text("name"));
            if (around.History is null || own is not [var use, ..] || status.Get("state", "running").Time("startedAt") is not { } started)
            {
                continue;
            }

            DateTimeOffset since = started.AddSeconds(1); // startedAt is rounded down
            IEnumerable<FieldChange> changes =
                await around.History.ChangesAsync(use.Resource.GroupResource, new ObjectKey(pod.Namespace, use.Name), since);
            string keys = string.Join(", ", changes.Where(static c => c.Hidden != "unknown").Select(static c => c.Path.Split('.', 2))
                .Where(path => path is ["data", var key] && own.Any(u => u.Covers(key))).Select(static path => path[1]));
            if (keys.Length > 0)
            {
                bool canRestart = pod.Workload().Kind is "Deployment" or "StatefulSet" or "DaemonSet";
                return new(Health.Waiting, say[$"container {use.Container} started before {keys} of {use.Source} changed",
                    $"컨테이너 {use.Container}이(가) 시작된 뒤에 {use.Source}의 {keys}이(가) 바뀌었습니다"],
                    say["environment variables and subPath files are read only at the start", "환경 변수와 subPath 파일은 시작할 때만 읽습니다"],
                    canRestart ? $"kubectl rollout restart {pod.WorkloadName()}{pod.In()}" : pod.Describe());
            }
        }

        return null;
    }

    /// <summary>Remarks on a variable of one line that ends in a newline, as <c>echo WORD | base64</c> makes it.</summary>
    private string LineEnd(IEnumerable<Use> uses, KubeObject source)
    {
        Use[] variables = [.. uses.Where(static u => u.Resource == Resources.Secrets && !u.Mount.Has("subPath"))];
        foreach ((string key, string encoded) in source.Root.TextMap("data").Where(d => variables.Any(u => u.Covers(d.Key))))
        {
            byte[] value = GoBase64.Decode(encoded);
            if (value.Length > 0 && Array.IndexOf(value, (byte)'\n') == value.Length - 1)
            {
                return say[$"also: {key} of secret/{source.Name} ends in a newline", $"그 밖에: secret/{source.Name}의 {key} 값이 줄바꿈으로 끝납니다"];
            }
        }

        return "";
    }

    /// <summary>A container's environment variable or subPath mount that comes from a ConfigMap or Secret.</summary>
    /// <param name="Key">Null for all keys.</param>
    private sealed record Use(string Container, GroupVersionResource Resource, string Name, string? Key)
    {
        public JsonElement Mount { get; init; }

        public JsonElement Volume { get; init; }

        public string Source => $"{Resource.Resource[..^1]}/{Name}";

        public bool Covers(string key) => Key is null || Key == key;
    }
}
