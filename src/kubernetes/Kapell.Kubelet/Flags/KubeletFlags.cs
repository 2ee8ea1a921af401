using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Component.Logging;
using Kapell.Component.Settings;
using Kapell.Kubelet.Model;
using static Kapell.Kubelet.Flags.FlagText;

namespace Kapell.Kubelet.Flags;

/// <summary>
/// Declares and parses all of upstream's kubelet flags and KubeletConfiguration fields. Larger topics have their own classes.
/// </summary>
internal sealed class KubeletFlags
{
    private const int UpstreamOomScore = -999;

    private readonly FlagSet _flags = new("kubelet",
        "Runs the pods of one node over a CRI runtime and reports to the API server.\nIn brackets: a flag's field in the file of "
            + "--config.");

    private readonly FlagValue<string> _config, _configDir, _kubeconfig, _bootstrap, _certDir, _hostname, _nodeIp, _providerId, _cloud,
        _root, _lock, _endpoint, _imageEndpoint;

    private readonly FlagValue<IReadOnlyList<string>> _labels, _taints;
    private readonly FlagValue<bool> _rotate, _register, _failSwap, _failV1, _protectKernel;
    private readonly FlagValue<int> _qps, _burst, _images, _leaseSeconds, _oomScore;
    private readonly FlagValue<TimeSpan> _statusEvery, _reportEvery, _runtimeTimeout;
    private readonly PodFlags _pods;
    private readonly ServerFlags _server;
    private readonly ResourceFlags _resources;
    private readonly EvictionFlags _eviction;
    private readonly TracingFlags _tracing;

    public KubeletFlags()
    {
        SettingTable table = Table = new SettingTable(_flags);
        _config = table.String("config", "", "", "A KubeletConfiguration as YAML or JSON. Flags override it.");
        _configDir = table.String("config-dir", "", "", "A folder whose .conf files override --config, in the order of their names.");

        _flags.Group("API server");
        _kubeconfig = table.String("kubeconfig", "", "", "Path to a kubeconfig file. Without it only static pods run.");
        _bootstrap = table.String("bootstrap-kubeconfig", "", "",
            "While --kubeconfig is missing or expired: credentials with which to request a certificate and write that file.");
        _rotate = table.Bool("rotate-certificates", "rotateCertificates", false, "Renew the client certificate before it expires.");
        _certDir = table.String("cert-dir", "", "", "Folder for requested certificates; default pki under root-dir.");
        _qps = table.Int("kube-api-qps", "kubeAPIQPS", 0, "Requests a second, without the lease and the node's status; 0: no limit.");
        _burst = table.Int("kube-api-burst", "kubeAPIBurst", 100, "The burst size for --kube-api-qps.");

        _flags.Group("Node");
        _hostname = table.String("hostname-override", "", "", "The node's name instead of the host's.");
        _nodeIp = table.String("node-ip", "", "", "The node's address, or an IPv4 and an IPv6 one with a comma between; :: prefers IPv6.");
        _register = table.Bool("register-node", "registerNode", true, "Create the Node object if it is missing.");
        _labels = table.List("node-labels", "", [], "Labels to add when registering: key=value,...");
        _taints = table.List("register-with-taints", "registerWithTaints", [], "Taints to register with: key=value:effect,...",
            FieldForm.Taints);
        _providerId = table.String("provider-id", "providerID", "", "The machine's id at its provider, registered as spec.providerID.");
        _cloud = table.String("cloud-provider", "", "", "external: a cloud controller initializes the node and sets its addresses.");
        _statusEvery = table.Duration("node-status-update-frequency", "nodeStatusUpdateFrequency", TimeSpan.FromSeconds(10),
            "How often the node's status is computed, and sent if it changed.");
        _reportEvery = table.Duration("node-status-report-frequency", "nodeStatusReportFrequency", TimeSpan.FromMinutes(5),
            "How often an unchanged status is sent.");
        _leaseSeconds = table.Int("node-lease-duration-seconds", "nodeLeaseDurationSeconds", 40,
            "The duration of the node's lease; it is renewed after a quarter of it.");
        _images = table.Int("node-status-max-images", "nodeStatusMaxImages", 50, "How many images the status lists; -1: all.",
            FieldForm.Optional);

        _flags.Group("Machine and runtime");
        _root = table.String("root-dir", "", "/var/lib/kubelet", "Folder for volumes and other files of pods.");
        _lock = table.String("lock-file", "", "", "The kubelet waits until it holds the lock of this file.");
        _endpoint = table.String("container-runtime-endpoint", "containerRuntimeEndpoint", "unix:///run/containerd/containerd.sock",
            "The runtime's CRI socket.");
        _imageEndpoint = table.String("image-service-endpoint", "imageServiceEndpoint", "", "Another CRI socket for images.");
        _runtimeTimeout = table.Duration("runtime-request-timeout", "runtimeRequestTimeout", TimeSpan.FromMinutes(2),
            "The time limit of calls to the runtime, other than pulls.");
        _failSwap = table.Bool("fail-swap-on", "failSwapOn", false, "Do not start on a machine with swap.");
        _failV1 = table.Bool("fail-cgroupv1", "failCgroupV1", false, "Do not start on a machine with cgroups of version 1.");
        _protectKernel = table.Bool("protect-kernel-defaults", "protectKernelDefaults", false,
            "Do not start unless overcommit, panic and key limits of the kernel are what Kubernetes expects. They are never changed.");
        _oomScore = table.Int("oom-score-adj", "oomScoreAdj", UpstreamOomScore,
            "The kubelet's own OOM score, -1000 to 1000. The default applies only with --config.", FieldForm.Optional);

        (_pods, _server, _resources, _eviction, _tracing) = (new(table), new(table), new(table), new(table), new(table));
        Common = new CommonFlags(_flags, isControlPlane: false);
        foreach ((string field, string flag) in LoggingFlags.Fields.Where(f => _flags.EffectOf(f.Value) != FlagEffect.None))
        {
            table.Shared(flag, field);
        }

        UnusedSettings.Declare(table);
    }

