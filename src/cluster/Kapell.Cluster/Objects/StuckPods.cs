using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Finds the pods that their node cannot start, whatever the cause. A program that fails by itself is not among them.</summary>
/// <param name="reset">Gives the command that empties a node's containerd.</param>
/// <param name="fullName">Expands the short name of an image.</param>
internal sealed class StuckPods(KubeClient client, Func<string, string> reset, Func<string, string> fullName)
{
    private const int FailuresMin = 3, ProblemsMax = 5, LogsMax = 10;
    private const string Mend = "mend that on that machine, where /run must have room too";

    private static readonly string[] Reasons = ["FailedCreatePodSandBox", "FailedKillPod", "FailedCreatePodContainer"];

    /// <summary>The words of runc and of the dynamic linker for a program or library that is empty or damaged.</summary>
    private static readonly string[] DamageSigns = [": exec format error", ": file too short", ": invalid ELF header"];

    /// <summary>The words of containerd for a container that fails to start because of the machine, and not of its command.</summary>
    private static readonly string[] MachineSigns =
        ["failed to start shim", "no space left", "too many open files", "input/output error", "\"runc\": executable file"];

    public async Task<List<ProblemException>> FindAsync(IEnumerable<KubeObject> pods, CancellationToken stopping)
    {
        KubeObject[] unready = [.. pods.Where(static pod =>
            pod.Status.Text("phase") is "Pending" or "Running" && pod.Spec.Has("nodeName") && !pod.IsReady() && !pod.IsDeleting)];
        if (unready.Length == 0)
        {
            return [];
        }

        List<ProblemException> found = [.. await FindSandboxFaultsAsync(unready, stopping), .. FindStartFaults(unready),
            .. FindMissingImages(unready, (await client.ListAsync(Resources.Nodes, "", stopping)).Items)];
        foreach ((KubeObject pod, JsonElement container) in Waiting(unready, "CrashLoopBackOff").Take(LogsMax))
        {
            if (await ReadLastLineAsync(pod, container.Text("name"), stopping) is var line && IsDamageSign(line))
            {
                string command = reset(pod.Spec.Text("nodeName"));
                found.Add(Problem(pod, line, $"if the image suits that machine and has run before, its files are damaged: {command}"));
            }
        }

        return [.. found.Take(ProblemsMax)];
    }

    private static bool IsDamageSign(string line) => Array.Exists(DamageSigns, sign => line.EndsWith(sign, StringComparison.Ordinal))
        && (line.StartsWith("exec ", StringComparison.Ordinal) || line.Contains("loading shared libraries", StringComparison.Ordinal));

    private static bool IsMachineSign(string error) => Array.Exists(MachineSigns, sign => error.Contains(sign, StringComparison.Ordinal));

    private static IEnumerable<ProblemException> FindStartFaults(IEnumerable<KubeObject> pods) =>
        from pod in pods
        from error in SandboxFaults.StartErrors(pod).Where(IsMachineSign).Take(1)
        select Problem(pod, error, Mend);

    /// <summary>An image that some node has is no typing error. It was imported only there, or its registry is away.</summary>
    private IEnumerable<ProblemException> FindMissingImages(IEnumerable<KubeObject> pods, IEnumerable<KubeObject> nodes)
    {
        ILookup<string, string> holders = (
            from node in nodes
            from image in node.Status.Items("images")
            from name in image.Items("names")
            select (Image: $"{name}", Node: node.Name)).ToLookup(static pair => pair.Image, static pair => pair.Node);
        return
            from waiting in Waiting(pods, "ImagePullBackOff").Concat(Waiting(pods, "ErrImageNeverPull"))
            let image = fullName(waiting.Container.Text("image"))
            where holders.Contains(image)
            select Problem(waiting.Pod, $"it cannot pull {image}, which has run on {holders[image].First()}",
                $"bring its registry back; or, on that pod's node, kapell images import FILE --as {ShellText.Quote(image)}");
    }

    private static IEnumerable<(KubeObject Pod, JsonElement Container)> Waiting(IEnumerable<KubeObject> pods, string reason) =>
        from pod in pods
        from container in pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses"))
        where container.Get("state", "waiting").Text("reason") == reason
        select (pod, container);

    private static ProblemException Problem(KubeObject pod, string why, string next) =>
        new(VisibleText.Line($"{pod.Spec.Text("nodeName")} cannot start the pod {pod.Key}: {why}"), VisibleText.Line(next));

    private async Task<IEnumerable<ProblemException>> FindSandboxFaultsAsync(KubeObject[] pods, CancellationToken stopping)
    {
        List<KubeObject> events = [];
        foreach (string reason in Reasons)
        {
            ListOptions ofReason = ListOptions.None with { FieldSelector = "reason=" + reason };
            events.AddRange((await client.ListAsync(Resources.Events, "", ofReason, stopping)).Items);
        }

        ILookup<string, KubeObject> failures = events.ToLookup(static failure => failure.Root.Get("involvedObject").Text("uid"));
        return
            from pod in pods
            where pod.Condition("PodReadyToStartContainers").Text("status") != "True"
                && failures[pod.Uid].Sum(static failure => Math.Max(1, failure.Root.Long("count"))) >= FailuresMin
            let last = failures[pod.Uid].MaxBy(static failure => failure.Root.Text("lastTimestamp"), StringComparer.Ordinal)!
            select Problem(pod, last.Root.Text("message"), !pod.Metadata.Items("ownerReferences").Any() ? Mend
                : $"kubectl delete pod {ShellText.Quote(pod.Name)} --namespace {pod.Namespace}; if its successor fails too, {Mend}");
    }

    /// <returns>Empty if the log is gone, as when the container has just started again.</returns>
    private async Task<string> ReadLastLineAsync(KubeObject pod, string container, CancellationToken stopping)
    {
        Uri route = new($"/api/v1/namespaces/{pod.Namespace}/pods/{pod.Name}/log?container={container}&tailLines=1&limitBytes=1000",
            UriKind.Relative);
        using HttpRequestMessage request = new(HttpMethod.Get, route);
        using HttpResponseMessage answer = await client.SendAsync(request, stopping);
        return answer.IsSuccessStatusCode ? (await answer.Content.ReadAsStringAsync(stopping)).Trim() : "";
    }
}
