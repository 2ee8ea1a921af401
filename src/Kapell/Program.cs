using System.Runtime.InteropServices;
using System.Security.Cryptography;
using Kapell.Base;
using Kapell.Cli.Browser;
using Kapell.Cli.Hosted;
using Kapell.Cli.Images;
using Kapell.Cli.Lab;
using Kapell.Cli.Settings;
using Kapell.Cli.Tour;
using Kapell.Cli.Up;
using Kapell.Cli.Why;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Component;
using Kapell.Component.Settings;
using Kapell.Consul.Hosting;
using Kapell.Consul.Http;
using Kapell.Etcd.Client.Members;
using Kapell.Etcd.Server;
using Kapell.Etcd.Server.Commands;
using Kapell.Machines;
using Kapell.Node.Images;
using Kapell.Node.Runtime;
using Kapell.Node.Traffic;
using Kapell.S3;
using Kapell.WebConsole;
using Microsoft.Extensions.Logging;

namespace Kapell.Cli;

/// <summary>
/// The entry point: chooses the command by the first argument, or by the name that the program was invoked as, and runs it.
/// </summary>
internal static class Program
{
    private const int UsageError = 2;

    private static async Task<int> Main(string[] args)
    {
        NativeHeap.ShareArenas();
        TerminalWriter.Install();
        EndWithParent.Watch();
        MemoryExhaustion.Watch();
        string calledAs = CalledAs.Name();
        bool byLink = calledAs is "etcdutl" or "consul" || Components.Find(calledAs) is not null;
        string command = byLink ? calledAs : args.FirstOrDefault() ?? "help";
        string[] rest = byLink ? args : args[Math.Min(1, args.Length)..];
        TextWriter output = (IsHelpWanted(rest) && command != Completion.AskVerb) || command is "help" or "--help" or "-h"
            ? WrappedHelp.For(Console.Out) : Console.Out;
        if (command == "etcd")
        {
            // The runtime reads this variable when the first socket is created, and then runs socket continuations on its polling threads.
            // Inlining speeds up etcd, whose handlers are short; the other components have handlers that would block all other sockets.
            Environment.SetEnvironmentVariable("DOTNET_SYSTEM_NET_SOCKETS_INLINE_COMPLETIONS", "1");
        }

        if (command is "status" or "down" or "delete" or "save" or "reset" or "invite" or "remove" or "lab" or "tour")
        {
            SystemRoots.Skip(); // these commands verify servers only with the CAs of a data folder
        }

        if (Platform.IsLinux && Environment.IsPrivilegedProcess && command is "up" or "join" or "reset" or "lab" or "kubelet")
        {
            Umask.SetUsual();
        }

        if (command is "consul" or "up" or "join")
        {
            WebPage.Files = ConsulPage.TryServeAsync;
        }

        // A command that changes a cluster starts the progress itself. A script may parse both streams of one that only reports.
        using Progress progress = Progress.OfProcess = new(Console.Error, TimeProvider.System);
        if (!Console.IsErrorRedirected && command is "status" or "report" or "why" or "check" or "backup" or "certificates" or "cluster"
            or "invite" or "kubeconfig" or "member")
        {
            progress.Start();
        }

        int code = await RunAsync(command, rest, output, Console.Error);
        await output.FlushAsync();
        return code;
    }

    /// <summary>Runs one command. Any exception becomes one message with the next step; <c>--v=4</c> adds the stack trace.</summary>
    internal static async Task<int> RunAsync(string command, string[] args, TextWriter output, TextWriter errors)
    {
        bool isVerbose = Verbosity.Take(command, ref args) >= Verbosity.Debug;
        ClusterHints.Begin();
        Exception cause;
        try
        {
            return await DispatchAsync(command, args, output, errors);
        }
        catch (Exception e)
        {
            cause = e;
        }

        ProblemException problem = await SettingsCheck.ExplainAsync(cause, MachineClock.Current) ?? CommandFault.Explain(cause, command)
            ?? new(cause.GetBaseException().Message,
                $"{(isVerbose ? "the trace" : "the same command with --v=4")} shows where it happened");
        problem = new(problem.Why, ClusterHints.Address(problem.NextStep));

        // Stack frames keep the form that editors link to.
        string trace = !isVerbose ? "" : "\n" + VisibleText.Entry($"{cause}").Replace("\n  |    at ", "\n   at ", StringComparison.Ordinal);
        try
        {
            await errors.WriteLineAsync($"kapell {command}: {ProblemException.Show(problem)}{trace}");
        }
        catch (IOException)
        {
            // The terminal is closed, so only the exit code can tell.
        }

        return cause is FlagException ? UsageError : 1;
    }

    private static bool IsHelpWanted(string[] args) =>
        args.TakeWhile(static a => a != "--").Any(static a => a is "--help" or "-help" or "-h");

