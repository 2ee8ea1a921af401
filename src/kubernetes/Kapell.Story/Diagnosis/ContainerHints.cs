using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Story.Diagnosis;

/// <summary>States the rule of Kubernetes behind a container's failure. A hint needs both the symptom and the setting.</summary>
/// <param name="spec">The container.</param>
internal sealed partial class ContainerHints(KubeObject pod, JsonElement spec, Wording say)
{
    private const long CommandNotFound = 127;

    /// <param name="evidence">The runtime's message and the end of the log.</param>
    public string For(string evidence, long exitCode)
    {
        bool Says(string words) => evidence.Contains(words, StringComparison.OrdinalIgnoreCase);
        bool lacksProgram = Says("executable file not found") || Says("` not found in $PATH"); // as runc and crun word it
        List<string> hints = [Shell(evidence)];
        if (Says("exec format error"))
        {
            hints.Add(say["the program is for another processor, or is a script without #!", "다른 프로세서용 프로그램이거나 #!가 없는 스크립트입니다"]);
        }

        if (lacksProgram && spec.Texts("command") is [['-', ..], ..])
        {
            hints.Add(say["command replaces the image's entrypoint: options belong in args", "command는 entrypoint를 대체합니다. 옵션은 args에 쓰세요"]);
        }
        else if (lacksProgram || (exitCode == CommandNotFound && UnknownCommand().IsMatch(evidence)))
        {
            hints.Add(spec.Items("env").Any(static e => e.Text("name") == "PATH")
                ? say["the variable PATH replaces the image's PATH, and cannot refer to it", "변수 PATH가 이미지의 PATH를 대체하며 그 값을 참조할 수 없습니다"]
                : say[$"the image {spec.Text("image")} has no such program", $"이미지 {spec.Text("image")}에 그런 프로그램이 없습니다"]);
            hints.Add(Field.Show(Field.Below(spec.Get("volumeMounts"), "volumeMounts")
                .Where(static f => f.Value.TrimEnd('/').EndsWith("bin", StringComparison.Ordinal))));
        }

        if (lacksProgram && spec.Texts("command") is [[not '-', ..] word, ..] && !word.AsSpan().ContainsAny(' ', '/')
            && word is not ("sh" or "bash"))
        {
            hints.Add(say[$"command replaces the image's entrypoint: if {word} is its subcommand, write it in args",
                $"command는 entrypoint를 대체합니다. {word}이(가) 하위 명령이라면 args에 쓰세요"]);
        }

        return Wording.Join([.. hints]);
    }

    /// <param name="answer">The registry's answer.</param>
    public string ForPull(string answer)
    {
        if (!Unauthorized().IsMatch(answer))
        {
            return "";
        }

        return pod.Spec.Has("imagePullSecrets") ? Field.Show(pod.Spec, "imagePullSecrets")
            : say["if the name is right, the image is private, and the pod has no imagePullSecrets",
                "이름이 맞다면 비공개 이미지인데 파드에 imagePullSecrets가 없습니다"];
    }

    /// <summary>Names the settings that count against the memory limit.</summary>
    public string ForMemory()
    {
        IEnumerable<string> heaps = Field.Below(spec, "").Select(static f => HeapSize().Match(f.Value).Value);
        IEnumerable<string> volumes = spec.Items("volumeMounts").Where(m => pod.VolumeOf(m).Get("emptyDir").Text("medium") == "Memory")
            .Select(static m => m.Text("mountPath") + " (medium: Memory)");
        string all = string.Join(", ", heaps.Concat(volumes).Where(static text => text.Length > 0));
        return all.Length == 0 ? "" : say["the limit must also hold: ", "제한에 포함되는 것: "] + all;
    }

    /// <returns>Null unless the probe or hook names a port that its own container does not declare.</returns>
    public string? UnknownPort(JsonElement probe)
    {
        JsonElement port = probe.Get(probe.Has("httpGet") ? "httpGet" : "tcpSocket", "port");
        bool Declares(JsonElement container) => container.Items("ports").Any(p => p.Text("name") == port.GetString());
        if (port.ValueKind != JsonValueKind.String || Declares(spec))
        {
            return null;
        }

        string other = pod.Containers().FirstOrDefault(Declares).Text("name");
        return say[$"the container has no port named {port}", $"컨테이너에 이름이 {port}인 포트가 없습니다"]
            + (other.Length == 0 ? "" : say[$", and that of container {other} does not count", $". 컨테이너 {other}의 포트 이름은 쓸 수 없습니다"]);
    }

