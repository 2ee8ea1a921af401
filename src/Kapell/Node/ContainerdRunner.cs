using System.Diagnostics;
using System.Net.Sockets;
using Kapell.Cli.Images;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cli.Node;

/// <summary>
/// Runs a private containerd for the cluster, with its own state, socket and configuration. It runs in its own session (setsid), so that
/// containers survive Ctrl-C and the exit of kapell. An instance that is still running is adopted.
/// </summary>
internal sealed class ContainerdRunner(ClusterLayout layout, TimeProvider time)
{
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(20);

    private string ConfigFile => Path.Combine(layout.Containerd, "config.toml");

    private string PidFile => Path.Combine(layout.Containerd, "containerd.pid");

    private string LogFile => Path.Combine(layout.Logs, "containerd.log");

    /// <param name="masquerade">True if the CNI bridge plugin masquerades pod egress. False if the component routes does that, or
    /// offline.</param>
    /// <returns>True if a running instance was adopted.</returns>
    public async Task<bool> StartAsync(NodePrograms programs, int mirrorPort, bool offline, string podCidr, bool masquerade,
        CancellationToken stopping)
    {
        Directory.CreateDirectory(layout.Containerd);
        Directory.CreateDirectory(layout.RunDir);
        ClusterMark.Ensure(layout);
        WriteMirror(mirrorPort, offline);
        WriteCni(podCidr, masquerade);
        string config = Config(programs);
        bool sameConfig = File.Exists(ConfigFile) && await File.ReadAllTextAsync(ConfigFile, stopping) == config;
        if (FindRunning() is { } pid)
        {
            if (sameConfig && await AnswersAsync(stopping))
            {
                return true;
            }

            await StopAsync(stopping);
            Check(FindRunning() is null, $"the containerd of this cluster (process {pid}) does not answer and does not stop",
                $"end it: kill -9 {pid}");
        }

        UnsyncedFile.WriteText(ConfigFile, config);
        await LaunchAsync(programs.Containerd, stopping);
        return false;
    }

    /// <summary>Starts containerd with its last configuration, unless it is running.</summary>
    /// <returns>False if containerd was never configured, or has been uninstalled.</returns>
    public async Task<bool> StartAgainAsync(CancellationToken stopping)
    {
        if (FindRunning() is not null && await AnswersAsync(stopping))
        {
            return true;
        }

        if (!File.Exists(ConfigFile) || HostProcess.Find("containerd") is not { } program)
        {
            return false;
        }

        await StopAsync(stopping);
        await LaunchAsync(program, stopping);
        return true;
    }

    private async Task LaunchAsync(string program, CancellationToken stopping)
    {
        File.Delete(layout.ContainerdSocket);
        ProcessStartInfo start = new("/bin/sh", [
            "-c", "exec setsid \"$0\" --config \"$1\" >>\"$2\" 2>&1 </dev/null", program, ConfigFile, LogFile,
        ]);
        using Process process = Process.Start(start)!;
        UnsyncedFile.WriteText(PidFile, process.Id.ToString());
        long began = time.GetTimestamp();
        while (!await AnswersAsync(stopping))
        {
            Check(!process.HasExited, "containerd ended while starting: " + LastLine(), "see " + LogFile);
            Check(time.GetElapsedTime(began) < StartTimeout,
                $"containerd did not answer on {layout.ContainerdSocket} in {StartTimeout.TotalSeconds:0} s", "see " + LogFile);
            await time.DelayAsync(TimeSpan.FromMilliseconds(20), stopping);
        }
    }

    /// <summary>Stops containerd. The containers and their shims keep running.</summary>
    public async Task StopAsync(CancellationToken stopping)
    {
        if (FindRunning() is not { } pid)
        {
            return;
        }

        using Process process = Process.GetProcessById(pid);
        Signals.Send(pid, Signals.Terminate);
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        limit.CancelAfter(TimeSpan.FromSeconds(10));
        try
        {
            // Poll /proc, because an adopted containerd is not a child of this process.
            while (Directory.Exists($"/proc/{pid}") && !IsZombie(pid))
            {
                await time.DelayAsync(TimeSpan.FromMilliseconds(20), limit.Token);
            }
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            Signals.Send(pid, Signals.Kill);
        }

        File.Delete(PidFile);
    }

