using System.Diagnostics;
using Kapell.SystemTests.Harness;
using Kapell.SystemTests.Year.Cluster;
using Kapell.TestKit;

namespace Kapell.SystemTests.Kubelets;

/// <summary>
/// Our kubelet and upstream's get the same pods and the same generated steps, and applications must notice no difference.
/// <c>KAPELL_SEED</c> chooses the sequences, and <c>KAPELL_COUNT</c> their number. <c>KAPELL_REPLAY</c> takes those that a failure prints
/// instead, with <c>|</c> between them.
/// </summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
public sealed class KubeletSoakTests
{
    private const string Ours = "node1", Upstream = "node2", Kit = "/run/lab/images/kit";
    private const int StepsPerSequence = 6;
    private const string Rule = "while the server or an object is missing, our kubelet may restart a container that upstream's cannot; "
        + "from then on, only whether that pod runs is compared";

    private static readonly string[] Policies = ["Always", "OnFailure", "Never"];
    private static readonly string[] ContainerVerbs = ["crash", "finish", "fail-probe", "kill-sandbox"];
    private static readonly string[] DeleteVerbs = ["delete-pod", "force-delete-pod"];

    // A verb that is listed twice is drawn twice as often.
    private static readonly string[] NodeVerbs = ["crash", .. ContainerVerbs, "restart-kubelet", "kill-containerd"];
    private static readonly string[] ServerVerbs =
        [.. DeleteVerbs, "stop-server", "stop-server", "delete configmap", "write configmap", "delete secret", "write secret"];

    private static readonly TimeSpan Quiet = TimeSpan.FromSeconds(10), SettleMax = TimeSpan.FromSeconds(75);

    // Upstream's watches reconnect with a back-off, and until then its kubelet uses old objects.
    private static readonly TimeSpan QuietAfterOutage = TimeSpan.FromSeconds(30);

    [Fact(Explicit = true)]
    public async Task Applications_notice_no_difference_from_upstreams_kubelet()
    {
        string[] sequences = Environment.GetEnvironmentVariable("KAPELL_REPLAY") is { Length: > 0 } list
            ? list.Split('|', StringSplitOptions.TrimEntries)
            : Draw(new Random(Setting("KAPELL_SEED", 1)), Setting("KAPELL_COUNT", 10));
        string kubelet = Programs.Upstream("kubelet");
        await using MachineLab lab = new();
        await StartAsync(lab, kubelet);

        Journal journal = new("kubelets");
        List<string> findings = [];
        foreach ((int number, string steps) in sequences.Index())
        {
            journal.Write($"sequence {number}: {steps}");
            if (await new Sequence(lab, journal, $"s{number}").PlayAsync(steps.Split("; ")) is { } finding)
            {
                findings.Add(finding);
                journal.Write($"FINDING {finding}");
            }
        }

        Assert.True(findings.Count == 0, string.Join("\n\n", findings));
    }

    private static int Setting(string name, int usual) => int.Parse(Environment.GetEnvironmentVariable(name) ?? $"{usual}");

    private static string[] Draw(Random random, int count) => [.. Enumerable.Range(0, count).Select(_ => DrawSequence(random))];

    private static string DrawSequence(Random random)
    {
        List<string> steps = [];
        bool hasServer = true, hasConfigMap = true;
        while (steps.Count < StepsPerSequence)
        {
            string[] verbs = hasServer ? [.. NodeVerbs, .. ServerVerbs] : [.. NodeVerbs, "start-server", "start-server"];
            string verb = verbs[random.Next(verbs.Length)];
            if (verb == "restart-kubelet" && !hasConfigMap)
            {
                continue; // Upstream's kubelet would wait for the volume, and meanwhile neither probe the pods nor report their status.
            }

            bool takesPods = ContainerVerbs.Contains(verb) || DeleteVerbs.Contains(verb);
            steps.Add(takesPods ? $"{verb} {string.Join(' ', random.GetItems(Policies, 2).Distinct())}" : verb);
            hasServer = verb == "start-server" || (hasServer && verb != "stop-server");
            hasConfigMap = verb == "write configmap" || (hasConfigMap && verb != "delete configmap");
        }

        return string.Join("; ", hasServer ? steps : [.. steps, "start-server"]);
    }

    private static async Task StartAsync(MachineLab lab, string kubelet)
    {
        // The folder of images is the one that a machine sees, wherever the checkout is.
        string folder = Checkout.PathOf("artifacts/kubelets");
        await TestProcess.RunAsync("bash", "-ec", """
            cd "$0"; mkdir -p "$1/kit"
            cp "$2"/{pause,busybox}.tar "$1"
            cp -Lu "$3" tests/upstream/kubeadm.d/{prepare,systemctl} tests/cluster/Kapell.System.Tests/Kubelets/worker "$1/kit"
            """, Checkout.Root, folder, Programs.ImagesFolder, kubelet);
        await lab.WithWeightAsync(3, lab.LabAsync("up", "--nodes=2", "--images", folder));
        string server = (await lab.RunAsync("hostname -i")).Trim();
        await Task.WhenAll(
            lab.On(Ours).RunAsync($"{Kit}/worker install /run/lab/program/kapell {server}"),
            lab.On(Upstream).RunAsync($"{Kit}/worker install {Kit}/kubelet {server}"));
    }

