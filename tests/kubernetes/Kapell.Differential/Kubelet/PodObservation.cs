using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Differential.Kubelet;

/// <summary>A pod's status and the reports of its containers at one moment.</summary>
internal sealed partial class PodObservation
{
    private readonly JsonObject _pod;
    private readonly string _reports;

    /// <param name="reports">The folder that the containers see as <c>/out</c>.</param>
    public PodObservation(JsonObject pod, IEnumerable<JsonObject> warnings, string reports)
    {
        _pod = pod;
        _reports = reports;
        // Only an event tells why a pod gets no sandbox. On a busy machine, upstream also reports caches that are late.
        string? obstacle = warnings
            .Where(static e => e.Text("reason") is "FailedMount" or "FailedCreatePodSandBox")
            .Select(static e => e.Text("message"))
            .FirstOrDefault(static message => !message.Contains("failed to sync", StringComparison.Ordinal));
        IsSettled = HasSettled(isBlocked: obstacle is not null);

        JsonObject status = Status.DeepClone().AsObject();
        status["conditions"] = new JsonObject(
            Status.Items("conditions").Select(static c => KeyValuePair.Create(c.Text("type"), (JsonNode?)c.DeepClone())));
        Facts = new JsonObject { ["status"] = JsonNode.Parse(Mask(status.ToJsonString())), ["obstacle"] = obstacle };
        foreach (string file in Directory.GetFiles(reports, "*.report"))
        {
            Facts[Path.GetFileNameWithoutExtension(file)] = ReadReport(file);
        }
    }

    /// <summary>Everything that is compared, with times, IDs and pod addresses masked.</summary>
    public JsonObject Facts { get; }

    /// <summary>True if no container is expected to start, exit or become ready any more.</summary>
    public bool IsSettled { get; }

    private JsonObject Status => _pod.Object("status")!;

    private static JsonObject ReadReport(string file)
    {
        JsonObject report = [];
        foreach (string[] fields in File.ReadLines(file).Select(static line => Mask(line).Split('\t', 2)))
        {
            report[fields[0]] = fields[^1];
        }

        return report;
    }

    private static string Mask(string text) => Varying().Replace(text, "*");

    private bool HasSettled(bool isBlocked)
    {
        bool hasEnded = Status.Text("phase") is "Succeeded" or "Failed";
        if (_pod.Object("metadata")!["deletionGracePeriodSeconds"] is { } grace)
        {
            return hasEnded && (int)grace == 0;
        }

        if (hasEnded || isBlocked)
        {
            return true;
        }

        foreach (JsonObject init in Status.Items("initContainerStatuses"))
        {
            if (!HasSettled(init))
            {
                return false;
            }

            if (init.Object("state", "waiting") is not null)
            {
                return true;
            }
        }

        JsonObject[] containers = [.. Status.Items("containerStatuses")];
        return containers.All(HasSettled) && containers.Any(static c => c.Object("state", "terminated") is null);
    }

    private bool HasSettled(JsonObject container)
    {
        string name = container.Text("name");
        JsonObject? podSpec = _pod.Object("spec");
        if (container.Object("state", "waiting") is { } waiting)
        {
            return waiting.Text("reason") is "CreateContainerConfigError" or "ErrImageNeverPull" or "InvalidImageName";
        }

        if (container.Object("state", "terminated") is { } end)
        {
            bool succeeded = (int)end["exitCode"]! == 0;
            string policy = podSpec.Text("restartPolicy");
            return name == GeneratedPod.InitContainer ? succeeded : policy == "Never" || (policy == "OnFailure" && succeeded);
        }

        JsonObject spec = podSpec.Items("initContainers").Concat(podSpec.Items("containers")).Single(c => c.Text("name") == name);
        int runs = (int)container["restartCount"]! + 1;
        FileInfo mark = new(Path.Combine(_reports, name + ".stays")); // The mark has one byte for each run.
        bool willBeKilled = spec.ContainsKey("livenessProbe") && runs == 1;
        bool isNeverReady = (string?)spec["readinessProbe"]?["exec"]?["command"]?[0] == "false";
        return mark.Exists && mark.Length == runs && !willBeKilled && (bool)container[isNeverReady ? "started" : "ready"]!;
    }

    [GeneratedRegex(@"20\d\d[-_]\d\d[-_]\d\d[T_][\d:_.]+Z?|[0-9a-f]{64}|[0-9a-f]{8}-[0-9a-f-]{27}|10\.244\.\d+\.\d+")]
    private static partial Regex Varying();
}