    /// <returns>Empty unless the probe asks the wrong host or port.</returns>
    public string Misdirection(JsonElement probe, string failure)
    {
        JsonElement handler = probe.Has("httpGet") ? probe.Get("httpGet") : probe.Get("tcpSocket");
        string host = handler.Text("host");
        if (host.Length > 0 && !pod.Spec.Bool("hostNetwork"))
        {
            return say[$"the kubelet probes from the node, so host: {host} is not the pod: leave host out",
                $"kubelet은 노드에서 프로브하므로 host: {host}은(는) 파드가 아닙니다. host를 빼세요"];
        }

        long port = pod.PortOf(handler.Get("port"), "TCP");
        JsonElement[] declared = [.. pod.Containers().SelectMany(static c => c.Items("ports"))];
        if (IsRefused(probe, failure) && port > 0 && declared.Length > 0 && declared.All(p => p.Long("containerPort") != port))
        {
            return say[$"the probe's port {port} is not one that the pod declares", $"프로브의 포트 {port}은(는) 파드가 선언한 포트가 아닙니다"];
        }

        return "";
    }

    /// <param name="failure">The kubelet's message.</param>
    public string ForProbe(JsonElement probe, string failure)
    {
        if (Misdirection(probe, failure) is { Length: > 0 } wrong)
        {
            return wrong;
        }

        string path = probe.Get("httpGet").Text("path");
        return failure.Split("statuscode: ")[^1] switch
        {
            "404" => say[$"the server has no path {path}", $"서버에 경로 {path}이(가) 없습니다"],
            "401" => say[$"the path {path} needs a login", $"경로 {path}에는 로그인이 필요합니다"],
            _ => "",
        };
    }

    /// <summary>Lists the possible causes of a probe's failure that no evidence explains.</summary>
    /// <param name="failure">The kubelet's message, which begins with the probe's kind.</param>
    public string Guesses(JsonElement probe, string failure)
    {
        if (failure.EndsWith("statuscode: 400", StringComparison.Ordinal) && probe.Get("httpGet").Text("scheme") != "HTTPS")
        {
            return say["the server may expect scheme: HTTPS, or another Host header", "서버가 scheme: HTTPS나 다른 Host 헤더를 기대할 수 있습니다"];
        }

        if (failure.Length == 0 || !IsRefused(probe, failure) || Misdirection(probe, failure).Length > 0)
        {
            return "";
        }

        string closed = say["the probe's port is closed: the server uses another port (containerPort does not set it) or only 127.0.0.1",
            "프로브의 포트가 닫혀 있습니다. 서버가 다른 포트(containerPort로는 바뀌지 않습니다)나 127.0.0.1만 쓰거나"];
        long seconds = probe.Long("initialDelaySeconds") + (probe.Long("periodSeconds") * probe.Long("failureThreshold"));
        string kind = failure.Split(' ')[0];
        bool limitsStart = kind == "Startup" || (kind == "Liveness" && !spec.Has("startupProbe"));
        return !limitsStart ? closed + say[", or is not up", ", 동작 중이 아닙니다"]
            : closed + say[$", or takes more than about {seconds} s to start, and needs a startupProbe that waits longer",
                $", 시작에 약 {seconds}초 넘게 걸려 더 오래 기다리는 startupProbe가 필요합니다"];
    }

    private bool IsRefused(JsonElement probe, string failure) => !probe.Has("exec")
        && (failure.Contains("connection refused", StringComparison.OrdinalIgnoreCase)
            || pod.IsSimulated()); // a simulated port fails in no other way

    private string Shell(string evidence)
    {
        string[] words = [.. spec.Texts("command"), .. spec.Texts("args")];
        if (words is [var shell, "-c", var script, _, ..] && shell.EndsWith("sh", StringComparison.Ordinal)
            && !script.AsSpan().ContainsAny('$', ' '))
        {
            return say[$"{shell} -c runs only \"{script}\": write the whole command line as one string",
                $"{shell} -c는 \"{script}\"만 실행합니다. 명령 전체를 문자열 하나로 쓰세요"];
        }

        bool hasShell = words.Any(static word => word.EndsWith("sh", StringComparison.Ordinal));
        string? literal = Array.Find(words, word => (word is "&&" or "||" or "|" or ">" && spec.Has("command"))
            || (Variable().Match(word) is { Success: true } variable && evidence.Contains(variable.Value, StringComparison.Ordinal)));
        return hasShell || literal is null ? ""
            : say[$"no shell reads the command, so the program gets {literal} as it stands", $"셸을 거치지 않으므로 {literal}이(가) 그대로 전달됩니다"];
    }

    [GeneratedRegex(@"\$[{(]?[A-Z_]{2,}")]
    private static partial Regex Variable();

    [GeneratedRegex(@": [\w-]+: (command )?not found")]
    private static partial Regex UnknownCommand();

    [GeneratedRegex(@"-Xmx\w+|--max[-_]old[-_]space[-_]size=\d+")]
    private static partial Regex HeapSize();

    [GeneratedRegex("unauthorized|access denied|authorization failed", RegexOptions.IgnoreCase)]
    private static partial Regex Unauthorized();
}
