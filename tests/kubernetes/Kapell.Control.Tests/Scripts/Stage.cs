using System.Diagnostics;
using Kapell.Client;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Running;

namespace Kapell.Control.Tests.Scripts;

/// <summary>The state shared by all commands of a script: the cluster, a folder, the running components, and the output.</summary>
internal sealed class Stage : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1); // the real-time timeout for sockets
    private static readonly double[] Ticks = [0.05, 0.15, 0.8]; // parts of a second; the short ones trigger retries after conflicts
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-");
    private readonly List<Task> _running = [];
    private CancellationTokenSource _stopping = new();

    public Stage(SharedServer server)
    {
        Server = server;
        Cluster = new FakeCluster(server, new ControllerOptions());
        Notation = new Notation(Folder, Time);
        Journal = new Journal(Notation);
        Observer = new Observer(Cluster, Notation, Journal);
        Tap = new ApiTap(Cluster.Link, server.Loop, Journal, path => Observer.Follow(path));
    }

    public static RestConfig Config { get; } = new() { Server = new Uri("http://fake"), BearerToken = "admin", UserAgent = "script" };

    public SharedServer Server { get; }

    public FakeCluster Cluster { get; }

    public Notation Notation { get; }

    public Journal Journal { get; }

    public Observer Observer { get; }

    public ApiTap Tap { get; }

    public TimeProvider Time => Server.Time;

    public string Folder => _folder.FullName;

    public List<string> Output { get; } = [];

    /// <summary>The script's commands, by their first word.</summary>
    public Dictionary<string, Action<string>> Commands { get; } = [];

    /// <summary>The components other than controllers that <c>start</c> can run. Each gets the rest of the line.</summary>
    public Dictionary<string, Func<string, CancellationToken, Task>> Components { get; } = [];

    public KubeClient ClientFor(string name) => new(Config.WithUserAgent(name), Tap, Time, Journal);

    public void Do(string line)
    {
        (string word, string tail) = Flow.Split(line);
        Assert.True(Commands.ContainsKey(word), "no such command: " + line);
        Commands[word](tail);
    }

    public void Print(string text) =>
        Output.AddRange(Notation.Write(text).TrimEnd('\n').Split('\n').Select(static l => ("  " + l).TrimEnd() is
        { Length: > 0 } line ? line : "  ."));

    public void Start(Func<CancellationToken, Task> component)
    {
        Server.Loop.Inside(() => _running.Add(component(_stopping.Token)));
        Cluster.Settle();
    }

    /// <summary>Stops all components, and fails the test if one of them has failed.</summary>
    public void Stop()
    {
        Server.Loop.Inside(_stopping.Cancel);
        Until(() => _running.TrueForAll(static t => t.IsCompleted));
        Task[] failed = [.. _running.Where(static t => t.IsFaulted)];
        _running.Clear();
        _stopping.Dispose();
        _stopping = new CancellationTokenSource();
        Task.WaitAll(failed);
    }

    /// <summary>Advances the clock second by second, or in sixty steps for more than two minutes.</summary>
    public void Pass(TimeSpan time)
    {
        int seconds = (int)time.TotalSeconds, leap = seconds <= 120 ? 1 : seconds / 60;
        for (int left = seconds; left > 0; left -= leap)
        {
            foreach (double tick in Ticks)
            {
                Cluster.Jump(TimeSpan.FromSeconds(tick == Ticks[^1] ? tick + Math.Min(leap, left) - 1 : tick));
            }
        }

        Cluster.Settle();
    }

    /// <summary>Runs work that uses real sockets and waits in real time, because <c>OneThread</c> cannot detect pending I/O.</summary>
    public T Await<T>(Func<Task<T>> work)
    {
        Task<T>? task = null;
        Server.Loop.Inside(() => task = work());
        Until(() => task!.IsCompleted);
        return task!.GetAwaiter().GetResult();
    }

    public void Until(Func<bool> holds)
    {
        long began = Stopwatch.GetTimestamp();
        do
        {
            Cluster.Settle();
            Assert.True(Stopwatch.GetElapsedTime(began) < Patience, "the script waits in vain");
        }
        while (!SpinWait.SpinUntil(holds, 1));
    }

    public void Dispose()
    {
        try
        {
            Stop();
        }
        finally
        {
            _stopping.Dispose();
            Tap.Dispose();
            Journal.Dispose();
            Cluster.Dispose();
            _folder.Delete(recursive: true);
        }
    }
}
