using System.Text.Json.Nodes;
using Kapell.TestKit;

namespace Kapell.Differential.Harness;

/// <summary>An empty control plane of Kapell or of upstream, as processes on loopback.</summary>
internal sealed class ControlPlane : IAsyncDisposable
{
    /// <summary>The feature gates that 1.37 has on and 1.34 has off.</summary>
    public static readonly IReadOnlyList<string> NewerGates =
    [
        "ClearingNominatedNodeNameAfterBinding", "ContainerRestartRules", "DeploymentReplicaSetTerminatingReplicas",
        "DRAConsumableCapacity", "DRADeviceTaints", "DRAExtendedResource", "EnvFiles", "HostnameOverride", "HPAConfigurableTolerance",
        "HPAScaleToZero", "ImageVolume", "MaxUnavailableStatefulSet", "MutableCSINodeAllocatableCount", "PodTopologyLabelsAdmission",
        "RelaxedServiceNameValidation", "ResourceHealthStatus", "SELinuxMount", "StrictIPCIDRValidation",
    ];

    private readonly TestFolder _folder = new();
    private readonly Stack<TestProcess> _processes = [];
    private readonly string _token = Guid.NewGuid().ToString("N");
    private readonly int _port = Ports.Next();

    private ControlPlane(Side side)
    {
        Side = side;
        Certificates.WriteTo(_folder);
        _folder.Write("tokens.csv", $"{_token},admin,admin,system:masters\n");
        Kubeconfig = _folder.Write("kubeconfig", KubeconfigJson().ToJsonString());
        Client = new ApiClient(Url, CaFile, _token);
    }

    /// <summary>The flag that switches <see cref="NewerGates"/> on.</summary>
    public static string GatesFlag => "--feature-gates=" + string.Join(',', NewerGates.Select(static gate => gate + "=true"));

    public Side Side { get; }

    public string Url => $"https://127.0.0.1:{_port}";

    public string CaFile => _folder.PathOf("ca.crt");

    /// <summary>The path of the administrator's kubeconfig.</summary>
    public string Kubeconfig { get; }

    /// <summary>The administrator's client.</summary>
    public ApiClient Client { get; }

    /// <summary>Starts the components and waits for the API server. Skips the test if upstream's programs are missing.</summary>
    public static async Task<ControlPlane> StartAsync(Side side, ControlPlaneOptions? options = null)
    {
        Programs.Upstream("kube-apiserver");
        ControlPlane plane = new(side);
        try
        {
            await plane.StartComponentsAsync(options ?? new ControlPlaneOptions());
            return plane;
        }
        catch
        {
            await plane.DisposeAsync();
            throw;
        }
    }

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        while (_processes.TryPop(out TestProcess? process))
        {
            await process.DisposeAsync();
        }

        _folder.Dispose();
    }

    private async Task StartComponentsAsync(ControlPlaneOptions options)
    {
        string store = $"http://127.0.0.1:{Ports.Next()}";
        string peer = $"http://127.0.0.1:{Ports.Next()}";
        Start("etcd",
        [
            "--data-dir=store", $"--listen-client-urls={store}", $"--advertise-client-urls={store}", $"--listen-peer-urls={peer}",
            $"--initial-advertise-peer-urls={peer}", $"--initial-cluster=default={peer}", "--unsafe-no-fsync",
        ]);

        string[] gates = Side == Side.Upstream ? [GatesFlag] : [];
        TestProcess server = Start("kube-apiserver",
        [
            $"--etcd-servers={store}", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", $"--secure-port={_port}",
            "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16", "--allow-privileged=true", "--cert-dir=certs",
            "--tls-cert-file=server.crt", "--tls-private-key-file=server.key", "--client-ca-file=ca.crt", "--token-auth-file=tokens.csv",
            "--kubelet-client-certificate=server.crt", "--kubelet-client-key=server.key", "--authorization-mode=Node,RBAC",
            "--service-account-issuer=https://kubernetes.default.svc", "--service-account-signing-key-file=sa.key",
            "--service-account-key-file=sa.pub", .. gates, .. options.ApiServer,
        ]);
        await server.UntilAsync(IsReadyAsync);

        string[] common =
        [
            $"--kubeconfig={Kubeconfig}", "--secure-port=0", "--leader-elect=false", "--kube-api-qps=300", "--kube-api-burst=500",
        ];
        if (options.ControllerManager is { } managerFlags)
        {
            Start("kube-controller-manager",
            [
                .. common, "--use-service-account-credentials=true", "--service-account-private-key-file=sa.key", "--root-ca-file=ca.crt",
                "--cluster-signing-cert-file=ca.crt", "--cluster-signing-key-file=ca.key", .. gates, .. managerFlags,
            ]);
        }

        if (options.Scheduler is { } schedulerFlags)
        {
            // With the gates, the scheduler would wait for an alpha API that is not served.
            Start("kube-scheduler", [.. Side == Side.Upstream ? RetryingAfterASecond() : common, .. schedulerFlags]);
        }
    }

    // Upstream's scheduler keeps claims in two caches. If it retries a pod at once when its claim appears, a busy machine has filled only
    // one, and the pod keeps the reason SchedulerError. The back-off must not grow: it would change the order of pods in a later step.
    private string[] RetryingAfterASecond()
    {
        JsonObject configuration = new()
        {
            ["apiVersion"] = "kubescheduler.config.k8s.io/v1",
            ["kind"] = "KubeSchedulerConfiguration",
            ["clientConnection"] = new JsonObject { ["kubeconfig"] = Kubeconfig, ["qps"] = 300, ["burst"] = 500 },
            ["leaderElection"] = new JsonObject { ["leaderElect"] = false },
            ["podMaxBackoffSeconds"] = 1,
        };
        string file = _folder.Write("scheduler.json", configuration.ToJsonString());
        return [$"--config={file}", "--secure-port=0", "--feature-gates=SchedulerPopFromBackoffQ=false"];
    }

    private TestProcess Start(string program, string[] flags)
    {
        string command = program.Replace("kube-", "", StringComparison.Ordinal);
        TestProcess process = Side == Side.Upstream
            ? TestProcess.Start(Programs.Upstream(program), flags, folder: _folder.Path)
            : TestProcess.Start(Programs.Kapell, [command, .. flags], folder: _folder.Path, name: $"kapell-{command}");
        _processes.Push(process);
        return process;
    }

    private async Task<bool> IsReadyAsync()
    {
        try
        {
            return (await Client.GetAsync("/readyz")).IsSuccess && (await Client.GetAsync("/api/v1/namespaces/default")).IsSuccess;
        }
        catch (HttpRequestException e) when (e.HttpRequestError == HttpRequestError.ConnectionError)
        {
            return false;
        }
    }

    private JsonObject KubeconfigJson()
    {
        static JsonArray Named(string field, JsonObject value) => new(new JsonObject { ["name"] = "test", [field] = value });

        return new JsonObject
        {
            ["apiVersion"] = "v1",
            ["kind"] = "Config",
            ["clusters"] = Named("cluster", new JsonObject { ["server"] = Url, ["certificate-authority"] = CaFile }),
            ["users"] = Named("user", new JsonObject { ["token"] = _token }),
            ["contexts"] = Named("context", new JsonObject { ["cluster"] = "test", ["user"] = "test" }),
            ["current-context"] = "test",
        };
    }
}