    /// <summary>The state of one pod under one kubelet.</summary>
    /// <param name="History">The containers' own record: init, start and finish, in order.</param>
    /// <param name="Sees">The mounted ConfigMap, the variable from the Secret, and whether there is a token.</param>
    /// <param name="Status">Phase, readiness and waiting reasons. Null if the pod or the server is gone.</param>
    private sealed record View(int Running, string History, string Sees, string? Status)
    {
        public override string ToString() => $"[{Running} running; {History}; {Sees}; {Status}]";
    }

    private sealed record Pair(string Policy, View Ours, View Upstream)
    {
        public override string ToString() => $"{Policy}\n  ours:     {Ours}\n  upstream: {Upstream}";
    }

    /// <summary>Plays one sequence in a namespace of its own, which has a pod of each restart policy on each worker.</summary>
    private sealed class Sequence(MachineLab lab, Journal journal, string space)
    {
        private readonly HashSet<string> _deletedPods = [], _missingObjects = [], _excusedPods = [];
        private bool _hasServer = true;
        private int _writes;

        private string Kubectl => $"kubectl --namespace {space}";

        /// <summary>Returns the first difference with its replay list, or null.</summary>
        public async Task<string?> PlayAsync(string[] steps)
        {
            await lab.RunAsync($"kubectl create namespace {space} && {Write("configmap")} && {Write("secret")}");
            await lab.On("server").UntilAsync($"{Kubectl} get serviceaccount default");
            await lab.On("server").ApplyAsync(string.Join("\n---\n", Policies.SelectMany(p => new[] { Pod(p, Ours), Pod(p, Upstream) })));
            await lab.RunAsync($"{Kubectl} wait pods --all --for=condition=Ready --timeout=2m");
            Pair[] pairs = await LookAsync();
            string? finding = null;
            for (int done = 0; done < steps.Length && finding is null; done++)
            {
                await PerformAsync(steps[done].Split(' '), pairs);
                pairs = await SettleAsync(steps[done] == "start-server" ? QuietAfterOutage : Quiet);
                journal.Write($"{steps[done]}: {string.Join(", ", pairs.Select(static pair => pair.Upstream))}");
                foreach (Pair pair in pairs.Where(IsAllowed))
                {
                    _excusedPods.Add(pair.Policy);
                    journal.Write($"allowed, because {Rule}: {pair}");
                }

                if (!pairs.All(Agrees))
                {
                    finding = $"KAPELL_REPLAY='{string.Join("; ", steps[..(done + 1)])}'\n"
                        + string.Join('\n', pairs.Where(pair => !Agrees(pair)));
                }
            }

            if (!_hasServer)
            {
                await PerformAsync(["start-server"], pairs);
            }

            await lab.RunAsync($"{Kubectl} delete pods --all --wait=false");
            return finding;
        }

        private bool Agrees(Pair pair) => pair.Ours == pair.Upstream || IsAllowed(pair)
            || (_excusedPods.Contains(pair.Policy) && pair.Ours.Running == pair.Upstream.Running);

        /// <summary>Applies <see cref="Rule"/>. It never covers a deleted pod, or a restart that the pod's policy forbids.</summary>
        private bool IsAllowed(Pair pair)
        {
            bool hasFinished = pair.Upstream.History.EndsWith("finish", StringComparison.Ordinal);
            bool policyRestarts = pair.Policy == "Always" || (pair.Policy == "OnFailure" && !hasFinished);
            bool lacksSomething = !_hasServer || _missingObjects.Count > 0;
            return pair is { Ours.Running: 1, Upstream.Running: 0 } && policyRestarts && lacksSomething
                && !_deletedPods.Contains(pair.Policy);
        }

        private async Task PerformAsync(string[] step, Pair[] before)
        {
            switch (step)
            {
                case ["stop-server" or "start-server"]:
                    _hasServer = step[0] == "start-server";
                    await lab.RunAsync(_hasServer ? $"kapell up {MachineLab.StartFlags}" : "kapell down --keep-containers --force");
                    break;
                case ["write", var kind]:
                    _missingObjects.Remove(kind);
                    await lab.RunAsync(Write(kind));
                    break;
                case ["delete", var kind]:
                    _missingObjects.Add(kind);
                    await lab.RunAsync($"{Kubectl} delete {kind} app --ignore-not-found");
                    break;
                case ["delete-pod" or "force-delete-pod", .. var policies]:
                    _deletedPods.UnionWith(policies);
                    string manner = step[0] == "delete-pod" ? "--wait=false" : "--force --grace-period=0";
                    await lab.RunAsync($"{Kubectl} delete pods {manner} --selector 'policy in ({string.Join(',', policies)})'");
                    break;
                default:
                    // A container that runs on one worker only is left alone, so that both kubelets get the same faults.
                    IEnumerable<string> pods = before
                        .Where(pair => step.Contains(pair.Policy) && pair is { Ours.Running: 1, Upstream.Running: 1 })
                        .Select(static pair => pair.Policy);
                    await Task.WhenAll(OnWorkerAsync(Ours, step[0], pods), OnWorkerAsync(Upstream, step[0], pods));
                    break;
            }
        }

