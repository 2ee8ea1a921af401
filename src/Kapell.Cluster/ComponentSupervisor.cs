using System.Security.Cryptography;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster;

/// <summary>Starts the components of this process, supervises them, and stops them in reverse order.</summary>
internal sealed class ComponentSupervisor(ClusterLayout layout, LogLevel level, TimeProvider time, TextWriter output,
    ILoggerFactory? copies = null) : IAsyncDisposable
{
    private static readonly TimeSpan RestartPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RenewalPeriod = TimeSpan.FromHours(1);
    private static readonly TimeSpan LookPeriod = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan BusyLookPeriod = TimeSpan.FromSeconds(1);

    /// <summary>The renew deadline of leader election. A component that ends sooner has another fault, such as a wrong flag.</summary>
    private static readonly TimeSpan LeaseLostAfter = TimeSpan.FromSeconds(10);
    private readonly List<Component> _components = [];

    /// <param name="args">Returns the component's flags. Called at each start, because the machine's address may have changed.</param>
    /// <param name="startsAgain">True to restart the component when it exits, instead of stopping all. See <see cref="WaitAsync"/>.</param>
    public void Start(string name, ComponentMain main, Func<IReadOnlyList<string>> args, bool startsAgain = false)
    {
        Component component = new(name, main, args, layout, level, time, startsAgain, copies);
        _components.Add(component);
        component.Start(NewSeed());
    }

    /// <summary>Runs one step of the start, and prints how long it took.</summary>
    public async Task StepAsync(string what, Func<Task<string>> work)
    {
        long began = time.GetTimestamp();
        string detail = await work();
        output.WriteLine($"  {what,-34} {time.GetElapsedTime(began).TotalSeconds,6:0.00} s  {detail}");
    }

    /// <summary>
    /// Supervises the components during the start: restarts those that may have lost their lease in a stall, and throws if another one has
    /// exited.
    /// </summary>
    public void ThrowIfEnded()
    {
        foreach (Component ended in _components.FindAll(static c => c.Completion.IsCompleted))
        {
            if (!ended.StartsAgain || ended.Age <= LeaseLostAfter)
            {
                throw ended.Failure();
            }

            output.WriteLine($"  {ended.Failure().Why}; it is started again");
            StartAgain(ended);
        }
    }

    /// <summary>
    /// Supervises the components until cancelled, and throws if an essential one exits. Scheduler and controllers exit by design when they
    /// lose their leader lease, for which a pause of some seconds is enough. They are restarted, as upstream's would be.
    /// </summary>
    /// <param name="renew">Called every hour to renew certificates and restart the components that cache them.</param>
    /// <param name="look">Called every ten seconds to follow changes of the machine or the cluster. If it returns true, the cluster is
    /// waiting for this machine, and the next call is after one second.</param>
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
                renewal = time.DelayAsync(RenewalPeriod, stopping); // set first: a clock jump during this renewal needs another
                await renew();
                continue;
            }

            if (first == looking)
            {
                looking = time.DelayAsync(await look() ? BusyLookPeriod : LookPeriod, stopping);
                continue;
            }

            Component ended = _components.Find(c => c.Completion == first)!; // the completed task is a component's
            if (!ended.StartsAgain)
            {
                throw ended.Failure();
            }

            await SayAsync($"{ended.Failure().Message}; it is started again");
            await Task.WhenAny(stop, time.DelayAsync(RestartPause, CancellationToken.None));
            await RestartAsync(c => c == ended);
        }
    }

    /// <summary>Restarts the selected components. Containers keep running.</summary>
    public Task RestartAsync(Func<string, bool> which) => RestartAsync((Component c) => which(c.Name));

    /// <summary>Stops the selected components, runs <paramref name="between"/>, and starts them again even if that throws.</summary>
    public Task ReplaceAsync(Func<string, bool> which, Func<Task> between) => RestartAsync(c => which(c.Name), between);

    /// <summary>Restarts the components whose flags have changed.</summary>
    public Task RestartOutdatedAsync() => RestartAsync(static (Component c) => c.IsOutdated);

    public async Task SayAsync(string line)
    {
        await output.WriteLineAsync($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z {line}");
        await output.FlushAsync(CancellationToken.None);
    }

    public async ValueTask DisposeAsync()
    {
        // Stop in reverse order, so that clients stop before their servers. DNS stops last, because pods keep querying it.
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
            Array.ForEach(some, StartAgain);
        }
    }

    private void StartAgain(Component ended)
    {
        Component again = ended.Again();
        _components[_components.IndexOf(ended)] = again;
        ended.Dispose(); // closes the log file before its successor opens it
        again.Start(NewSeed());
    }
}
