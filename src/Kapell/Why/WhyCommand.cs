using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Scheduler;
using Kapell.Scheduler.Framework;
using Kapell.Story.Asking;
using Kapell.Story.Diagnosis;

namespace Kapell.Cli.Why;

/// <summary><c>kapell why</c>: explains an object's state, or lists what does not work. It has the permissions of the kubeconfig.</summary>
internal sealed class WhyCommand(KubeClient client, Wording say, TimeProvider time, CancellationToken stopping)
{
    private const int FaultsShown = 20;

    /// <summary>The value of <c>--to</c>.</summary>
    private Destination? To { get; init; }

    /// <summary>The words of <c>--can</c>.</summary>
    private string[] Can { get; init; } = [];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell why [KIND/NAME | KIND NAME | URL | 'FORBIDDEN MESSAGE']",
            "Explains why an object does not work: the first cause, its evidence, and the next step. Without an object it lists what does "
                + "not work in the cluster, or in one namespace. To check a Service, it sends one HTTP request to a pod's port; "
                + "for a URL, also a GET of its path.");
        ClusterFlags kubeconfig = new(flags);
        FlagValue<string> space = flags.String("namespace", "", "The namespace; for an object by default the kubeconfig's.");
        FlagValue<bool> history = flags.Bool("history", false, "Also list the writes that led to this state, and the steps of a pod.");
        FlagValue<bool> check = flags.Bool("check", false, "Exit with 1 unless everything was checked and works.");
        FlagValue<string> to = flags.String("to", "", $"Follow a connection from the pod or workload to {Destination.Forms}.");
        FlagValue<string> can = flags.String("can", "",
            "'VERB RESOURCE [NAME]': explain whether the pod, workload, service account or user/NAME may make this API call.");
        ReportFormat format = new(flags);
        FlagValue<string> language = UserLanguage.Flag(flags);
        FlagValue<bool> everywhere = flags.Bool("all-namespaces", false, "Without an object: the whole cluster, in spite of --namespace.");
        flags.Alias("n", "namespace");
        flags.Alias("A", "all-namespaces");
        flags.Examples.AddRange(["kapell why", "kapell why pod web-0 -n shop", "kapell why deployment/web --history",
            "kapell why pod/client --to service/db:5432", "kapell why http://shop.test/cart", "kapell why pod/app --can 'list pods'"]);
        flags.Parse(args);
        if (flags.HelpWanted || flags.Arguments.Count > 2)
        {
            output.Write(flags.Help());
            return flags.HelpWanted ? 0 : 2;
        }

        if (everywhere.Value && flags.Arguments.Count > 0)
        {
            throw new FlagException("an object is in one namespace: name it with -n, not -A");
        }

        string asked = string.Join('/', flags.Arguments), word = asked.Contains('/') ? asked.Split('/')[0] : "pod";
        Destination? destination = Destination.Parse(to.Value);
        string[] call = can.Value.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        CheckQuestion(flags, asked, destination, call);
        string listing = $"kubectl get {ShellText.Quote(word)}{(space.Value.Length == 0 ? " -A" : " -n " + ShellText.Quote(space.Value))}";
        Report report = null!;
        await ClusterQuestion.AskAsync(kubeconfig, "kapell-why", listing, time, async client =>
        {
            WhyCommand why = new(client, new Wording(language.Value == "ko"), time, stopping) { To = destination, Can = call };
            report = asked.Length == 0 ? await why.SurveyAsync(everywhere.Value ? "" : space.Value)
                : await why.AnswerAsync(asked, space.Value.Length > 0 ? space.Value : client.Config.Namespace, history.Value);
        });
        foreach (string line in format.IsJson ? [report.Json.ToJsonString()] : report.Lines)
        {
            output.WriteLine(VisibleText.Line(line));
        }

        return check.Value && !report.IsWell ? 1 : 0;
    }

    private static void CheckQuestion(FlagSet flags, string asked, Destination? destination, string[] call)
    {
        if (flags.WasSet("to") && destination is null)
        {
            throw new FlagException($"--to must be {Destination.Forms}");
        }

        if (flags.WasSet("can") && (call.Length is not (2 or 3) || destination is not null))
        {
            throw new FlagException("--can must be 'VERB RESOURCE [NAME]', such as 'list pods', and does not go with --to");
        }

        if (asked.Length > 0 && UrlOf(asked) is null && !IsMessage(asked))
        {
            _ = ClusterQuestion.Split(asked, "pod"); // refuses a malformed name before a cluster is needed
        }
        else if (destination is not null || call.Length > 0)
        {
            throw new FlagException("--to and --can need an object, as in: kapell why pod/client --to service/db");
        }
    }

    private static bool IsMessage(string asked) => asked.Split('/')[0].Contains(' ') || ApiCall.InRefusal(asked) is not null;

    private static Uri? UrlOf(string asked) =>
        Uri.TryCreate(asked, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https" ? url : null;

    private async Task<Report> AnswerAsync(string asked, string ns, bool withHistory)
    {
        Surroundings around = new(client, time, stopping);
        if (UrlOf(asked) is { } url)
        {
            return Brief("url", asked, await new UrlDiagnosis(around, say, time).OfAsync(url, ns));
        }

        if (ApiCall.InRefusal(asked) is { } refused)
        {
            return Brief("user", refused.User, await new AccessDiagnosis(around, say).OfAsync(refused));
        }

        if (IsMessage(asked))
        {
            // Admission's messages do not name their namespace.
            return Brief("request", say["the request", "요청"], await new WebhookDiagnosis(around, say).OfAsync(asked)
                ?? AdmissionRefusal.Of(asked, " -A", say)
                ?? throw new FlagException("this message is no refusal by RBAC or admission; name the object, such as deployment/web"));
        }

        (string word, string name) = ClusterQuestion.Split(asked, "pod");
        if (word == "user" && Can.Length > 0)
        {
            return Brief(word, name, await MayAsync(around, name, ns));
        }

        KnownKind kind = await ClusterQuestion.KindAsync(client, word, stopping);
        try
        {
            return await ExplainAsync(kind, ns, name, withHistory);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            if (!asked.Contains('/') && await KindWithAsync(around, ns, name) is { } other)
            {
                return await ExplainAsync(other, ns, name, withHistory);
            }

            string near = await new ReferenceDiagnosis(around, say).NearestAsync(kind.Resource, kind.IsNamespaced ? ns : "", name);
            throw new StatusException(e.Status with { Message = Wording.Join(e.Message, near) });
        }
    }

    /// <summary>Finds the first common kind that has an object of this name.</summary>
    private static async Task<KnownKind?> KindWithAsync(Surroundings around, string ns, string name)
    {
        KnownKind[] kinds = [.. KnownKind.All, new(Resources.CronJobs, true, "cronjob"), new(IngressDiagnosis.Ingresses, true, "ingress")];
        foreach (KnownKind kind in kinds.OrderBy(static k => k.Resource.Group is not ("apps" or "batch")))
        {
            if ((await around.GetAsync(kind.Resource, kind.IsNamespaced ? ns : "", name)).Found is not null)
            {
                return kind;
            }
        }

        return null;
    }

    private async Task<Finding> WithSecondEndAsync(Surroundings around, KubeObject o)
    {
        if (To is not null)
        {
            return await new ConnectionDiagnosis(around, say).OfAsync(o, To);
        }

        Field[] spec = [.. Field.Below(o.Spec, "")];
        if (o.Kind != "ServiceAccount" && !spec.Any(static f => f.EndsWith("containers.name")))
        {
            throw new FlagException($"a {o.Kind} makes no API calls: name a pod, a workload, a service account or user/NAME");
        }

        string account =
            o.Kind == "ServiceAccount" ? o.Name : Array.Find(spec, static f => f.EndsWith("serviceAccountName"))?.Value ?? "default";
        Finding found = await MayAsync(around, $"{ApiCall.AccountPrefix}{o.Namespace}:{account}", o.Namespace);
        return say.Through(say["the service account", "서비스 어카운트"], account, found)
            .With(Field.Show(spec.Where(static f => f.EndsWith("automountServiceAccountToken") && f.Value == "false")));
    }

    private async Task<Finding> MayAsync(Surroundings around, string user, string ns)
    {
        string[] parts = Can[1].Split('/', 2);
        KnownKind kind = await ClusterQuestion.KindAsync(client, parts[0], stopping);
        parts[0] = kind.Resource.Resource;
        return await new AccessDiagnosis(around, say).OfTypedAsync(
            new ApiCall(user, Can[0], kind.Resource.Group, string.Join('/', parts), kind.IsNamespaced ? ns : "",
                Can.ElementAtOrDefault(2) ?? ""));
    }

    private Report Brief(string kind, string name, Finding finding)
    {
        List<string> lines = [$"{name}: {finding.Text}", .. Evidence(finding)];
        lines.AddRange(finding.Next.Length > 0 ? [Next(finding.Next)] : []);
        return new Report(finding.Health == Health.Well, lines, ToJson(kind, "", name, finding));
    }

    private List<string> Evidence(Finding finding)
    {
        List<string> lines = finding.Detail.Length > 0 ? ["  " + finding.Detail.ReplaceLineEndings(" ")] : [];
        lines.AddRange(finding.Log.Select(static line => "  | " + line));
        lines.AddRange(finding.Changes.Select(change => say["  changed: ", "  변경: "] + change));
        lines.AddRange(finding.Checked.Count > 0 ? [say["  checked: ", "  확인한 것: "] + string.Join(", ", finding.Checked)] : []);
        return lines;
    }

    private async Task<Report> SurveyAsync(string ns)
    {
        if (ns.Length > 0)
        {
            await DemandNamespaceAsync(ns);
        }

        WhyAnswerer answerer = new(client, say, time);
        if (ns.Length == 0)
        {
            ns = await answerer.WidestScopeAsync(stopping);
        }

        (IReadOnlyList<Fault> faults, string unread) = await answerer.SurveyAsync(ns, stopping);
        string place = ns.Length == 0 ? say["the cluster", "클러스터"] : ns;
        List<string> lines = [.. faults.Take(FaultsShown).Select(static f => Verdict(f.Kind, f.Namespace, f.Name, f.Finding))];
        lines.AddRange(faults.Count <= FaultsShown ? []
            : [say[$"and {faults.Count - FaultsShown} more; -o json lists all",
                $"그 밖에 {faults.Count - FaultsShown}개. -o json은 모두 보여 줍니다"]]);
        lines.AddRange(faults.Count > 0 || unread.Length > 0 ? []
            : [say[$"no fault found in the workloads, claims, services and ingresses of {place}",
                $"{place}의 워크로드, 클레임, 서비스, 인그레스에서 문제를 찾지 못했습니다"]]);
        lines.AddRange(unread.Length > 0 ? [unread] : []);
        lines.AddRange(faults is [var first, ..]
            ? [Next($"kapell why {first.Kind}/{first.Name}{(first.Namespace.Length > 0 ? " -n " + first.Namespace : "")}")] : []);
        JsonArray items = new([.. faults.Select(static f => ToJson(f.Kind, f.Namespace, f.Name, f.Finding))]);
        return new Report(faults.Count == 0 && unread.Length == 0, lines, new JsonObject { ["items"] = items, ["unchecked"] = unread });
    }

    private async Task<Report> ExplainAsync(KnownKind kind, string ns, string name, bool withHistory)
    {
        WhyAnswerer answerer = new(client, say, time) { Question = To is null && Can.Length == 0 ? null : WithSecondEndAsync };
        WhyAnswer answer = await answerer.AskAsync(kind, ns, name, withHistory, stopping);
        Finding finding = answer.Finding;
        List<string> lines = [Verdict(answer.Kind, answer.Namespace, answer.Name, finding), .. Evidence(finding)];
        if (kind == KnownKind.Pod && answer.Object is { } pod)
        {
            IReadOnlyList<NodeVerdict> nodes = await VerdictsAsync(pod);
            lines.AddRange(!withHistory ? PodTimeline.Nodes(nodes, "  ")
                : PodTimeline.Tell(pod, await new Surroundings(client, time, stopping).EventsAsync(pod), nodes));
        }

        lines.AddRange(withHistory || answer.Object is null ? WriteLines.Of(answer, time.GetUtcNow()) : []);
        lines.AddRange(finding.Next.Length > 0 ? [Next(finding.Next)] : []);
        JsonObject json = ToJson(answer.Kind, answer.Namespace, answer.Name, finding);
        if (withHistory)
        {
            json["history"] = new JsonArray([.. WriteLines.Of(answer, time.GetUtcNow()).Select(static line => (JsonNode)line.Trim())]);
        }

        return new Report(finding.Health == Health.Well, lines, json);
    }

    /// <returns>What the scheduler says of each node, for a pod without one; empty if the user may not read all nodes and pods.</returns>
    private async Task<IReadOnlyList<NodeVerdict>> VerdictsAsync(KubeObject pod)
    {
        try
        {
            return pod.Spec.Has("nodeName") || pod.IsDeleting ? [] : await PlacementReport.OfAsync(client, pod, time, stopping);
        }
        catch (StatusException e) when (e.Status.Code == 403)
        {
            return [];
        }
    }

    /// <summary>Refuses a mistyped namespace, which would look free of faults.</summary>
    private async Task DemandNamespaceAsync(string ns)
    {
        if ((await new Surroundings(client, time, stopping).GetAsync(Resources.Namespaces, "", ns)).IsMissing)
        {
            throw new UpException($"the cluster has no namespace {ns}", "kubectl get namespaces");
        }
    }

    private string Next(string command) => say["next: ", "다음: "] + ClusterHints.Address(command);

    private static string Verdict(string kind, string ns, string name, Finding finding) =>
        $"{kind}/{name}{(ns.Length > 0 ? " in " + ns : "")}: {finding.Text}";

    private static JsonObject ToJson(string kind, string ns, string name, Finding finding) => new()
    {
        ["kind"] = kind, ["namespace"] = ns, ["name"] = name, ["health"] = finding.Health.ToString(), ["text"] = finding.Text,
        ["detail"] = finding.Detail, ["log"] = new JsonArray([.. finding.Log.Select(static line => (JsonNode)line)]),
        ["next"] = finding.Next, ["checked"] = new JsonArray([.. finding.Checked.Select(static line => (JsonNode)line)]),
        ["changes"] = new JsonArray([.. finding.Changes.Select(static line => (JsonNode)line)]),
    };

    private sealed record Report(bool IsWell, IReadOnlyList<string> Lines, JsonObject Json);
}
