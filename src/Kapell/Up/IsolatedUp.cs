using System.Diagnostics;
using System.Net;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Lifecycle;
using Kapell.Machines;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Node.Starting;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>
/// The host's part of <c>kapell up</c> for an <see cref="IsolatedNode"/>. It runs the same command in the node, and stands for that server
/// on the host: it holds the folder's lock, relays the ports and keeps the user's kubeconfig.
/// </summary>
/// <param name="pods">The pods' ranges.</param>
/// <param name="share">See <see cref="ClusterOptions.ShareKubeconfig"/>.</param>
[SupportedOSPlatform("linux")]
internal sealed class IsolatedUp(UpOptions options, StartPlan plan, string pods, Func<CancellationToken, Task<string>>? share,
    TimeProvider time, TextWriter output)
{
    private const int HttpWithoutName = 15080, HttpsWithoutName = 15443, RoundsPerShare = 5;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);
    private readonly ClusterLayout _layout = new(options.Cluster.DataDir);
    private readonly IsolatedNode _node = new(new(options.Cluster.DataDir), time);
    private readonly ServiceManager _manager = ServiceManager.Take();
    private bool _keepsNode = true; // false from the node's boot until its server is ready
    private TryProgram? _nextProgram;

    public async Task<int> RunAsync()
    {
        if (options.Cluster.Backup.Folder.Length > 0)
        {
            throw new UpException("an isolated node cannot reach the folder of --backup-dir", "use kapell backup copy-to, or save FILE");
        }

        int code = await RunLockedAsync();
        return _nextProgram is null ? code : await ProgramExchange.RunAsync(_layout, _nextProgram, output);
    }

    private async Task<int> RunLockedAsync()
    {
        using InstanceLock locked = InstanceLock.Take(_layout);
        if (plan.Privilege != Privilege.Root)
        {
            PrivateFile.SetMode(_layout.DataDir, DurableFile.Private | UnixFileMode.UserExecute);
        }

        bool isNew = !Directory.Exists(_layout.Machine);
        int code = 0;
        try
        {
            await Foreground.RunAsync(async stopping => code = await ServeAsync(stopping));
            return code;
        }
        finally
        {
            File.Delete(_layout.ReadyFile);
            if (!_keepsNode)
            {
                await _node.KillAsync(CancellationToken.None);

                // Root's pod range without the node's folder would make the next start take this machine itself for the node.
                bool isPlaced = plan.Privilege == Privilege.Root && File.Exists(_layout.PodNetworkFile);
                if (isNew && !isPlaced && !Directory.Exists(_layout.Containerd))
                {
                    FolderTree.Delete(_layout.Machine); // no container has run, so the node may still be simulated
                }
            }
        }
    }

    private async Task<int> ServeAsync(CancellationToken stopping)
    {
        (ClusterOptions cluster, Topology topology) = (options.Cluster, options.Development.Topology);
        NamedCluster? named = options.Named;
        await using Uplink uplink = new(_layout, named, time);
        (string Name, IPAddress Address) NodeOf(int number) => named?.Node(pods, number) ?? (cluster.NodeName, uplink.Address);
        await using NodePorts ports = new(cluster, _node.Open, time);
        ports.PublishServer();
        ports.Map(topology, named?.WebPorts ?? (MachineCheck.FreePort(HttpWithoutName), MachineCheck.FreePort(HttpsWithoutName)), NodeOf);
        ports.PublishMetrics(NodeOf(0).Address);

        await NodePackages.EnsureAsync(options.Install, withKubectl: true, output, stopping);
        (string, string)[] shares = NodeShares.Prepare(cluster, topology, options.Settings.File);
        _keepsNode = false;
        _keepsNode = !await _node.EnsureAsync(cluster.NodeName, $"{NodeOf(0).Address}", shares, stopping);
        int process = _node.ProcessId ?? throw new UpException("the node has ended", "the same command again");
        ports.Notes.AddRange(await uplink.ConnectAsync(process, cluster, pods, stopping));
        ports.Notes.AddRange(NodeShares.Notes(cluster, Path.Combine(_layout.Machine, "disk", "root")));
        if (await new ShutdownUnit(_layout).EnsureAsync(options.Runtime.ShutdownGrace, stopping) is { } ungraceful)
        {
            ports.Notes.Add(ungraceful);
        }

        try
        {
            ports.AdmitLoopback(new BackupCopies(_layout, time, BackupSource.OpenBucket).Place);
        }
        catch (UpException e)
        {
            ports.Notes.Add(ProblemException.Inline(e));
        }

        if (topology.Workers > 0)
        {
            ports.AdmitMirrors(uplink.Address, options.Runtime.Mirrors.Select(static m => m.Url));
        }

        if (Uplink.LoopbackResolver is { } resolver)
        {
            ports.AdmitResolver(uplink.Address, resolver);
        }

        string ready = $"/proc/{process}/root{ClusterLayout.ReadyFileInNode}";
        File.Delete(ready); // a killed server leaves its ready file behind
        File.Delete(_layout.NextProgramFile);
        using Process server = _node.Start(["up", .. TypedFlags()], Environment.CurrentDirectory);
        try
        {
            while (!File.Exists(ready))
            {
                if (await EndsAsync(server, Pause, stopping))
                {
                    return server.ExitCode;
                }
            }

            await AnnounceAsync(ready, ports.Notes, stopping);
            DaemonWatch? slirp = uplink.Watch(process, output);
            for (int round = 1; !await EndsAsync(server, DaemonWatch.Period, stopping); round++)
            {
                await (slirp?.StepAsync(stopping) ?? Task.CompletedTask);
                if (share is not null && round % RoundsPerShare == 0)
                {
                    await share(stopping);
                }
            }

            _nextProgram = ProgramExchange.RequestedBy(_layout);
            return server.ExitCode;
        }
        finally
        {
            await StopAsync(server);
        }
    }

    /// <summary>The command line's settings, without those that only concern the host's process.</summary>
    private IEnumerable<string> TypedFlags() =>
        from setting in options.Settings.Values
        where setting is { From: StartSettings.CommandLine, Name: not ("name" or "detach" or "dry-run" or "data-dir") }
        from value in setting.Text.Split('\n')
        select $"--{setting.Name}={value}";

    private async Task AnnounceAsync(string readyInNode, List<string> notes, CancellationToken stopping)
    {
        ReadyState facts = ReadyState.Read(readyInNode) ?? throw new UpException("the server has ended", $"see {_layout.Logs}");
        facts.Pid = Environment.ProcessId;
        notes.ForEach(note => output.WriteLine("  " + VisibleText.Line(note)));
        string kubeconfig = share is null ? _layout.Kubeconfig : await share(stopping);
        output.Write(ClusterHost.FirstSteps(options.Cluster, kubeconfig, NodePackages.KubectlHint()));
        output.Write(_manager.Ready("ready") is { } fault ? fault + "\n" : "");
        await output.FlushAsync(stopping);
        _keepsNode = true;
        facts.Write(_layout.ReadyFile);
    }

    private async Task<bool> EndsAsync(Process server, TimeSpan within, CancellationToken stopping)
    {
        using CancellationTokenSource late = new(within, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, late.Token);
        await server.WaitForExitAsync(either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        stopping.ThrowIfCancellationRequested();

        // nsenter stops itself with its child, and would miss the end of a server that was paused and resumed.
        if (!server.HasExited && Signals.IsSuspended(server.Id) && !Shims.Children(server.Id).Any(Signals.IsSuspended))
        {
            Signals.Send(server.Id, Signals.Continue);
        }

        return server.HasExited;
    }

    /// <param name="server">nsenter, which does not pass SIGTERM on to its child.</param>
    private async Task StopAsync(Process server)
    {
        HashSet<int> told = []; // a second signal would end the server at once
        while (!server.HasExited)
        {
            foreach (int child in Shims.Children(server.Id).Where(told.Add))
            {
                Signals.Send(child, Signals.Terminate);
            }

            Signals.Send(server.Id, Signals.Continue); // which also resumes a paused server
            await Task.Delay(Pause, time);
        }
    }
}
