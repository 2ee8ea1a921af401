using System.Security.Cryptography;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster;

/// <summary>The components that run in this process: started one by one, looked after, stopped in reverse.</summary>
internal sealed class RunningParts(ClusterLayout layout, LogLevel level, TimeProvider time, TextWriter output,
    ILoggerFactory? copies = null) : IAsyncDisposable
{
    private static readonly TimeSpan RestartPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RenewalPeriod = TimeSpan.FromHours(1);
    private static readonly TimeSpan LookPeriod = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan BusyLookPeriod = TimeSpan.FromSeconds(1);

    /// <summary>The renew deadline of leader election. A component that ends sooner has another fault, such as a wrong flag.</summary>
    private static readonly TimeSpan LeaseLostAfter = TimeSpan.FromSeconds(10);
    private readonly List<Component> _components = [];

    /// <param name="args">Its flags, asked for at each start: the machine's address may be another one then.</param>
    /// <param name="startsAgain">Its end is no end of the others: see <see cref="WaitAsync"/>.</param>
    public void Start(string name, ComponentMain main, Func<IReadOnlyList<string>> args, bool startsAgain = false)
    {
        Component component = new(name, main, args, layout, level, time, startsAgain, copies);
        _components.Add(component);
        component.Start(NewSeed());
    }

    /// <summary>Does one step of the start, and says how long it took.</summary>
    public async Task StepAsync(string what, Func<Task<string>> work)
    {
        long began = time.GetTimestamp();
        string detail = await work();
        output.WriteLine($"  {what,-34} {time.GetElapsedTime(began).TotalSeconds,6:0.00} s  {detail}");
    }

    /// <summary>For the start. A component that loses its lease on a busy machine is left to <see cref="WaitAsync"/>.</summary>
    public void ThrowIfEnded()
    {
        if (_components.FirstOrDefault(static c => c.Completion.IsCompleted && !(c.StartsAgain && c.Age > LeaseLostAfter)) is { } ended)
        {
            throw ended.Failure();
        }
    }

    /// <summary>
    /// Ends when asked to, or with the failure of a component that the rest cannot do without. Scheduler and controllers end by design when
    /// they lose their lease (a machine that stood still for seconds is enough), so that no two of them act: they are started again, as
    /// whoever runs upstream's does.
    /// </summary>
    /// <param name="renew">Called every hour: renews certificates, and starts those again that hold them in memory.</param>
    /// <param name="look">Called every ten seconds: follows what changed on the machine or in the cluster. After true it is called again in
    /// a second, because the cluster waits for this machine.</param>
    public async Task WaitAsync(Func<Task> renew, Func<Task<bool>> look, CancellationToken stopping)
    {
        Task stop = Task.Delay(Timeout.InfiniteTimeSpan, time, stopping);
        Task renewal = time.DelayAsync(RenewalPeriod, stopping), looking = time.DelayAsync(LookPeriod, stopping);
        while (true)
        {
            Task first = await Task.WhenAny([stop, renewal, looking, .. _components.Select(c => (Task)c.Completion)]);
            if (stopping.IsCancellationRequested)
            {
                return;
            }

            if (first == renewal)
            {
                await renew();
                renewal = time.DelayAsync(RenewalPeriod, stopping);
                continue;
            }

            if (first == looking)
            {
                looking = time.DelayAsync(await look() ? BusyLookPeriod : LookPeriod, stopping);
                continue;
            }

            Component ended = _components.Find(c => c.Completion == first)!; // one of them ended
            if (!ended.StartsAgain)
            {
                throw ended.Failure();
            }

            await SayAsync($"{ended.Failure().Message}; it is started again");
            await Task.WhenAny(stop, time.DelayAsync(RestartPause, CancellationToken.None));
            await RestartAsync(c => c == ended);
        }
    }

    /// <summary>Stops some components and starts them again. Containers do not notice.</summary>
    public Task RestartAsync(Func<string, bool> which) => RestartAsync((Component c) => which(c.Name));

    /// <summary>Stops some components, does what cannot be done while they run, and starts them again, also when that failed.</summary>
    public Task ReplaceAsync(Func<string, bool> which, Func<Task> between) => RestartAsync(c => which(c.Name), between);

    /// <summary>Starts those again whose flags have changed.</summary>
    public Task RestartOutdatedAsync() => RestartAsync(static (Component c) => c.IsOutdated);

    public async Task SayAsync(string line)
    {
        await output.WriteLineAsync($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z {line}");
        await output.FlushAsync(CancellationToken.None);
    }

    public async ValueTask DisposeAsync()
    {
        // The reverse of the start: who writes stops before what is written to. Pods ask for names to the end.
        foreach (Component component in Enumerable.Reverse(_components).OrderBy(static c => c.Name == "dns"))
        {
            await component.StopAsync();
            component.Dispose();
        }
    }

    private static ulong NewSeed() => BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8));

    private async Task RestartAsync(Func<Component, bool> which, Func<Task>? between = null)
    {
        Component[] some = [.. _components.Where(which)];
        foreach (Component component in Enumerable.Reverse(some))
        {
            await component.StopAsync();
        }

        try
        {
            await (between?.Invoke() ?? Task.CompletedTask);
        }
        finally
        {
            foreach (Component component in some)
            {
                Component again = component.Again();
                _components[_components.IndexOf(component)] = again;
                again.Start(NewSeed());
                component.Dispose();
            }
        }
    }
}