    /// <summary>The id of the containerd process that runs with this cluster's configuration file; otherwise null.</summary>
    public int? FindRunning()
    {
        if (!File.Exists(PidFile) || !int.TryParse(File.ReadAllText(PidFile), out int pid))
        {
            return null;
        }

        try
        {
            return !IsZombie(pid) && File.ReadAllText($"/proc/{pid}/cmdline").Contains(ConfigFile, StringComparison.Ordinal)
                && ClusterMark.IsOf(layout, pid) ? pid : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    private static bool IsZombie(int pid)
    {
        try
        {
            string stat = File.ReadAllText($"/proc/{pid}/stat");
            return stat[(stat.LastIndexOf(')') + 2)..].StartsWith('Z');
        }
        catch (IOException)
        {
            return true;
        }
    }

    private static void Check(bool holds, string why, string next)
    {
        if (!holds)
        {
            throw new UpException(why, next);
        }
    }

    private async Task<bool> AnswersAsync(CancellationToken stopping)
    {
        if (!File.Exists(layout.ContainerdSocket))
        {
            return false;
        }

        using Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(layout.ContainerdSocket), stopping);
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private string LastLine()
    {
        string[] lines = File.Exists(LogFile) ? File.ReadAllLines(LogFile) : [];
        string? fault = lines.LastOrDefault(
            l => l.Contains("level=fatal") || l.Contains("level=error") || l.StartsWith("containerd:", StringComparison.Ordinal));
        return fault ?? lines.LastOrDefault() ?? "(its log is empty)";
    }

    private void WriteMirror(int port, bool offline)
    {
        // containerd falls back to the real registry when the mirror lacks an image, unless a server line overrides it.
        string folder = Path.Combine(layout.Containerd, "certs.d/_default");
        Directory.CreateDirectory(folder);
        UnsyncedFile.WriteText(Path.Combine(folder, "hosts.toml"), $"""
            {(offline ? $"server = \"http://127.0.0.1:{port}\"" : "")}
            [host."http://127.0.0.1:{port}"]
              capabilities = ["pull", "resolve"]

            """);
    }

    private void WriteCni(string podCidr, bool masquerade)
    {
        string folder = Path.Combine(layout.Cni, "net.d");
        Directory.CreateDirectory(folder);
        UnsyncedFile.WriteText(Path.Combine(folder, "10-kapell.conflist"), $$"""
            {
              "cniVersion": "0.4.0",
              "name": "kapell-{{layout.Id}}",
              "plugins": [
                {
                  "type": "bridge",
                  "bridge": "{{layout.Bridge}}",
                  "isGateway": true,
                  "isDefaultGateway": true,
                  "hairpinMode": true,
                  "ipMasq": {{(masquerade ? "true" : "false")}},
                  "ipam": {
                    "type": "host-local",
                    "dataDir": "{{layout.Cni}}/ipam",
                    "ranges": [[{ "subnet": "{{podCidr}}" }]]
                  }
                },
                { "type": "portmap", "capabilities": { "portMappings": true }, "snat": true }
              ]
            }
            """);
    }

    internal string Config(NodePrograms programs) => $"""
        version = 2
        root = "{layout.Containerd}/root"
        state = "{layout.RunDir}/state"
        disabled_plugins = [
          "io.containerd.internal.v1.tracing", "io.containerd.tracing.processor.v1.otlp", "io.containerd.snapshotter.v1.zfs",
          "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.aufs",
        ]

        [grpc]
          address = "{layout.ContainerdSocket}"
        [metrics]
          address = ""
        # Since 2.0 on by default, at one socket for the whole machine: it belongs to the machine's own containerd.
        [plugins."io.containerd.nri.v1.nri"]
          disable = true

        [plugins."io.containerd.grpc.v1.cri"]
          sandbox_image = "{ImageBuilder.PauseReference}"
          disable_tcp_service = true
          stream_server_address = "127.0.0.1"
          stream_server_port = "0"
          disable_apparmor = {(Directory.Exists("/sys/kernel/security/apparmor") ? "false" : "true")}
          restrict_oom_score_adj = {(HostFacts.MayLowerOomScore() ? "false" : "true")}
          enable_unprivileged_ports = true
          enable_unprivileged_icmp = true
          [plugins."io.containerd.grpc.v1.cri".registry]
            config_path = "{layout.Containerd}/certs.d"
          [plugins."io.containerd.grpc.v1.cri".containerd]
            snapshotter = "overlayfs"
            default_runtime_name = "runc"
            [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
              runtime_type = "io.containerd.runc.v2"
              [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
                SystemdCgroup = false
                BinaryName = "{programs.Runtime}"
          [plugins."io.containerd.grpc.v1.cri".cni]
            bin_dir = "{programs.CniFolder}"
            conf_dir = "{layout.Cni}/net.d"

        """;
}
