using Kapell.Chaos.Story;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Chaos.Checks;

/// <summary>Compares each workload's spec with its pods and its status.</summary>
internal static class WorkloadCheck
{
    public static IEnumerable<string> Differences(Snapshot now, WantedSpace space, int nodes)
    {
        foreach (Work work in (Work[])[Work.Deployment, Work.StatefulSet, Work.DaemonSet, Work.Job])
        {
            IEnumerable<string> wanted = space.Workloads.Where(w => Documents.ResourceOf(w.Work) == Documents.ResourceOf(work))
                .Select(static w => w.Name);
            IEnumerable<string> there = now.Of(Documents.ResourceOf(work), space.Name).Select(static o => o.Name);
            foreach (string name in there.Except(wanted))
            {
                yield return $"{name} is there, though it was deleted";
            }
        }

        foreach (Wanted wanted in space.Workloads)
        {
            KubeObject? found = now.Of(Documents.ResourceOf(wanted.Work), space.Name).FirstOrDefault(o => o.Name == wanted.Name);
            KubeObject[] pods = [.. now.Of(Resources.Pods, space.Name).Where(p => p.Labels.GetValueOrDefault("app") == wanted.Name)];
            IEnumerable<string> differences = found is null ? ["it is missing"]
                : wanted.Work is Work.Job or Work.FailingJob ? Job(found, pods, wanted)
                : Set(found, pods, wanted, wanted.Work == Work.DaemonSet ? nodes : wanted.Replicas)
                    .Concat(Places(now, space.Name, found, pods, wanted));
            foreach (string difference in differences)
            {
                yield return $"{wanted.Name}: {difference}";
            }
        }
    }

    private static IEnumerable<string> Job(KubeObject job, KubeObject[] pods, Wanted wanted)
    {
        string end = wanted.Work == Work.Job ? "Complete" : "Failed";
        if (!job.Status.Items("conditions").Any(c => c.Text("type") == end && c.Text("status") == "True"))
        {
            yield return $"the job is not {end}: {job.Status}";
        }

        if (wanted.Work == Work.Job && job.Status.Long("succeeded") != wanted.Replicas)
        {
            yield return $"{job.Status.Long("succeeded")} pods succeeded, not {wanted.Replicas}";
        }

        if (pods.Count(static p => p.Status.Text("phase") == "Succeeded") > wanted.Replicas || pods.Any(static p => !Snapshot.IsOver(p)))
        {
            yield return $"it has pods too many: {string.Join(", ", pods.Select(static p => $"{p.Name} {p.Status.Text("phase")}"))}";
        }
    }

    private static IEnumerable<string> Set(KubeObject set, KubeObject[] pods, Wanted wanted, int replicas)
    {
        if (set.Status.Long("observedGeneration") != set.Generation)
        {
            yield return "its controller has not seen the last change";
        }

        int ready = pods.Count(p => Snapshot.IsReady(p) && p.Spec.Items("containers").First().Text("image") == $"web:{wanted.Version}");
        if (ready != replicas || pods.Length != replicas)
        {
            yield return $"{pods.Length} pods, {ready} of them ready and of version {wanted.Version}, not {replicas}";
        }

        string[] counts = wanted.Work == Work.DaemonSet ? ["desiredNumberScheduled", "numberReady", "updatedNumberScheduled"]
            : ["replicas", "readyReplicas", "updatedReplicas"];
        foreach (string count in counts.Where(c => set.Status.Long(c) != replicas))
        {
            yield return $"its status says {count} {set.Status.Long(count)}, not {replicas}";
        }
    }

    private static IEnumerable<string> Places(Snapshot now, string ns, KubeObject set, KubeObject[] pods, Wanted wanted)
    {
        string[] names = [.. pods.Select(static p => p.Name).Order(StringComparer.Ordinal)];
        if (wanted.Work == Work.StatefulSet && !names.SequenceEqual(Enumerable.Range(0, wanted.Replicas).Select(i => $"{wanted.Name}-{i}")))
        {
            yield return $"its pods are {string.Join(", ", names)}";
        }

        if (wanted.Work == Work.DaemonSet && pods.DistinctBy(static p => p.Spec.Text("nodeName")).Count() != pods.Length)
        {
            yield return "a node has two of its pods";
        }

        if (wanted.Work == Work.Deployment
            && now.Of(Resources.ReplicaSets, ns).Count(r => Snapshot.OwnerOf(r) == set.Uid && r.Spec.Long("replicas") > 0) > 1)
        {
            yield return "two of its replica sets have pods";
        }
    }
}
