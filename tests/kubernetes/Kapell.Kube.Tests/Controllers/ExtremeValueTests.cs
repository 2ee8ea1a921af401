using System.Text.Json.Nodes;
using Kapell.Controllers.DaemonSets;
using Kapell.Controllers.Deployments;
using Kapell.Controllers.Disruptions;
using Kapell.Controllers.Jobs;
using Kapell.Controllers.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Controllers.StatefulSets;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

/// <summary>
/// Sets every number and time that a controller's plan reads to the limits of its type (the API server limits INT to 32 bits). Each plan
/// must still return, and quickly.
/// </summary>
public sealed class ExtremeValueTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 1, 0, 0, TimeSpan.Zero);

    public static TheoryData<long, string> Extremes
    {
        get
        {
            TheoryData<long, string> all = [];
            foreach (long number in (long[])[0, 1, int.MaxValue, uint.MaxValue, long.MaxValue, -1, int.MinValue, long.MinValue])
            {
                foreach (string time in (string[])["2026-01-01T00:00:00Z", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z", "no time"])
                {
                    all.Add(number, time);
                }
            }

            return all;
        }
    }

    [Theory]
    [MemberData(nameof(Extremes))]
    public void Jobs(long n, string time)
    {
        KubeObject job = With(n, time, """
            {"apiVersion":"batch/v1","kind":"Job","metadata":{"name":"j","namespace":"default","uid":"j","creationTimestamp":"TIME"},
             "spec":{"completionMode":"Indexed","completions":INT,"parallelism":INT,"backoffLimit":NUM,"activeDeadlineSeconds":NUM,"ttlSecondsAfterFinished":NUM,
                     "backoffLimitPerIndex":NUM,"maxFailedIndexes":NUM,"successPolicy":{"rules":[{"succeededIndexes":"0-2147483647","succeededCount":INT}]},"template":{"spec":{}}},
             "status":{"startTime":"TIME","succeeded":NUM,"failed":NUM,"completedIndexes":"0-2147483000","failedIndexes":"3-2147483001","conditions":[{"type":"Complete","status":"True","lastTransitionTime":"TIME"}]}}
            """);
        KubeObject pod = Doc.Pod("a", "Failed",
            meta: ",\"finalizers\":[\"batch.kubernetes.io/job-tracking\"],"
                + "\"annotations\":{\"batch.kubernetes.io/job-completion-index\":\"2147483647\","
                + "\"batch.kubernetes.io/job-index-failure-count\":\"9223372036854775807\"}");
        JobCount count = JobCount.Of(job, [pod, Ended(time)]);
        _ = JobPlan.End(job, count, [pod], Times.TryParse(time, out DateTimeOffset t) ? t : null, Now);
        _ = JobPlan.WantedActive(job, count);
        _ = JobBackoff.Left(Ended(time).FinishedAt(), 1, Now);
        Assert.InRange(JobPlan.NextIndexes(job, count, [pod], 10, Now, out _).Count, 0, 10);
        _ = TtlAfterFinishedController.ExpiresAt(job);
    }

    [Theory]
    [MemberData(nameof(Extremes))]
    public void StatefulSets(long n, string time)
    {
        int size = (int)Math.Clamp(n, 0, int.MaxValue); // the range that the API server accepts
        KubeObject set = With(n, time, """
            {"apiVersion":"apps/v1","kind":"StatefulSet","metadata":{"name":"s","namespace":"default","uid":"s"},
             "spec":{"replicas":SIZE,"podManagementPolicy":"Parallel","minReadySeconds":INT,"ordinals":{"start":SIZE},
                     "updateStrategy":{"type":"RollingUpdate","rollingUpdate":{"partition":INT,"maxUnavailable":"100%"}}},"status":{"currentReplicas":INT}}
            """.Replace("SIZE", Text(size)));
        KubeObject revision = Doc.Of(
            """{"apiVersion":"apps/v1","kind":"ControllerRevision","metadata":{"name":"s-1","namespace":"default"}}""");
        KubeObject[] pods = [Ready(n, time), Doc.Pod("s-2147483647")];
        StatefulStep step = StatefulPlan.Next(set, revision, pods, Now);

        // No ordinal follows the highest one, whose pod exists.
        Assert.InRange(step.Replicas.Count(r => r.Action == ReplicaAction.Create), size is > 0 and < int.MaxValue ? 1 : 0, 500);
        Assert.All(step.Replicas, r => Assert.InRange(r.Ordinal, size, int.MaxValue));
        _ = StatefulPlan.Status(set, revision.Name, revision.Name, pods, Now);
        _ = StatefulPlan.RevisionFor(set, revision, revision, 0);
    }

    [Theory]
    [MemberData(nameof(Extremes))]
    public void Deployments(long n, string time)
    {
        KubeObject d = With(n, time, """
            {"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"d","namespace":"default","uid":"d","annotations":{"deployment.kubernetes.io/revision":"NUM"}},
             "spec":{"replicas":INT,"minReadySeconds":INT,"progressDeadlineSeconds":INT,"revisionHistoryLimit":INT,
                     "strategy":{"rollingUpdate":{"maxSurge":INT,"maxUnavailable":INT}}},"status":{"replicas":INT,"conditions":[{"type":"Progressing","status":"True","reason":"ReplicaSetUpdated","lastUpdateTime":"TIME","lastTransitionTime":"TIME"}]}}
            """);
        KubeObject set = With(n, time,
            """{"apiVersion":"apps/v1","kind":"ReplicaSet","metadata":{"name":"d-1","uid":"r","annotations":{"deployment.kubernetes.io/max-replicas":"NUM"}},"spec":{"replicas":INT},"status":{"replicas":INT}}""");
        RolloutBounds bounds = RolloutBounds.Of(d);
        _ = RolloutMath.ScaleDownOld(bounds, [Revisions.Size(set)], Revisions.Size(set));
        _ = RolloutMath.Proportional(bounds, [Revisions.Size(set), Revisions.Size(set)], n);
        JsonObject status = DeploymentStatus.WithProgress(d, [set], set, Now);
        _ = DeploymentStatus.Recheck(d, status, Now);
        _ = DeploymentStatus.Recheck(d, d.Status.Object(), Now);
    }

    [Theory]
    [MemberData(nameof(Extremes))]
    public void DaemonSetsBudgetsAndNodes(long n, string time)
    {
        KubeObject node = With(n, time,
            """{"apiVersion":"v1","kind":"Node","metadata":{"name":"n1"},"spec":{"taints":[{"key":"k","effect":"NoExecute","timeAdded":"TIME"}]}}""");
        KubeObject set = With(n, time,
            """{"apiVersion":"apps/v1","kind":"DaemonSet","metadata":{"name":"d"},"spec":{"minReadySeconds":INT,"updateStrategy":{"rollingUpdate":{"maxUnavailable":INT,"maxSurge":INT}},"template":{"spec":{}}}}""");
        KubeObject pod = Ready(n, time, ""","tolerations":[{"key":"k","operator":"Exists","tolerationSeconds":NUM}]""");
        _ = DaemonPlan.Changes(set, [node], [pod], new("h"), Now, _ => true);
        _ = DaemonPlan.Roll(set, [node], [pod], new("h"), Now);
        _ = DaemonPlan.Status(set, [node], [pod], new("h"), Now);
        Assert.NotNull(NodeTaints.Eviction(pod, node, Now, null));
        KubeObject budget = With(n, time,
            """{"apiVersion":"policy/v1","kind":"PodDisruptionBudget","metadata":{"name":"b"},"spec":{"maxUnavailable":INT,"minAvailable":NUM},"status":{"disruptedPods":{"s-0":"TIME"}}}""");
        JsonObject disrupted = BudgetPlan.Disrupted(budget, [pod], Now, _ => { }, out _);
        _ = BudgetPlan.Status(budget, [pod], BudgetPlan.Need(budget, n, 1), disrupted, Now);
    }

    private static KubeObject Ended(string time) => With(0, time, """
        {"apiVersion":"v1","kind":"Pod","metadata":{"name":"e","namespace":"default","uid":"e","creationTimestamp":"TIME"},"spec":{},
         "status":{"phase":"Failed","containerStatuses":[{"restartCount":9223372036854775807,"state":{"terminated":{"finishedAt":"TIME"}}}]}}
        """);

    private static KubeObject Ready(long n, string time, string spec = "") => With(n, time, """
        {"apiVersion":"v1","kind":"Pod","metadata":{"name":"s-0","namespace":"default","uid":"r","creationTimestamp":"TIME"},"spec":{"nodeName":"n1"SPEC},
         "status":{"phase":"Running","conditions":[{"type":"Ready","status":"True","lastTransitionTime":"TIME"}]}}
        """.Replace("SPEC", spec));

    private static KubeObject With(long n, string time, string json) =>
        Doc.Of(json.Replace("NUM", Text(n)).Replace("INT", Text(Math.Clamp(n, int.MinValue, int.MaxValue))).Replace("TIME", time));

    private static string Text(long n) => n.ToString(System.Globalization.CultureInfo.InvariantCulture);
}
