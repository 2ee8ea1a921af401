using Kapell.Controllers.Jobs;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>The pods of a Job end and are deleted, while the Job is resized and suspended.</summary>
internal sealed class JobScenario(SeededRun run) : IScenario
{
    private const string AtMostOnce = "a Job counts a pod at most once";
    private const string AtLeastOnce = "a Job counts every pod that ends";
    private readonly Dictionary<string, string> _counted = []; // the counter of each pod, by UID
    private readonly Dictionary<string, KubeObject> _pods = []; // the last state of each pod, by UID
    private List<int> _parallelismSinceRest = [3];
    private int _mostActiveSinceRest;

    public string[] Controllers => ["job"];

    public string[] Resources => ["jobs", "pods"];

    public string[] Invariants => [AtMostOnce, AtLeastOnce];

    public void Start() => run.Create("jobs", "a",
        $"{{spec: {{parallelism: {_parallelismSinceRest[^1]}, completions: 1000, backoffLimit: {run.Pick(6, 1000)}, "
        + $"podReplacementPolicy: {run.Pick("Failed", "TerminatingOrFailed")}, "
        + "template: {spec: {restartPolicy: Never, containers: [{name: a, image: v1}]}}}}");

    public void Act()
    {
        switch (run.Random.NextInt(0, 12))
        {
            case 0:
                int parallelism = run.Random.NextInt(0, 5);
                _parallelismSinceRest.Add(parallelism);
                run.Patch("jobs", "a",
                    parallelism == 0 ? "{spec: {suspend: true}}" : $"{{spec: {{suspend: false, parallelism: {parallelism}}}}}");
                break;
            case 1 or 2:
                run.Kubelets.Mishap();
                break;
            case 3 when run.All("pods") is { Length: > 0 } pods:
                run.Delete("pods", run.Pick(pods).Name);
                break;
            case > 6 when run.Kubelets.PickRunning() is { } pod:
                run.Kubelets.Report(pod, "Succeeded", ready: false);
                break;
            default:
                run.Kubelets.Work();
                break;
        }
    }

    public void Check(StoreWrite write)
    {
        if (write is { Resource: "jobs", Before: { } before, After: { } job })
        {
            CheckCounter(before, job, "succeeded");
            CheckCounter(before, job, "failed");
        }

        if (write.Resource != "pods")
        {
            return;
        }

        _pods[write.Object.Uid] = write.Object;
        _mostActiveSinceRest = Math.Max(_mostActiveSinceRest, ActivePods());

        // A surplus pod is not counted, even if it has ended since the cache saw it.
        bool mayBeSurplus = _mostActiveSinceRest > _parallelismSinceRest.Min();
        if (write.Before?.HasTracking() == true && write.After?.HasTracking() != true && !mayBeSurplus)
        {
            run.Require(AtLeastOnce, _counted.ContainsKey(write.Object.Uid), $"{write.Object.Name} lost its finalizer uncounted");
        }
    }

    public void AtRest()
    {
        _parallelismSinceRest = [_parallelismSinceRest[^1]];
        _mostActiveSinceRest = ActivePods();
    }

    public void CheckEnd()
    {
        KubeObject job = run.All("jobs")[0];
        bool isCounted = job.Status.Long("succeeded") + job.Status.Long("failed") == _counted.Count;
        bool isTracked = run.All("pods").Any(static p => p.IsFinished() && p.HasTracking());
        run.Require("a Job's counting ends", isCounted && !isTracked, job.Status.ToString());
    }

    private static string[] Uncounted(KubeObject job, string counter) =>
        [.. job.Status.Get("uncountedTerminatedPods").Items(counter).Select(static uid => uid.ToString())];

    private int ActivePods() => run.All("pods").Count(static p => p.IsActive());

    private void CheckCounter(KubeObject before, KubeObject job, string counter)
    {
        foreach (KubeObject pod in Uncounted(job, counter).Except(Uncounted(before, counter)).Select(uid => _pods[uid]))
        {
            bool hasEnded = counter == "succeeded" ? pod.Phase() == "Succeeded" : !pod.IsActive();
            run.Require(AtMostOnce, hasEnded && _counted.TryAdd(pod.Uid, counter), $"{pod.Name} is {pod.Phase()}, and counts as {counter}");
        }

        long reported = job.Status.Long(counter) + Uncounted(job, counter).Length;
        int expected = _counted.Values.Count(c => c == counter);
        run.Require("a Job's counters equal its counted pods", reported == expected, $"{counter} is {reported} for {expected} pods");
    }
}
