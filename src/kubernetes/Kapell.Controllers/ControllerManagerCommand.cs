using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Election;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component.Ports;
using Kapell.Controllers.Running;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers;

/// <summary>The kube-controller-manager command: it parses upstream's flags, elects a leader and runs the controllers.</summary>
public static class ControllerManagerCommand
{
    private const string UserAgent = $"kube-controller-manager/{KubernetesVersion.Plain} (linux/amd64) kubernetes/kapell";
    private static readonly TimeSpan RestartPauseMin = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RestartPauseMax = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Runs until <paramref name="stopping"/> is cancelled or leadership is lost. As in upstream, lost leadership returns exit code 1, so
    /// that the supervisor restarts the process.
    /// </summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        ControllerManagerFlags flags = new();
        try
        {
            flags.Set.Parse(args);
            if (flags.Common.Answer is { } answer)
            {
                output.Write(answer);
                return 0;
            }

            flags.Check();
            flags.Common.Start(logs);
            RestConfig config = flags.Connection.Load(flags.Connection.Kubeconfig.Value).WithUserAgent(UserAgent);
            return await RunAsync(flags, config, time, new Prng(seed), logs, output, stopping);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            return 0;
        }
        catch (Exception e) when (e is FlagException or KubeconfigException or IOException or UnauthorizedAccessException)
        {
            output.WriteLine($"kube-controller-manager: {e.Message}");
            return 1;
        }
    }

    private static async Task<int> RunAsync(
        ControllerManagerFlags flags, RestConfig config, TimeProvider time, Prng random, ILoggerFactory logs, TextWriter output,
        CancellationToken stopping)
    {
        ILogger log = logs.CreateLogger("Kapell.Controllers");
        using ControllerClients clients = new(config, flags.ServiceAccountCredentials.Value, time, logs);
        LeaderElector? elector = null;
        await using SecurePort? port = await SecurePort.StartAsync(
            flags.Port.Options(ControllerManagerPages.Of(flags, time)), clients.Root("secure-port"), () => elector?.Trouble,
            time, log, stopping);
        if (!flags.LeaderElect.Value)
        {
            await LeadAsync(flags, clients, time, random, logs, log, stopping);
            return 0;
        }

        LeaderElectionOptions election = new()
        {
            Namespace = flags.LeaseNamespace.Value, Name = flags.LeaseName.Value,
            Identity = flags.LeaderElectIdentity.Value.Length > 0
                ? flags.LeaderElectIdentity.Value
                : $"{Environment.MachineName.ToLowerInvariant()}_{random.NextUInt64():x16}",
            LeaseDuration = flags.LeaseDuration.Value, RenewDeadline = flags.RenewDeadline.Value, RetryPeriod = flags.RetryPeriod.Value,
        };
        elector = new LeaderElector(clients.Root("leader-election"), election, time, random.Split(), log);
        bool kept = await elector.RunAsync(token => LeadAsync(flags, clients, time, random, logs, log, token), stopping);
        if (!kept)
        {
            output.WriteLine(
                $"kube-controller-manager: leader election lost ({election.Namespace}/{election.Name}); start it again to stand for "
                    + $"election");
        }

        return kept ? 0 : 1;
    }

    private static async Task LeadAsync(
        ControllerManagerFlags flags, ControllerClients clients, TimeProvider time, Prng random, ILoggerFactory logs, ILogger log,
        CancellationToken cancellation)
    {
        InformerFactory informers = new(clients.Root("shared-informers"), time, random.Split(), logs);
        ControllerContext context = new(flags.Options(), clients, informers, time, random.Split(), logs);
        List<(string Name, IController Controller)> running = [];
        foreach ((string name, string alias, Func<ControllerContext, IController?> create) in ControllerRegistry.All)
        {
            if (ControllerRegistry.IsEnabled(flags.Controllers.Value, name, alias) && create(context) is { } controller)
            {
                running.Add((name, controller));
            }
        }

        await clients.PrepareAsync(cancellation);
        Log.Started(log, running.Count, string.Join(' ', running.Select(r => r.Name)));
        using CancellationTokenSource all = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        List<Task> tasks = [informers.RunAsync(all.Token), clients.RunAsync(all.Token)];
        foreach (EventRecorder recorder in context.Recorders)
        {
            tasks.Add(recorder.RunAsync(all.Token));
        }

        foreach ((string name, IController controller) in running)
        {
            tasks.Add(Task.Run(() => KeepRunningAsync(name, controller, time, log, all.Token), CancellationToken.None));
        }

        // All controllers depend on the informers and tokens: if one of these tasks ends, stop everything so another process can lead.
        await Task.WhenAny(tasks);
        await all.CancelAsync();
        try
        {
            await Task.WhenAll(tasks);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
        }
    }

    /// <summary>Restarts a controller with exponential back-off whenever it ends, without affecting the others.</summary>
    internal static async Task KeepRunningAsync(string name, IController controller, TimeProvider time, ILogger log,
        CancellationToken cancellation)
    {
        TimeSpan pause = RestartPauseMin;
        while (true)
        {
            Exception? failure = null;
            try
            {
                await controller.RunAsync(cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                failure = e;
            }

            cancellation.ThrowIfCancellationRequested();
            Failures.Count(name);
            Log.Ended(log, failure, name, pause.TotalSeconds);
            await time.DelayAsync(pause, cancellation);
            pause = pause * 2 < RestartPauseMax ? pause * 2 : RestartPauseMax;
        }
    }
}