    private static async Task<int> DispatchAsync(string command, string[] args, TextWriter output, TextWriter errors)
    {
        switch (command)
        {
            case "up":
                return await NamedUp.RunAsync(args, new QuietClock(MachineClock.Current), output);
            case "join":
                return Platform.IsLinux ? await JoinCommand.RunAsync(args, new QuietClock(MachineClock.Current), output)
                    : throw new UpException("a node that joins a cluster runs containers, and those need Linux",
                        "kapell up, for a cluster with simulated nodes");
            case "down":
                return await DownCommand.RunAsync(args, MachineClock.Current, output);
            case "list":
                return ListCommand.Run(args, output);
            case "delete":
                return await new ClusterCommands(MachineClock.Current, Console.In, output).DeleteAsync(args);
            case "save":
                return await new ClusterCommands(MachineClock.Current, Console.In, output).SaveAsync(args);
            case "reset":
                return Platform.IsLinux ? await new ClusterCommands(MachineClock.Current, Console.In, output).ResetAsync(args)
                    : throw new UpException("saved states are restored on Linux", "kapell delete, and kapell up --name");
            case "backup":
                return await BackupCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None);
            case "volumes":
                return Platform.IsLinux ? await VolumesCommand.RunAsync(args, MachineClock.Current, Console.In, output)
                    : throw new UpException("local volumes need Linux", "kubectl get pvc lists the claims");
            case "restore":
                static BackupCopier Hosted(bool isDryRun) => HostedRestore.Copier(isDryRun, BackupSource.OpenBucket, MachineClock.Current);
                return Platform.IsLinux ? await RestoreCommand.RunAsync(args, Hosted, MachineClock.Current, output, Console.In)
                    : throw new UpException("backups are restored on Linux", "kapell up makes a new cluster here");
            case "migrate":
                return Platform.IsLinux ? await MigrateCommand.RunAsync(args, MachineClock.Current, Console.In, output, default)
                    : throw new UpException("a cluster moves to a Linux server", "run the command there");
            case "recover":
                return Platform.IsLinux ? await RecoverCommand.RunAsync(args, MachineClock.Current, output)
                    : throw new UpException("only Linux has clusters of several servers", "kapell up");
            case "remove":
                return await RemoveCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None);
            case "kubeconfig":
                return await KubeconfigCommand.RunAsync(args, MachineClock.Current, output, errors, CancellationToken.None);
            case "certificates":
                return await CertificatesCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None);
            case "upgrade":
                return Platform.IsLinux ? await UpgradeCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None)
                    : throw new UpException("rolling upgrades need Linux", "kapell down, and kapell up with the new program");
            case UpgradeCheckCommand.Name:
                return await UpgradeCheckCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None);
            case "upgrade-guard" when Platform.IsLinux:
                return await UpgradeGuard.RunAsync(args, MachineClock.Current, output);
            case "traffic" when Platform.IsLinux:
                using (ConsoleLogs logs = new(LogLevel.Information, MachineClock.Current))
                {
                    return await RunUntilInterruptedAsync(new TrafficCommand(args, MachineClock.Current, logs, output).RunAsync);
                }

            case "status":
                return await StatusCommand.RunAsync(args, MachineClock.Current, output);
            case "config":
                return await ConfigCommand.RunAsync(args, MachineClock.Current, output);
            case "report":
                return await ReportCommand.RunAsync(args, MachineClock.Current, output);
            case "logs":
                return await RunUntilInterruptedAsync(stopping => LogsCommand.RunAsync(args, MachineClock.Current, output, stopping));
            case "invite":
                return Platform.IsLinux ? await InviteCommand.RunAsync(args, MachineClock.Current, output, errors, CancellationToken.None)
                    : throw new UpException("only Linux has nodes that other machines can join", "run the cluster on Linux");
            case "images":
                return Platform.IsLinux ? await ImagesCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None)
                    : throw new UpException("images are for containers, and those need Linux", "kapell up, for simulated nodes");
            case "cluster":
                return await ClusterCommand.RunAsync(args, new QuietClock(MachineClock.Current), output);
            case "check":
                return await CheckCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None);
            case "why":
                return await WhyCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None);
            case "console":
                return await ConsoleCommand.RunAsync(args, MachineClock.Current, output);
            case "changes":
                return await ChangesCommand.RunAsync(args, MachineClock.Current, output, CancellationToken.None);
            case "at":
                return await AtCommand.RunAsync(args, MachineClock.Current, output, errors);
            case "etcdutl":
                return await new EtcdutlCommand(output, errors).RunAsync(args);
            case "consul":
                using (ConsoleLogs logs = new(LogLevel.Information, MachineClock.Current))
                {
                    Stream? pipe = TerminalWriter.OpenPipe();
                    return await ConsulCommand.RunAloneAsync(
                        args, MachineClock.Current, NewSeed(), logs, output, errors, pipe, Ec2Instances.FindAsync);
                }

            case "envtest-assets":
                return await EnvtestAssets.RunAsync(args, output);
            case "lab":
                return await LabCommand.RunAsync(args, folder => BuiltImages.EnsureAsync(folder, output), MachineClock.Current, output,
                    errors);
            case "tour":
                return await TourCommand.RunAsync(args, MachineClock.Current, Console.In,
                    output == Console.Out ? WrappedHelp.For(output, TourCommand.WidthMax) : output);
            case "member":
                return await RunMemberAsync(args, output, errors);
            case "version" or "--version":
                return VersionCommand.Run(args, output);
            case "completion":
                return Completion.Run(args, output);
            case Completion.AskVerb:
                return await Completion.AskAsync(args, output);
            case "help" when args is [not ("help" or ['-', ..]), ..]:
                bool hasVerbs = args[0] is "lab" or "etcdutl" or "cluster" or "backup" or "volumes" or "images" or "certificates";
                return await DispatchAsync(args[0], [.. args.Skip(1).Take(hasVerbs ? 2 : 0), "--help"], output, errors);
            case "help" or "--help" or "-h":
                await output.WriteAsync(output is WrappedHelp && args is not ["--all"] ? HelpText.FirstScreen : HelpText.All);
                return 0;
        }

        if (Components.Find(command) is not null && command != "etcd" && args is ["--version"] or ["--version=true"])
        {
            // Print the version in the format of upstream's components.
            await output.WriteLineAsync("Kubernetes " + ReportedVersion.OfProcess().GitVersion);
            return 0;
        }

        return Components.Find(command) is { } component
            ? await RunComponentAsync(component, args, output)
            : await RefuseAsync(command, errors);
    }

    private static async Task<int> RunUntilInterruptedAsync(Func<CancellationToken, Task<int>> command)
    {
        int code = 0;
        await Foreground.RunAsync(async stopping => code = await command(stopping));
        return code;
    }

    private static async Task<int> RunMemberAsync(string[] args, TextWriter output, TextWriter errors)
    {
        using CancellationTokenSource stopping = new();
        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, context =>
        {
            context.Cancel = true;
            stopping.Cancel();
        });
        try
        {
            return await MemberCommand.RunAsync(args, MachineClock.Current, output, stopping.Token);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            await errors.WriteLineAsync("kapell member: interrupted; the same command takes it up again");
            return 1;
        }
    }

    private static async Task<int> RunComponentAsync(ComponentMain component, string[] args, TextWriter output)
    {
        using CancellationTokenSource stopping = new();
        void Stop(PosixSignalContext context)
        {
            // A second signal skips the graceful shutdown and ends the process.
            context.Cancel = !stopping.IsCancellationRequested;
            stopping.Cancel();
        }

        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        using PosixSignalRegistration terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        ulong seed = NewSeed();

        // Scheduler and controllers have no clients. Kubelet and proxy have small heaps, and the pods' traffic does not pass through them.
        ComponentMain[] mayPause = [Components.Scheduler, Components.ControllerManager, Components.Kubelet, Components.Proxy];
        if (mayPause.Contains(component))
        {
            _ = new MemoryRelease(MachineClock.Current, static () => 0).RunAsync(stopping.Token);
        }

        if (component == Components.Etcd)
        {
            // A GC pause delays the store's clients and heartbeats, so only a small and almost idle member releases memory.
            _ = new MemoryRelease(MachineClock.Current, static () => 0)
            {
                BusyBytes = 2 << 20,
                MayPause = static () => GC.GetTotalMemory(forceFullCollection: false) <= 64 << 20 && Environment.WorkingSet <= 512 << 20,
            }.RunAsync(stopping.Token);
            return await EtcdCommand.RunAloneAsync(args, MachineClock.Current, seed, output, Console.Error, stopping.Token);
        }

        using ConsoleLogs logs = new(LogLevel.Information, MachineClock.Current);

        // Help and version go to standard output, where pagers, shell completion and installers read them.
        bool isAnswer = IsHelpWanted(args) || args.Any(static a => a is "--version" or "--version=true" or "--version=raw");
        return await component(args, MachineClock.Current, seed, logs, isAnswer ? output : Console.Error, stopping.Token);
    }

    private static ulong NewSeed() => BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8));

    private static async Task<int> RefuseAsync(string command, TextWriter errors)
    {
        await errors.WriteLineAsync(
            command == "etcdctl" ? "kapell: there is no etcdctl here: etcd's own works with the store\n  next: etcdctl --endpoints "
                + "http://127.0.0.1:2379 endpoint status"
            : $"kapell: unknown command \"{command}\"\n  next: kapell {Closest.To(command, HelpText.Commands) ?? "--help"}");
        return UsageError;
    }
}
