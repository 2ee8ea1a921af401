using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Batch;

/// <summary>batch/v1 CronJob.</summary>
internal static class CronJobResource
{
    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "batch",
        Version = "v1",
        Kind = "CronJob",
        Plural = "cronjobs",
        Singular = "cronjob",
        ShortNames = ["cj"],
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.batch.v1.CronJob",
        StorageKey = "cronjobs",
        SetDefaults = PodDefaults.WithTemplate(Default, "spec", "jobTemplate", "spec", "template"),
        BeforeCreate = Strategies.CreateWithStatus(static () => new JsonObject()),
        PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = JobValidation.CronJob,
        Warn = PodWarnings.Template("spec", "jobTemplate", "spec", "template"),
        Subresources = [Strategies.Status("batch/v1 CronJob")],
        Columns =
        [
            Columns.Name,
            Columns.Text("Schedule", "When Jobs start, as a cron expression."),
            Columns.Text("Timezone", "The time zone of the schedule."),
            new("Suspend", "boolean", "Whether later runs are suspended."),
            Columns.Number("Active", "Number of jobs that run now."),
            Columns.Text("Last Schedule", "When a job was last scheduled."),
            .. Columns.OfTemplate,
        ],
        Row = Row,
    };

    private static void Default(JsonObject o)
    {
        JsonObject spec = o.ObjectOrNew("spec");
        spec.DefaultText("concurrencyPolicy", "Allow");
        spec.Default("suspend", false);
        spec.Default("successfulJobsHistoryLimit", 3);
        spec.Default("failedJobsHistoryLimit", 1);
        // The job's own fields are defaulted only when a Job is created from the template.
        // Kubernetes: pkg/apis/batch/v1 SetObjectDefaults_CronJob
        spec.ObjectOrNew("jobTemplate").ObjectOrNew("metadata");
        JsonObject job = spec["jobTemplate"]!.AsObject().ObjectOrNew("spec");
        job.Remove("scheduling"); // As upstream: its feature gate is off.
        JobResource.DefaultPatterns(job);

        o.ObjectOrNew("status");
    }

    private static object?[] Row(JsonElement o, DateTimeOffset now)
    {
        JsonElement spec = o.Get("spec");
        JsonElement pod = spec.Get("jobTemplate", "spec", "template", "spec");
        string last = o.Get("status").Text("lastScheduleTime");
        return
        [
            Columns.NameOf(o),
            spec.Text("schedule"),
            Columns.OrNone(spec.Text("timeZone")),
            spec.Bool("suspend") ? "True" : "False",
            (long)o.Get("status").Items("active").Count(),
            last.Length == 0 ? Columns.None : HumanDuration.Since(last, now),
            HumanDuration.Age(o, now),
            Columns.ContainerNames(pod),
            Columns.ContainerImages(pod),
            Columns.LabelSelector(spec.Get("jobTemplate", "spec", "selector")),
        ];
    }
}
