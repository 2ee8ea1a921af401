using System.Globalization;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Scheduling;

/// <summary>The scheduler's CPU, memory and latency in one run, or their medians over several runs.</summary>
/// <param name="SchedulerCpu">The scheduler's CPU time per pod, in microseconds.</param>
/// <param name="AllCpu">The CPU time per pod of scheduler, store and API server together, in microseconds.</param>
/// <param name="Median">The median time from a pod's creation to its binding, in milliseconds.</param>
internal sealed record SchedulingFigures(double SchedulerCpu, double AllCpu, double PerSecond, double Median, double P99, double Megabytes)
{
    public static string Head(bool compares) => compares
        ? "| Workload | Nodes | Pods | Scheduler CPU µs a pod | Ratio | All CPU µs a pod | MB | Pods/s | p50 ms | p99 ms |\n| --- | --- | "
            + "--- | --- | --- | --- | --- | --- | --- | --- |"
        : "| Workload | Nodes | Pods | Scheduler CPU µs a pod | All CPU µs a pod | MB | Pods/s | p50 ms | p99 ms |\n| --- | --- | --- | "
            + "--- | --- | --- | --- | --- | --- |";

    public static SchedulingFigures MedianOf(IReadOnlyList<SchedulingFigures> runs)
    {
        return new SchedulingFigures(
            Of(static r => r.SchedulerCpu), Of(static r => r.AllCpu), Of(static r => r.PerSecond), Of(static r => r.Median),
            Of(static r => r.P99), Of(static r => r.Megabytes));

        double Of(Func<SchedulingFigures, double> value) => Spread.Of(runs.Select(value)).Median;
    }

    /// <param name="other">The figures of the second scheduler; null if only one was run.</param>
    public string Line(string workload, int nodes, int pods, SchedulingFigures? other, Spread? cpuRatio)
    {
        string Cell(Func<SchedulingFigures, double> value) =>
            other is null ? Text(value(this)) : $"{Text(value(this))} / {Text(value(other))}";
        string ratio = cpuRatio is null ? "" : $" {cpuRatio} |";
        return string.Create(CultureInfo.InvariantCulture,
            $"| {workload} | {nodes:N0} | {pods:N0} | {Cell(static f => f.SchedulerCpu)} |{ratio} {Cell(static f => f.AllCpu)} | ")
            + $"{Cell(static f => f.Megabytes)} | {Cell(static f => f.PerSecond)} | {Cell(static f => f.Median)} | "
            + $"{Cell(static f => f.P99)} |";
    }

    private static string Text(double value) => value.ToString("N0", CultureInfo.InvariantCulture);
}
