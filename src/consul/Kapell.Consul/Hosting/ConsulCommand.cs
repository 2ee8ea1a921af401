using System.Net;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Cluster;
using Kapell.Consul.Commands;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary><c>kapell consul</c>: a server or client agent for Consul's clients, and the commands that operate it.</summary>
public static class ConsulCommand
{
    /// <summary>The exit codes of <see cref="RunInClusterAsync"/> for faults of the data folder. The output names the file.</summary>
    internal const int StoreIsDamaged = 4, FileIsUnusable = 5;

    /// <summary>Runs the command inside another program, until <paramref name="stopping"/> is cancelled. Returns the exit code.</summary>
    public static Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        Terminal terminal = new(output, output, Stream.Null, null, Environment.GetEnvironmentVariable, time, new Prng(seed), logs);
        return RunAsync(args, terminal, isProcess: false, stopping);
    }

    /// <summary>The same for <c>kapell up</c>, which must tell damage from other failures, and backs the server up.</summary>
    internal static Task<int> RunInClusterAsync(IReadOnlyList<string> args, ClusterHooks cluster, TimeProvider time, ulong seed,
        ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        Terminal terminal = new(output, output, Stream.Null, null, Environment.GetEnvironmentVariable, time, new Prng(seed), logs);
        return RunAsync(args, terminal, isProcess: false, cluster, stopping);
    }

    /// <summary>Runs the command as the whole process: signals make the agent stop, leave or reload. Returns the exit code.</summary>
    public static Task<int> RunAloneAsync(IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output,
        TextWriter errors) =>
        RunAloneAsync(args, time, seed, logs, output, errors, pipe: null, instances: null);

    /// <param name="pipe">Standard output as bytes, if it is no terminal.</param>
    internal static Task<int> RunAloneAsync(IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs,
        TextWriter output, TextWriter errors, Stream? pipe, InstanceSearch? instances)
    {
        Stream input = Console.OpenStandardInput();
        Terminal terminal = new(output, errors, input, pipe, Environment.GetEnvironmentVariable, time, new Prng(seed), logs, instances);
        return RunAsync(args, terminal, isProcess: true, CancellationToken.None);
    }

    internal static Task<int> RunAsync(IReadOnlyList<string> args, Terminal console, bool isProcess, CancellationToken stopping) =>
        RunAsync(args, console, isProcess, cluster: null, stopping);

    private static async Task<int> RunAsync(
        IReadOnlyList<string> args, Terminal console, bool isProcess, ClusterHooks? cluster, CancellationToken stopping)
    {
        try
        {
            if (args is ["version" or "-version" or "--version" or "-v"])
            {
                console.Out.WriteLine($"Consul v{MemberTable.Version}\nKapell's agent for Consul's clients; see kapell version");
                return 0;
            }

            if (args is ["version", "-format=json"] or ["version", "-format", "json"])
            {
                JsonObject version = new() { ["Version"] = MemberTable.Version, ["Revision"] = "kapell", ["Prerelease"] = "" };
                console.Out.WriteLine(version.ToString());
                return 0;
            }

            if (args is not ["agent", ..])
            {
                return await ClientCommands.RunAsync([.. args], console, isProcess, stopping);
            }

            AgentFlags flags = new([.. args.Skip(1)]);
            if (flags.Help is { } help)
            {
                console.Out.WriteLine(help);
                return 0;
            }

            await ServeAsync(flags, console, isProcess, cluster, stopping);
            return 0;
        }
        catch (OperationCanceledException)
        {
            return 0; // The agent was stopped during its start.
        }
        catch (Exception e) when (e is FlagException or IOException or UnauthorizedAccessException or InvalidDataException
            or ConsulException
            or CryptographicException)
        {
            console.Error.WriteLine(
                VisibleText.Of($"consul: {e.Message}" + (e is FlagException ? "\n  next: kapell consul agent -help" : "")));
            return e switch
            {
                DamagedStoreException when cluster is not null => StoreIsDamaged,
                InvalidDataException when cluster is not null => FileIsUnusable,
                _ => 1,
            };
        }
    }

    private static async Task ServeAsync(
        AgentFlags flags, Terminal console, bool isProcess, ClusterHooks? cluster, CancellationToken stopping)
    {
        AgentSettings settings = flags.Load();
        bool isScratch = settings.DataDirectory.Length == 0;
        string folder = isScratch ? Directory.CreateTempSubdirectory("kapell-consul-").FullName : Path.GetFullPath(settings.DataDirectory);
        try
        {
            _ = OperatingSystem.IsWindows() ? Directory.CreateDirectory(folder)
                : Directory.CreateDirectory(folder, DurableFile.Private | UnixFileMode.UserExecute);
            using DirectoryLock owned = DirectoryLock.Acquire(folder);
            using AgentLogs log = new(console.Logs, isProcess ? console.Out : null, settings, console.Time);
            Surroundings world = new(folder, console.Time, console.Random, log, console.Instances)
            {
                DockerHost = console.Variable("DOCKER_HOST"),
                Cluster = cluster,
            };
            ServiceManager? manager = isProcess ? ServiceManager.Take() : null;
            using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
            await using Agent agent = new(settings, flags.Load, world);
            PosixSignalRegistration[] signals = isProcess ? Listen(agent, settings, ending, world.Log) : [];
            try
            {
                await agent.RunAsync(() => Announce(agent, settings, log.Unfiltered, isProcess ? console.Out : TextWriter.Null, manager),
                    ending.Token);
            }
            finally
            {
                Array.ForEach(signals, static signal => signal.Dispose());
                if (settings.PidFile.Length > 0 && File.Exists(settings.PidFile)
                    && File.ReadAllText(settings.PidFile) == $"{Environment.ProcessId}")
                {
                    File.Delete(settings.PidFile);
                }
            }
        }
        finally
        {
            if (isScratch)
            {
                FolderTree.Delete(folder);
            }
        }
    }

    private static PosixSignalRegistration[] Listen(Agent agent, AgentSettings settings, CancellationTokenSource ending, ILogger log)
    {
        int stops = 0;
        void Stop(PosixSignalContext context)
        {
            // A second signal ends the process at once.
            context.Cancel = Interlocked.Increment(ref stops) == 1;
            ((context.Signal == PosixSignal.SIGINT ? settings.LeavesOnInterrupt : settings.LeavesOnTerminate) ? agent.Leave
                : (Action)ending.Cancel)();
        }

        void Reload(PosixSignalContext context)
        {
            try
            {
                context.Cancel = true;
                agent.Reload();
                Log.Notice(log, "the configuration is reloaded");
            }
            catch (ConsulException e)
            {
                Log.Failed(log, "reloading", e.Message);
            }
        }

        return [PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop), PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop),
            PosixSignalRegistration.Create(PosixSignal.SIGHUP, Reload)];
    }

    // The warnings ignore log_level.
    private static void Announce(Agent agent, AgentSettings settings, ILogger log, TextWriter output, ServiceManager? manager)
    {
        if (settings.PidFile.Length > 0)
        {
            DurableFile.WriteText(settings.PidFile, $"{Environment.ProcessId}", DurableFile.Public);
        }

        string ports = string.Join(", ", settings.HttpListeners.Select(static a => $"HTTP on {a}")
            .Concat(settings.HttpsListeners.Select(static a => $"HTTPS on {a}"))
            .Concat(settings.DnsListeners.Select(static a => $"DNS on {a}")));
        string running = $"Consul agent running! {(settings.IsServer ? "Server" : "Client")} {settings.Node} in {settings.Datacenter}";
        if (settings.Log.IsJson)
        {
            Log.Notice(log, $"{running}; {ports}");
        }
        else
        {
            output.WriteLine(VisibleText.Line($"==> {running}; {ports}"));
        }

        SecuritySettings security = settings.Security;
        bool isExposedServer = settings.IsServer && !IPAddress.IsLoopback(settings.Bind);
        bool servesOthers = settings.HttpListeners.Concat(security.Https.VerifiesIncoming ? [] : settings.HttpsListeners)
            .OfType<IPEndPoint>().Any(static a => !IPAddress.IsLoopback(a.Address));
        if ((!security.HasAcls || security.AllowsByDefault) && (servesOthers || isExposedServer))
        {
            Log.Insecure(log, "this agent listens beyond loopback without ACLs: whoever reaches it can read and change every key and "
                + $"service{(settings.RunsRemoteScripts ? ", and run programs here" : "")}. "
                + (settings.Connect ? "The mesh's certificates and its CA's key are open too. " : "")
                + "Set acl { enabled = true, default_policy = \"deny\" }");
        }

        if (isExposedServer && !agent.DemandsKey && !security.Rpc.VerifiesIncoming)
        {
            Log.Insecure(log, $"whoever reaches the ports {settings.StorePort} and {settings.AgentPort} can join as a server, and then has "
                + "all data. Set encrypt, or verify_incoming");
        }

        if (manager?.Ready("agent running") is { } fault)
        {
            Log.Failed(log, "notifying systemd", fault);
        }
    }
}