        /// <summary>Waits until the kubelets agree and nothing changes. Returns the last state, also if they still differ.</summary>
        private async Task<Pair[]> SettleAsync(TimeSpan quiet)
        {
            Stopwatch elapsed = Stopwatch.StartNew(), unchanged = Stopwatch.StartNew();
            Pair[] last = [];
            return await Wait.ForAsync(LookAsync, pairs =>
            {
                if (!pairs.SequenceEqual(last))
                {
                    last = pairs;
                    unchanged.Restart();
                }

                return unchanged.Elapsed >= quiet && (pairs.All(Agrees) || elapsed.Elapsed >= SettleMax);
            }, static pairs => string.Join('\n', pairs.AsEnumerable()), within: 3 * SettleMax, what: "pods that no longer change");
        }

        private async Task<Pair[]> LookAsync()
        {
            const string Fields = "{.metadata.name} {.status.phase} ready={.status.conditions[?(@.type==\"Ready\")].status} "
                + "{.status.initContainerStatuses[*].state.waiting.reason}/{.status.containerStatuses[*].state.waiting.reason}";
            string[] answers = await Task.WhenAll(
                OnWorkerAsync(Ours, "look", Policies),
                OnWorkerAsync(Upstream, "look", Policies),
                _hasServer ? lab.RunAsync($"{Kubectl} get pods -o jsonpath='{{range .items[*]}}{Fields};{{end}}'") : Task.FromResult(""));
            Dictionary<string, string> statuses = answers[2].Split(';', StringSplitOptions.RemoveEmptyEntries)
                .Select(static line => line.Split(' ', 2)).ToDictionary(static words => words[0], static words => words[1]);
            return [.. Policies.Select((policy, i) => new Pair(policy, Parse(answers[0], Ours, i), Parse(answers[1], Upstream, i)))];

            View Parse(string lines, string worker, int index)
            {
                string[] fields = lines.Split('\n')[index].Split('|');
                return new View(int.Parse(fields[0]), fields[1], fields[2], statuses.GetValueOrDefault(PodName(Policies[index], worker)));
            }
        }

        private Task<string> OnWorkerAsync(string worker, string verb, IEnumerable<string> policies) =>
            lab.On(worker).RunAsync($"{Kit}/worker {verb} {string.Join(' ', policies.Select(policy => $"{space}-{policy}"))}");

        /// <summary>Returns the command that creates the ConfigMap or the Secret, or gives it a new value.</summary>
        private string Write(string kind)
        {
            string content = kind == "secret" ? "kind: Secret, stringData" : "kind: ConfigMap, data";
            _writes++;
            return $$"""printf -- '---\n{apiVersion: v1, metadata: {name: app}, {{content}}: {value: v{{_writes}} } }' | """
                + $"{Kubectl} apply --validate=false -f -";
        }

        private static string PodName(string policy, string worker) => $"{policy.ToLowerInvariant()}-{worker}";

        private string Pod(string policy, string worker) => $$$"""
            apiVersion: v1
            kind: Pod
            metadata: {namespace: {{{space}}}, name: {{{PodName(policy, worker)}}}, labels: {policy: {{{policy}}} }}
            spec:
              nodeName: {{{worker}}}
              restartPolicy: {{{policy}}}
              dnsPolicy: Default
              terminationGracePeriodSeconds: 2
              volumes:
              - {name: shared, hostPath: {path: /var/lib/kapell/shared}}
              - {name: setting, configMap: {name: app}}
              - {name: token, projected: {sources: [{serviceAccountToken: {path: value}}]}}
              initContainers:
              - name: init
                image: busybox
                imagePullPolicy: Never
                command: [sh, -c, "echo init >>/shared/{{{space}}}-{{{policy}}}"]
                volumeMounts: [{name: shared, mountPath: /shared}]
              containers:
              - name: app
                image: busybox
                imagePullPolicy: Never
                command: [sh, /shared/app, {{{space}}}-{{{policy}}}]
                env: [{name: password, valueFrom: {secretKeyRef: {name: app, key: value} } }]
                livenessProbe: {httpGet: {port: 80, path: /alive}, initialDelaySeconds: 3, periodSeconds: 1, timeoutSeconds: 10}
                volumeMounts: [{name: shared, mountPath: /shared}, {name: setting, mountPath: /setting}, {name: token, mountPath: /token}]
            """;
    }
}