    public CommonFlags Common { get; }

    public SettingTable Table { get; }

    /// <summary>A line for the log about each setting that was given and is unknown or has no effect.</summary>
    public List<string> Notes { get; } = [];

    public bool HelpWanted => _flags.HelpWanted;

    public string Help() => Table.Help();

    /// <exception cref="FlagException">A flag or configuration field is invalid.</exception>
    public KubeletOptions Parse(IReadOnlyList<string> args)
    {
        _flags.ParseFlagsOnly(args);
        foreach (Setting unused in Table.All.Where(s => s.Current is null && _flags.WasSet(s.Flag)))
        {
            SettingTable.Judge(unused, "--" + unused.Flag, _flags.TextOf(unused.Flag));
            Notes.AddRange(unused.Accepted is null ? [$"--{unused.Flag} has no effect: {unused.Reason}"] : []);
        }

        if (!HelpWanted)
        {
            new ConfigFiles(Table, Notes).Read(_config.Value, _configDir.Value);
        }

        return _tracing.Apply(_resources.Apply(_server.Apply(_pods.Apply(Node()))));
    }

    private KubeletOptions Node()
    {
        Require(_cloud.Value is "" or "external", $"--cloud-provider={_cloud.Value} is refused: upstream too has only external");
        Require(_bootstrap.Value.Length == 0 || _kubeconfig.Value.Length > 0,
            "--bootstrap-kubeconfig needs --kubeconfig, the file to write");
        Require(_oomScore.Value is >= -1000 and <= 1000, "--oom-score-adj must be from -1000 to 1000");
        Require(_leaseSeconds.Value > 0, "--node-lease-duration-seconds must be more than 0");
        Require(_qps.Value >= 0 && _burst.Value >= 0, "--kube-api-qps and --kube-api-burst must not be negative");
        Require(_root.Value.Length > 0, "--root-dir must not be empty");
        string root = Path.GetFullPath(_root.Value);
        return new KubeletOptions
        {
            NodeName = (_hostname.Value.Length > 0 ? _hostname.Value : Dns.GetHostName()).Trim().ToLowerInvariant(),
            NodeIps = NodeIps(_nodeIp.Value), RootDir = root, PodLogsDir = "", RuntimeEndpoint = _endpoint.Value,
            ImageEndpoint = _imageEndpoint.Value, RuntimeTimeout = Positive("runtime-request-timeout", _runtimeTimeout.Value),
            Api = new ApiAccess
            {
                Kubeconfig = _kubeconfig.Value, BootstrapKubeconfig = _bootstrap.Value, RotatesCertificate = _rotate.Value,
                CertificateDir = _certDir.Value.Length > 0 ? Path.GetFullPath(_certDir.Value) : Path.Combine(root, "pki"),
                Qps = _qps.Value, Burst = _burst.Value > 0 ? _burst.Value : 100,
            },
            Version = Common.Version.GitVersion, RegisterNode = _register.Value, NodeLabels = Pairs("node-labels", _labels.Value),
            Taints = [.. _taints.Value.Select(Taint)],
            ProviderId = _providerId.Value, HasCloudController = _cloud.Value == "external", NodeIpFlag = _nodeIp.Value,
            StatusEvery = Positive("node-status-update-frequency", _statusEvery.Value),
            ReportEvery = Positive("node-status-report-frequency", _reportEvery.Value),
            LeaseInterval = TimeSpan.FromSeconds(_leaseSeconds.Value) / 4,
            StatusImagesMax = _images.Value < 0 ? int.MaxValue : _images.Value,
            LockFile = _lock.Value, RefusesSwap = _failSwap.Value, RefusesCgroupV1 = _failV1.Value, ChecksKernel = _protectKernel.Value,

            // The default applies only with --config: otherwise the kubelet may share its process with other components.
            OomScore = _flags.WasSet("oom-score-adj") || _config.Value.Length > 0 ? _oomScore.Value : null,
            Eviction = _eviction.Eviction(), Garbage = _eviction.Garbage(),
        };
    }

    private static (string, string, string) Taint(string text)
    {
        string[] halves = text.Split(':');
        Require(halves.Length == 2 && halves[1] is "NoSchedule" or "PreferNoSchedule" or "NoExecute", $"invalid taint spec: {text}");
        string[] pair = halves[0].Split('=', 2);
        return (pair[0], pair.Length > 1 ? pair[1] : "", halves[1]);
    }

    // The default node IP is the first address of an interface that is up and has a gateway, or else loopback.
    private static string[] NodeIps(string flag)
    {
        if (flag is not ("" or "::" or "0.0.0.0"))
        {
            string[] given = flag.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
            foreach (string ip in given)
            {
                Require(IPAddress.TryParse(ip, out _), $"--node-ip: \"{ip}\" is not an IP address");
            }

            return given;
        }

        AddressFamily preferred = flag == "::" ? AddressFamily.InterNetworkV6 : AddressFamily.InterNetwork;
        IPAddress? found = NetworkInterface.GetAllNetworkInterfaces()
            .Where(n => n.OperationalStatus == OperationalStatus.Up && n.GetIPProperties().GatewayAddresses.Count > 0)
            .SelectMany(n => n.GetIPProperties().UnicastAddresses).Select(a => a.Address).Where(a => !a.IsIPv6LinkLocal)
            .OrderBy(a => a.AddressFamily != preferred).FirstOrDefault();
        return [(found ?? IPAddress.Loopback).ToString()];
    }
}
