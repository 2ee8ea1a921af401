using System.Diagnostics;
using System.Globalization;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Scheduling;

/// <summary>One run of a workload with one scheduler: creates the nodes and initial pods, then the measured pods.</summary>
internal sealed class SchedulingRun(SchedulingCluster cluster, Workload workload, int nodes, int pods, int rate,
    CancellationToken cancellation)
{
    /// <summary>The namespace of the initial pods, which are created before the measurement.</summary>
    public const string Before = "sched-setup";

    /// <summary>The namespace of the pods that are measured.</summary>
    public const string Measured = "sched-test";

    private const int AtOnce = 16;
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);
    // The scheduler writes events asynchronously; their CPU time counts too.
    private static readonly TimeSpan Afterwards = TimeSpan.FromSeconds(1);
    private readonly BenchObjects _objects = new(cluster.Client, cancellation);

    public async Task<SchedulingFigures> RunAsync(string scheduler)
    {
        await _objects.CreateNamespaceAsync(Before);
        await _objects.CreateNamespaceAsync(Measured);
        await EachAsync(nodes, 0, i => _objects.CreateNodeAsync(workload.Nodes, i));
        cluster.StartScheduler(scheduler);
        await PrepareAsync();

        await using PodBindings bindings = await PodBindings.BeginAsync(cluster.Client, Measured, pods, cancellation);
        using CancellationTokenSource over = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        ServerUsage scheduling = ServerProcess.Sample(cluster.SchedulerPid)!.Value, all = ServerProcess.Sample(cluster.Pids)!.Value;
        long began = Stopwatch.GetTimestamp();
        Task meanwhile = new BackgroundLoad(cluster.Client, workload.Meanwhile).RunAsync(over.Token);
        await EachAsync(pods, rate, i => _objects.CreatePodAsync(workload.Measured, Measured, "pod-" + Text(i)));
        await WaitAsync(bindings);
        TimeSpan took = Stopwatch.GetElapsedTime(began);
        await over.CancelAsync();
        await meanwhile;
        await Task.Delay(Afterwards, cancellation);
        ServerUsage now = ServerProcess.Sample(cluster.SchedulerPid)!.Value;
        return new SchedulingFigures(
            (now.Cpu - scheduling.Cpu).TotalMicroseconds / pods,
            (ServerProcess.Sample(cluster.Pids)!.Value.Cpu - all.Cpu).TotalMicroseconds / pods, pods / took.TotalSeconds,
            bindings.Times.Quantile(0.5).TotalMilliseconds, bindings.Times.Quantile(0.99).TotalMilliseconds, now.ResidentBytes / 1e6);
    }

    /// <summary>
    /// Creates the initial pods and waits for their binding. There is at least one, which proves that the scheduler is running.
    /// </summary>
    private async Task PrepareAsync()
    {
        PodGroup[] groups = [new(PodShape.Plain, 1.0 / nodes), .. workload.Before];
        int expected = groups.Where(static g => g.GetNodes).Sum(CountOf);
        await using PodBindings bindings = await PodBindings.BeginAsync(cluster.Client, Before, expected, cancellation);
        for (int i = 0; i < groups.Length; i++)
        {
            (PodGroup group, string name) = (groups[i], $"group{Text(i)}-");
            await EachAsync(CountOf(group), 0, n => _objects.CreatePodAsync(group.Shape, Before, name + Text(n)));
        }

        await WaitAsync(bindings);
    }

    private int CountOf(PodGroup group) => (int)Math.Round(group.PerNode * nodes);

    private async Task WaitAsync(PodBindings bindings)
    {
        for (int missing = int.MaxValue; !bindings.All.IsCompleted; missing = bindings.Missing)
        {
            if (bindings.Missing == missing)
            {
                cluster.ThrowIfSchedulerEnded();
                throw new IOException($"{workload.Name}: {missing} pods have no node, and for {Patience.TotalSeconds} s none got one");
            }

            await Task.WhenAny(bindings.All, Task.Delay(Patience, cancellation));
            cancellation.ThrowIfCancellationRequested();
        }

        await bindings.All;
    }

    private async Task EachAsync(int count, int perSecond, Func<int, Task> work)
    {
        long began = Stopwatch.GetTimestamp();
        await Parallel.ForAsync(0, count, new ParallelOptions { MaxDegreeOfParallelism = AtOnce, CancellationToken = cancellation },
            async (i, token) =>
        {
            TimeSpan early = perSecond == 0 ? TimeSpan.Zero : TimeSpan.FromSeconds((double)i / perSecond) - Stopwatch.GetElapsedTime(began);
            if (early > TimeSpan.Zero)
            {
                await Task.Delay(early, token);
            }

            await work(i);
        });
    }

    private static string Text(int number) => number.ToString(CultureInfo.InvariantCulture);
}
