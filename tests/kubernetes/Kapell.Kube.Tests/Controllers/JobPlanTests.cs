using Kapell.Controllers.Jobs;
using Kapell.Machinery;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

public sealed class JobPlanTests
{
    private const string Tracked = ",\"finalizers\":[\"batch.kubernetes.io/job-tracking\"]";
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 1, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData("", "")]
    [InlineData("0,2-5,7", "0,2-5,7")]
    [InlineData("0-1", "0,1")]
    [InlineData("3,x,5-90", "3,5-9")]
    public void Completed_indexes_read_and_write_as_ranges(string text, string expected) =>
        Assert.Equal(expected, IndexSet.Parse(text, 10).ToString());

    [Fact]
    public void A_finished_pod_is_counted_once()
    {
        KubeObject job = Job("\"completions\":2", "\"succeeded\":1,\"uncountedTerminatedPods\":{\"succeeded\":[\"uid-a\"]}");
        JobCount count = JobCount.Of(job, [Doc.Pod("a", "Succeeded", meta: Tracked), Doc.Pod("b", "Succeeded")]);
        Assert.Equal(2, count.Succeeded);
        Assert.Empty(count.NewSucceeded);
        Assert.False(JobPlan.End(job, count, [], null, Now)!.Failed);
    }

    [Fact]
    public void A_pod_that_lost_its_finalizer_is_not_counted_again_though_the_cache_still_shows_it()
    {
        KubeObject job = Job("\"completions\":3", "\"succeeded\":1"), pod = Doc.Pod("a", "Succeeded", meta: Tracked);
        FinalizerRemovals freed = new();
        Assert.Equal(2, JobCount.Of(job, [pod], freed.Snapshot()).Succeeded);
        freed.Add(pod.Uid);
        freed.Seen(pod, isGone: false); // the cache is still stale
        IReadOnlySet<string> beforeList = freed.Snapshot();
        freed.Seen(Doc.Pod("a", "Succeeded"), isGone: false); // the cache catches up after the pods were listed
        Assert.Equal(1, JobCount.Of(job, [pod], beforeList).Succeeded);
        Assert.Empty(freed.Snapshot());
    }

    [Fact]
    public void A_cached_job_older_than_the_last_write_is_not_synced()
    {
        KubeObject Version(string name, int version) =>
            Doc.Of($$$"""{"metadata":{"name":"{{{name}}}","namespace":"default","resourceVersion":"{{{version}}}"}}""");
        FakeTimeProvider time = new();
        WrittenJobVersions written = new(time);
        Assert.False(written.IsBehind(Version("a", 5)));
        written.Add(Version("a", 9)); // for example, after counting three more pods
        Assert.True(written.IsBehind(Version("a", 8)));
        Assert.False(written.IsBehind(Version("b", 8)));
        Assert.False(written.IsBehind(Version("a", 9)));
        written.Add(Version("a", 9));
        time.Advance(TimeSpan.FromMinutes(2));
        Assert.False(written.IsBehind(Version("a", 3))); // the store was restored from a backup
    }

    [Fact]
    public void More_failures_than_the_limit_fail_the_job()
    {
        KubeObject job = Job("\"completions\":1,\"backoffLimit\":1", "\"failed\":1");
        Assert.Null(JobPlan.End(job, JobCount.Of(job, []), [], null, Now));
        JobCount count = JobCount.Of(job, [Doc.Pod("a", "Failed", meta: Tracked)]);
        Assert.Equal("BackoffLimitExceeded", JobPlan.End(job, count, [], null, Now)!.Reason);
    }

    [Fact]
    public void No_more_pods_are_wanted_than_completions_are_missing()
    {
        KubeObject job = Job("\"completions\":5,\"parallelism\":3", "\"succeeded\":4");
        Assert.Equal(1, JobPlan.WantedActive(job, JobCount.Of(job, [])));
    }

    [Fact]
    public void The_next_pod_waits_longer_after_each_failure()
    {
        KubeObject failed = Doc.Pod("a", "Failed");
        JobBackoff backoff = new();
        backoff.Observe([failed]);
        Assert.Equal(TimeSpan.FromSeconds(10), backoff.Left(failed.FinishedAt()));
        backoff.Observe([failed, Doc.Pod("b", "Failed")]);
        backoff.Observe([]); // the pods are deleted
        Assert.Equal(TimeSpan.FromSeconds(20), backoff.Left(failed.FinishedAt()));
        backoff.Observe([Doc.Pod("c", "Succeeded")]);
        Assert.Equal(TimeSpan.Zero, backoff.Left(failed.FinishedAt()));
    }

    [Fact]
    public void A_failure_that_a_fast_clock_has_dated_delays_nothing() =>
        Assert.Equal(TimeSpan.Zero, JobBackoff.Left(Now.AddHours(5), failures: 1, Now));

    private static KubeObject Job(string spec, string status) => Doc.Of($$"""
        {"apiVersion":"batch/v1","kind":"Job","metadata":{"name":"j","namespace":"default","uid":"j"},"spec":{ {{spec}} },"status":{ {{status}} } }
        """);
}
