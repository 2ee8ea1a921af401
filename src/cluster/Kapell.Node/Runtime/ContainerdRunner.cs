using System.Diagnostics;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// Runs a private containerd for the cluster, with its own state, socket and configuration. It runs in its own session (setsid), so that
/// containers survive Ctrl-C and the exit of kapell. An instance that is still running is adopted.
/// </summary>
internal sealed class ContainerdRunner(ClusterLayout layout, TimeProvider time)
{
    /// <summary>Generous, because containerd reads all its containers first, and a failure ends it at once.</summary>
    public TimeSpan StartTimeout { get; init; } = TimeSpan.FromSeconds(90);

    public static string ConfigFileOf(ClusterLayout layout) => Path.Combine(layout.Containerd, "config.toml");

    private string ConfigFile => ConfigFileOf(layout);

    private string PidFile => Path.Combine(layout.Containerd, "containerd.pid");

    private string LogFile => Path.Combine(layout.Logs, "containerd.log");

    /// <param name="masquerade">True if the CNI bridge plugin masquerades pod egress. False if the component routes does that, or
    /// offline.</param>
    /// <returns>True if a running instance was adopted.</returns>
    public async Task<bool> StartAsync(NodePrograms programs, RuntimeSettings settings, int mirrorPort, string podCidr, bool masquerade,
        CancellationToken stopping)
    {
        Directory.CreateDirectory(layout.Containerd);
        Directory.CreateDirectory(layout.RunDir);
        ClusterMark.Ensure(layout);
        new RegistryHosts(layout, settings, mirrorPort).Write();
        if (settings.HasOwnNetwork)
        {
            WriteCni(podCidr, masquerade);
        }
        else
        {
            CopyMissingPlugins(programs);
        }

        ContainerdConfig wanted = new(layout, programs, settings);
        string config = wanted.Toml();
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

        byte[]? before = File.Exists(ConfigFile) ? await File.ReadAllBytesAsync(ConfigFile, stopping) : null;
        UnsyncedFile.Replace(ConfigFile, System.Text.Encoding.UTF8.GetBytes(config));
        try
        {
            await LaunchAsync(programs.Containerd, wanted.Variables, stopping);
            return false;
        }
        catch (UpException) when (before is not null)
        {
            UnsyncedFile.Replace(ConfigFile, before); // kapell down needs a containerd that starts
            throw;
        }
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
        await LaunchAsync(program, [], stopping);
        return true;
    }

    private async Task LaunchAsync(string program, Dictionary<string, string> variables, CancellationToken stopping)
    {
        File.Delete(layout.ContainerdSocket);
        CniRecords.DeleteEmpty(layout);
        long logged = File.Exists(LogFile) ? new FileInfo(LogFile).Length : 0;
        ProcessStartInfo start = new("/bin/sh", [
            "-c", "exec setsid \"$0\" --config \"$1\" >>\"$2\" 2>&1 </dev/null", program, ConfigFile, LogFile,
        ]);
        foreach ((string name, string value) in variables)
        {
            start.Environment[name] = value;
        }

        using Process process = ChildProcess.Start(start);
        UnsyncedFile.WriteText(PidFile, process.Id.ToString());
        long began = time.GetTimestamp();
        while (!await AnswersAsync(stopping))
        {
            Check(!process.HasExited, "containerd ended while starting: " + LastLine(), "see " + LogFile);
            Check(time.GetElapsedTime(began) < StartTimeout,
                $"containerd did not answer on {layout.ContainerdSocket} in {StartTimeout.TotalSeconds:0} s", "see " + LogFile);
            await time.DelayAsync(TimeSpan.FromMilliseconds(20), stopping);
        }

        // containerd goes on without a plugin whose settings are wrong, and a kubelet would wait for it in vain.
        using StreamReader log = new(new FileStream(LogFile, FileMode.Open, FileAccess.Read, FileShare.ReadWrite) { Position = logged });
        if (Array.Find((await log.ReadToEndAsync(stopping)).Split('\n'),
            static l => l.Contains("failed to load plugin", StringComparison.Ordinal)
            && l.Contains("io.containerd.grpc.v1.cri", StringComparison.Ordinal)) is { } refusal)
        {
            await StopAsync(stopping);
            throw new UpException("containerd cannot run pods: " + refusal, $"check --containerd-setting and --runtime; see {LogFile}");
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
            while (Signals.IsAlive(pid))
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
            return Signals.IsAlive(pid) && File.ReadAllText($"/proc/{pid}/cmdline").Contains(ConfigFile, StringComparison.Ordinal)
                && (!Environment.IsPrivilegedProcess || ClusterMark.IsOf(layout, pid)) ? pid : null; // only root sees a process's files
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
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

    private void WriteCni(string podCidr, bool masquerade)
    {
        string folder = Path.Combine(layout.Cni, "net.d");
        Directory.CreateDirectory(folder);
        UnsyncedFile.WriteText(Path.Combine(folder, "10-kapell.conflist"), $$"""
            {
              "cniVersion": "0.4.0",
              "name": "{{CniRecords.NetworkOf(layout)}}",
              "plugins": [
                {
                  "type": "bridge",
                  "bridge": "{{layout.Bridge}}",
                  "isGateway": true,
                  "isDefaultGateway": true,
                  "hairpinMode": true,
                  "mtu": {{HostFacts.PodMtu(DualStack.HasIpv6(podCidr))}},
                  "ipMasq": {{(masquerade ? "true" : "false")}},
                  "ipam": {
                    "type": "host-local",
                    "dataDir": "{{layout.Cni}}/ipam",
                    "ranges": [{{DualStack.Map(podCidr, static range => $"[{{ \"subnet\": \"{range}\" }}]")}}]
                  }
                },
                { "type": "portmap", "capabilities": { "portMappings": true }, "snat": true }
              ]
            }
            """);
    }

    /// <summary>Another CNI's installer brings only its own plugin, and expects the basic ones beside it.</summary>
    private static void CopyMissingPlugins(NodePrograms programs)
    {
        Directory.CreateDirectory(ContainerdConfig.UsualCniPlugins);
        Directory.CreateDirectory(ContainerdConfig.UsualCniSettings);
        foreach (string plugin in NodePackages.CniPlugins.Where(
            static p => !Path.Exists(Path.Combine(ContainerdConfig.UsualCniPlugins, p))))
        {
            DurableFile.Copy(Path.Combine(programs.CniFolder, plugin), Path.Combine(ContainerdConfig.UsualCniPlugins, plugin));
        }
    }
}
