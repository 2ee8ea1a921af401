using System.Diagnostics;
using System.Net.Sockets;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Machines;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// Runs a private containerd for the cluster, with its own state, socket and configuration. An instance that is still running is adopted.
/// </summary>
internal sealed class ContainerdRunner(ClusterLayout layout, TimeProvider time)
{
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(5), StopMax = TimeSpan.FromSeconds(10);
    private static readonly byte[] Http2Preface = [.. "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8, 0, 0, 0, 4, 0, 0, 0, 0, 0]; // empty SETTINGS
    private readonly Daemon _daemon = new NodeDaemons(layout).Containerd;
    private byte[]? _cniSettings; // null if another CNI provides the pod network

    /// <summary>Generous, because containerd reads all its containers first, and a failure ends it at once.</summary>
    public TimeSpan StartTimeout { get; init; } = TimeSpan.FromSeconds(90);

    /// <summary>Is called while no containerd runs.</summary>
    public Action? BeforeLaunch { get; init; }

    public static string ConfigFileOf(ClusterLayout layout) => Path.Combine(layout.Containerd, "config.toml");

    /// <summary>The steps that give containerd an empty folder. Nothing in it is the only copy of a volume or an imported image.</summary>
    public static string ResetAdvice(string folder)
    {
        string root = ShellText.Quote(Path.Combine(folder, "root"));
        return $"mv --backup=numbered -T {root} {root}.damaged, and start again. Images are then loaded or pulled anew; volumes stay";
    }

    private string ConfigFile => ConfigFileOf(layout);

    private string CniFile => Path.Combine(layout.Cni, "net.d", "10-kapell.conflist");

    private string LogFile => _daemon.LogFile;

    /// <param name="masquerade">True if the CNI bridge plugin masquerades pod egress. False if the component routes does that, or
    /// offline.</param>
    /// <returns>The watch that restarts containerd with these settings.</returns>
    public async Task<DaemonWatch> StartAsync(NodePrograms programs, RuntimeSettings settings, int mirrorPort, string podCidr,
        bool masquerade, TextWriter output, CancellationToken stopping)
    {
        Directory.CreateDirectory(layout.Containerd);
        Directory.CreateDirectory(layout.RunDir);
        ClusterMark.Ensure(layout);
        new RegistryHosts(layout, settings, mirrorPort).Write();
        if (settings.HasOwnNetwork)
        {
            _cniSettings = CniSettings(podCidr, masquerade);
            WriteCni(_cniSettings);
        }
        else
        {
            CopyMissingPlugins(programs);
        }

        ContainerdConfig wanted = new(layout, programs, settings);
        string config = wanted.Toml();
        Task RestartAsync(CancellationToken token)
        {
            DiskSpace.ReleaseRuntimeReserveIfFull(layout, hasPods: static () => true); // or containerd would drop its containers
            if (new FileInfo(ConfigFile) is not { Exists: true, Length: > 0 })
            {
                UnsyncedFile.Replace(ConfigFile, Encoding.UTF8.GetBytes(config));
            }

            return LaunchAsync(programs.Containerd, wanted.Variables, token);
        }

        DaemonWatch watch = new(_daemon, AnswersAsync, RestartAsync, time, output);
        bool sameConfig = File.Exists(ConfigFile) && await File.ReadAllTextAsync(ConfigFile, stopping) == config;
        if (FindRunning() is { } pid)
        {
            if (sameConfig && await AnswersAsync(stopping))
            {
                return watch;
            }

            await StopAsync(stopping);
            Check(FindRunning() is null, $"the containerd of this cluster (process {pid}) does not answer and does not stop",
                $"end it: kill -9 {pid}");
        }

        byte[]? before = File.Exists(ConfigFile) ? await File.ReadAllBytesAsync(ConfigFile, stopping) : null;
        UnsyncedFile.Replace(ConfigFile, Encoding.UTF8.GetBytes(config));
        try
        {
            await LaunchAsync(programs.Containerd, wanted.Variables, stopping);
            return watch;
        }
        catch (UpException) when (before is not null)
        {
            UnsyncedFile.Replace(ConfigFile, before); // kapell down needs a containerd that starts
            throw;
        }
    }

    /// <summary>Writes the pod network's settings again if their file is gone or empty, which makes the node NotReady.</summary>
    public void RestoreLostCniSettings()
    {
        if (_cniSettings is not null && new FileInfo(CniFile) is not { Exists: true, Length: > 0 })
        {
            WriteCni(_cniSettings);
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
        Array.ForEach(CniRecords.FindDamaged(layout), File.Delete);
        BeforeLaunch?.Invoke();
        Directory.CreateDirectory(layout.Logs);
        _daemon.TrimLog();
        long logged = File.Exists(LogFile) ? new FileInfo(LogFile).Length : 0;
        using Process process = _daemon.Start([program, "--config", ConfigFile], start =>
        {
            foreach ((string name, string value) in variables)
            {
                start.Environment[name] = value;
            }
        });
        long began = time.GetTimestamp();
        await UntilAsync(AnswersAsync);
        await RefuseWithoutCriAsync(logged, stopping);
        await UntilAsync(ListsPodsAsync); // it reads its containers only now, and ends if they contradict each other

        async Task UntilAsync(Func<CancellationToken, Task<bool>> isReady)
        {
            while (!await isReady(stopping))
            {
                if (process.HasExited)
                {
                    throw new UpException("containerd ended while starting: " + LastLine(logged),
                        $"see {LogFile}. If its database is damaged: {ResetAdvice(layout.Containerd)}");
                }

                Check(time.GetElapsedTime(began) < StartTimeout,
                    $"containerd did not answer on {layout.ContainerdSocket} in {StartTimeout.TotalSeconds:0} s", "see " + LogFile);
                await time.DelayAsync(TimeSpan.FromMilliseconds(20), stopping);
            }
        }
    }

    private async Task<bool> ListsPodsAsync(CancellationToken stopping) =>
        !OperatingSystem.IsLinux() || await new NodeRuntime("", layout.ContainerdSocket, time).SandboxesAsync(stopping) is not null;

    /// <summary>containerd goes on without a plugin whose settings are wrong, and a kubelet would wait for it in vain.</summary>
    private async Task RefuseWithoutCriAsync(long logged, CancellationToken stopping)
    {
        using StreamReader log = new(new FileStream(LogFile, FileMode.Open, FileAccess.Read, FileShare.ReadWrite) { Position = logged });
        if (Array.Find((await log.ReadToEndAsync(stopping)).Split('\n'), IsCriRefusal) is { } refusal)
        {
            await StopAsync(stopping);
            throw new UpException("containerd cannot run pods: " + refusal,
                $"check --containerd-setting and --runtime; see {LogFile}. If its database is damaged: {ResetAdvice(layout.Containerd)}");
        }
    }

    /// <summary>Stops containerd. The containers and their shims keep running.</summary>
    public Task StopAsync(CancellationToken stopping) => _daemon.StopAsync(StopMax, time, stopping);

    /// <summary>The id of the containerd process that runs with this cluster's configuration file; otherwise null.</summary>
    public int? FindRunning() =>
        File.Exists(_daemon.PidFile) || _daemon.MaySearch() ? _daemon.Find() : null; // the folder may be closed to this user

    private static void Check(bool holds, string why, string next)
    {
        if (!holds)
        {
            throw new UpException(why, next);
        }
    }

    public async Task<bool> AnswersAsync(CancellationToken stopping)
    {
        if (!File.Exists(layout.ContainerdSocket))
        {
            return false;
        }

        // The kernel accepts connections for a frozen process too, so wait for the server's first HTTP/2 frame.
        using Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        using CancellationTokenSource deadline = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        deadline.CancelAfter(AnswerMax);
        try
        {
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(layout.ContainerdSocket), deadline.Token);
            await socket.SendAsync(Http2Preface, deadline.Token);
            return await socket.ReceiveAsync(new byte[256], deadline.Token) > 0;
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            stopping.ThrowIfCancellationRequested();
            return false;
        }
    }

    /// <summary>The error that has ended containerd's last run; null if it has ended otherwise, as by a kill.</summary>
    public string? FatalError()
    {
        IEnumerable<string> log = File.Exists(LogFile) ? File.ReadLines(LogFile) : [];
        string last = log.LastOrDefault(static l => IsFatal(l) || l.Contains("starting containerd", StringComparison.Ordinal), "");
        return IsFatal(last) ? last : null;
    }

    private static bool IsFatal(string line) => line.Contains("level=fatal", StringComparison.Ordinal)
        || line.StartsWith("containerd:", StringComparison.Ordinal) || line.StartsWith("panic:", StringComparison.Ordinal)
        || IsCriRefusal(line);

    private static bool IsCriRefusal(string line) => line.Contains("failed to load plugin", StringComparison.Ordinal)
        && line.Contains("io.containerd.grpc.v1.cri", StringComparison.Ordinal);

    /// <param name="from">The log's length before this start. Earlier errors are of other runs.</param>
    private string LastLine(long from)
    {
        byte[] log = File.Exists(LogFile) ? File.ReadAllBytes(LogFile) : [];
        string[] lines = Encoding.UTF8.GetString(log.AsSpan((int)Math.Min(from, log.Length)))
            .Split('\n', StringSplitOptions.RemoveEmptyEntries);
        string? fault = lines.LastOrDefault(IsFatal) ?? lines.LastOrDefault(static l => l.Contains("level=error"));
        return fault ?? lines.LastOrDefault() ?? "(its log is empty)";
    }

    private void WriteCni(byte[] settings)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(CniFile)!);
        UnsyncedFile.Replace(CniFile, settings, DurableFile.Public);
    }

    private byte[] CniSettings(string podCidr, bool masquerade)
    {
        string settings = $$"""
            {
              "cniVersion": "0.4.0",
              "name": "{{layout.CniNetwork}}",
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
            """;
        return Encoding.UTF8.GetBytes(settings);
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
