using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery.Yaml;

namespace Kapell.Differential.Kubelet;

/// <summary>Builds a pod from traits. Each container runs <c>Data/kubelet/container.sh</c>.</summary>
internal static class GeneratedPod
{
    public const string InitContainer = "setup";

    /// <summary>The containers in the order in which they start, which is not that of their names.</summary>
    public static readonly IReadOnlyList<string> ContainerNames = ["mesh", InitContainer, "logs", "web", "aux"];

    public static JsonObject Of(string name, IEnumerable<string> traits)
    {
        // The finalizer keeps the last status readable after the deletion.
        JsonObject pod = Yaml($$"""
            metadata: {name: {{name}}, labels: {app: shop, tier: ""}, finalizers: [example.test/keep]}
            spec:
              nodeName: node
              terminationGracePeriodSeconds: 90
              initContainers: []
              containers: []
              volumes:
              - {name: out, hostPath: {path: /run/node/out/{{name}} } }
              - {name: script, hostPath: {path: /run/node/container.sh, type: File} }
              - {name: cgroups, hostPath: {path: /sys/fs/cgroup} }
            web: {}
            """);
        foreach (string trait in traits)
        {
            Merge(pod, Yaml($"trait: {{{trait}}}")["trait"]!.AsObject());
        }

        List<string> sidecars = [];
        foreach (string containerName in ContainerNames.Where(pod.ContainsKey))
        {
            JsonObject container = Container(containerName, sidecars);
            Merge(container, pod[containerName]!.AsObject());
            pod.Remove(containerName);
            pod["spec"]![containerName is "web" or "aux" ? "containers" : "initContainers"]!.AsArray().Add(container);
            if (containerName is "mesh" or "logs")
            {
                container["restartPolicy"] = "Always";
                sidecars.Add(containerName);
            }
        }

        return pod;
    }

    public static JsonObject Yaml(string text) => YamlToJson.Convert(Encoding.UTF8.GetBytes(text), out _)!.AsObject();

    private static JsonObject Container(string name, List<string> earlierSidecars) => Yaml($$"""
        name: {{name}}
        image: busybox
        imagePullPolicy: Never
        command: [sh, /container.sh, run, {{name}}, "{{string.Join(' ', earlierSidecars)}}"]
        env: [{name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid} } }]
        volumeMounts:
        - {name: out, mountPath: /out}
        - {name: script, mountPath: /container.sh, readOnly: true}
        - {name: cgroups, mountPath: /cgroups, readOnly: true}
        """);

    /// <summary>Merges objects and appends to lists. The action of a hook or probe is replaced whole.</summary>
    private static void Merge(JsonObject target, JsonObject source)
    {
        foreach ((string name, JsonNode? value) in source)
        {
            switch (target[name], value)
            {
                case (JsonObject inner, JsonObject fields) when name is not ("exec" or "httpGet"):
                    Merge(inner, fields);
                    break;
                case (JsonArray list, JsonArray items):
                    target[name] = new JsonArray([.. list.Concat(items).Select(static item => item?.DeepClone())]);
                    break;
                default:
                    target[name] = value?.DeepClone();
                    break;
            }
        }
    }
}
