using System.Security.Cryptography;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster;

/// <summary>Starts the components of this process, supervises them, and stops them in reverse order.</summary>
internal sealed class ComponentSupervisor(ClusterLayout layout, LogLevel level, TimeProvider time, TextWriter output,
    ILoggerFactory? copies = null) : IAsyncDisposable
{
    private const int QuickEndsMax = 5;
    private static readonly TimeSpan RestartPause = TimeSpan.FromSeconds(1), ListensWithin = TimeSpan.FromSeconds(3);

    /// <summary>The renew deadline of leader election. A component that ends sooner has another fault, such as a wrong flag.</summary>
    private static readonly TimeSpan LeaseLostAfter = TimeSpan.FromSeconds(10);
    private readonly List<Component> _components = [];

    /// <summary>How often in a row each component has ended right after its start. Only <see cref="SuperviseAsync"/> uses it.</summary>
    private readonly Dictionary<string, int> _quickEnds = [];
    private TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <param name="args">Returns the component's flags. Called at each start, because the machine's address may have changed.</param>
    /// <param name="startsAgain">True to restart the component when it exits, instead of stopping all.</param>
    public void Start(string name, ComponentMain main, Func<IReadOnlyList<string>> args, bool startsAgain = false)
    {
        Component component = new(name, main, args, layout, level, time, startsAgain, copies);
        Begin(component);
        lock (_components)
        {
            _components.Add(component);
        }

        Announce();
    }

    /// <summary>
    /// Starts a component, and waits briefly for its port, because each refused connection takes CPU from its start. The caller must
    /// still check that it serves.
    /// </summary>
    public async Task StartServerAsync(string name, ServerMain main, Func<IReadOnlyList<string>> args, CancellationToken stopping)
    {
        TaskCompletionSource listening = new(TaskCreationOptions.RunContinuationsAsynchronously);
        Start(name, (flags, clock, seed, logs, said, ending) =>
            main(flags, clock, seed, logs, said, () => listening.TrySetResult(), ending), args);
        await Task.WhenAny(listening.Task, Find(name)!.Completion, time.DelayAsync(ListensWithin, stopping));
    }

    /// <returns>Null if no component of this name was started.</returns>
    public Component? Find(string name) => Array.Find(All(), c => c.Name == name);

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
        foreach (Component ended in All().Where(static c => c.Completion.IsCompleted))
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
    /// Restarts the components that have exited, and throws if an essential one has. Scheduler and controllers exit by design when they
    /// lose their leader lease, for which a pause of some seconds is enough. They are restarted, as upstream's would be.
    /// </summary>
    public async Task SuperviseAsync(CancellationToken stopping)
    {
        foreach (Component steady in Supervised().Where(c => c.Age > LeaseLostAfter && _quickEnds.ContainsKey(c.Name)))
        {
            _quickEnds.Remove(steady.Name);
            HungCalls.Clear(steady.Name);
        }

        foreach (Component ended in Supervised().Where(static c => c.Completion.IsCompleted))
        {
            if (!ended.StartsAgain)
            {
                throw ended.Failure();
            }

            _quickEnds[ended.Name] = ended.Age <= LeaseLostAfter ? _quickEnds.GetValueOrDefault(ended.Name) + 1 : 0;
            if (_quickEnds[ended.Name] >= QuickEndsMax)
            {
                HungCalls.Report(ended.Name, ended.Failure().Why.ReplaceLineEndings(" "));
            }

            Say($"{ended.Failure().Message}; it is started again");
            await time.DelayAsync(RestartPause, stopping);
            await RestartAsync((Component c) => c == ended);
        }
    }

    /// <summary>One of these tasks completes when a component exits or starts.</summary>
    public IEnumerable<Task> Changes() => [Volatile.Read(ref _started).Task, .. Supervised().Select(static c => c.Completion)];

    /// <summary>Restarts the selected components. Containers keep running.</summary>
    public Task RestartAsync(Func<string, bool> which) => RestartAsync((Component c) => which(c.Name));

    /// <summary>Restarts the components whose flags have changed.</summary>
    public Task RestartOutdatedAsync() => RestartAsync(static (Component c) => c.IsOutdated);

    /// <summary>Stops the selected components until <see cref="Release"/>.</summary>
    public async Task HoldAsync(Func<string, bool> which)
    {
        foreach (Component component in All().Where(c => which(c.Name) && !c.IsHeld).Reverse())
        {
            component.IsHeld = true;
            await component.StopAsync();
        }
    }

    public void Release(Func<string, bool> which) => Array.ForEach([.. All().Where(c => which(c.Name) && c.IsHeld)], StartAgain);

    public void Say(string line)
    {
        try
        {
            lock (output)
            {
                output.WriteLine($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z {line}");
                output.Flush();
            }
        }
        catch (IOException)
        {
            // The log's disk is full. The machine must go on without its log, and kapell status reports the disk.
        }
    }

    public async ValueTask DisposeAsync()
    {
        // Stop in reverse order, so that clients stop before their servers. DNS stops last, because pods keep querying it.
        foreach (Component component in Enumerable.Reverse(All()).OrderBy(static c => c.Name == "dns"))
        {
            await component.StopAsync();
            component.Dispose();
        }
    }

    private static void Begin(Component component) => component.Start(BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8)));

    private Component[] All()
    {
        lock (_components)
        {
            return [.. _components];
        }
    }

    /// <summary>All running components but etcd, whose exit <see cref="ServerMember"/> handles.</summary>
    private IEnumerable<Component> Supervised() => All().Where(static c => !c.IsHeld && c.Name != "etcd");

    private void Announce() => Interlocked.Exchange(ref _started, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();

    private async Task RestartAsync(Func<Component, bool> which)
    {
        Component[] some = [.. All().Where(c => !c.IsHeld && which(c))];
        foreach (Component component in Enumerable.Reverse(some))
        {
            await component.StopAsync();
        }

        Array.ForEach(some, StartAgain);
    }

    private void StartAgain(Component ended)
    {
        Component again = ended.Again();
        ended.Dispose(); // closes the log file before its successor opens it
        Begin(again);
        lock (_components)
        {
            _components[_components.IndexOf(ended)] = again;
        }

        Announce();
    }
}
