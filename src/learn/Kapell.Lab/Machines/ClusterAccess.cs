using System.Diagnostics;
using System.Net;
using System.Runtime.Versioning;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Client;
using Kapell.Etcd.Client;
using Kapell.Lab.Links;
using Kapell.Lab.Processes;
using Kapell.Machinery;
using Kapell.Machines;
using Kapell.Storage;
using MachineClock = Kapell.Machines.MachineClock;

namespace Kapell.Lab.Machines;

/// <summary>Gives clients on the host access to a cluster lab: forwarded loopback ports, and credentials in the lab's folder.</summary>
[SupportedOSPlatform("linux")]
internal sealed partial class ClusterAccess(string folder, string executable, TimeProvider time) : IAsyncDisposable
{
    private const int ApiPort = 6443;
    private const int StorePort = 2379;
    private const string Inside = "/var/lib/kapell/";
    private static readonly string[] StoreFiles = ["etcd-ca.crt", "apiserver-etcd-client.crt", "apiserver-etcd-client.key"];
    private readonly SortedDictionary<string, LoopbackForwarder> _stores = new(StringComparer.Ordinal); // by machine
    private LoopbackForwarder? _api;
    private LabProcess? _balancer;

    /// <summary>The environment that points <c>kubectl</c> and <c>etcdctl</c> on the host at the cluster.</summary>
    public IReadOnlyDictionary<string, string> Environment => new Dictionary<string, string>
    {
        ["KUBECONFIG"] = PathOf("kubeconfig"),
        ["ETCDCTL_API"] = "3", ["ETCDCTL_ENDPOINTS"] = string.Join(',', _stores.Values.Select(UrlOf)),
        ["ETCDCTL_CACERT"] = PathOf(StoreFiles[0]), ["ETCDCTL_CERT"] = PathOf(StoreFiles[1]), ["ETCDCTL_KEY"] = PathOf(StoreFiles[2]),
    };

    /// <summary>The environment for commands inside a machine. Only servers have the admin and store credentials.</summary>
    public IReadOnlyDictionary<string, string> EnvironmentInside(bool isServer)
    {
        Dictionary<string, string> all = new()
        {
            ["HOME"] = "/tmp", ["PATH"] = $"{NamespaceMachine.Programs}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            [MachineClock.Variable] = NamespaceMachine.ClockFile,
        };
        if (isServer)
        {
            all["KUBECONFIG"] = Inside + "kubeconfig";
            (all["ETCDCTL_API"], all["ETCDCTL_ENDPOINTS"]) = ("3", $"https://127.0.0.1:{StorePort}");
            (all["ETCDCTL_CACERT"], all["ETCDCTL_CERT"], all["ETCDCTL_KEY"]) = (Inside + "pki/" + StoreFiles[0],
                Inside + "pki/" + StoreFiles[1], Inside + "pki/" + StoreFiles[2]);
        }

        else
        {
            // On a worker, kubectl uses the kubelet's credentials, and etcdctl has no access to the store.
            all["KUBECONFIG"] = Inside + "conf/kubelet.kubeconfig";
            (all["ETCDCTL_ENDPOINTS"], all["ETCDCTL_CACERT"], all["ETCDCTL_CERT"], all["ETCDCTL_KEY"]) = ("", "", "", "");
        }

        return all;
    }

    /// <summary>
    /// Forwards ports to a server and copies its credentials. Called after each server start; the host ports stay the same.
    /// </summary>
    /// <param name="servers">All planned servers. With more than one, clients go through an API server balancer.</param>
    public void Open(NetworkSpace clients, Machine server, IReadOnlyList<Machine> servers)
    {
        if (!_stores.ContainsKey(server.Name))
        {
            // Connect through the machine's own loopback, where the store also listens, so that partitions do not affect clients.
            LoopbackForwarder store = new(server.Network) { Target = new IPEndPoint(IPAddress.Loopback, StorePort) };
            store.Open();
            _stores[server.Name] = store;
        }

        IPEndPoint api = servers.Count == 1 ? new IPEndPoint(IPAddress.Parse(server.Address), ApiPort)
            : new IPEndPoint(IPAddress.Loopback, ApiPort);
        if (servers.Count > 1)
        {
            // The balancer may read both files at any time.
            string addresses = string.Concat(servers.Select(static s => $"{new IPEndPoint(IPAddress.Parse(s.Address), ApiPort)}\n"));
            UnsyncedFile.Replace(PathOf("ca.crt"), File.ReadAllBytes(Path.Combine(server.Disk.Path, "data", "pki", "ca.crt")));
            UnsyncedFile.Replace(PathOf("servers"), Encoding.UTF8.GetBytes(addresses));
            _balancer ??= new LabProcess(folder, "apiserver-balancer", new ProcessStartInfo("nsenter",
                [$"--net={clients.File}", executable, "apiserver-balancer", $"--listen={api}", $"--servers-file={PathOf("servers")}",
                    $"--certificate-authority={PathOf("ca.crt")}"]));
        }

        if (_api is null)
        {
            _api = new LoopbackForwarder(clients) { Target = api };
            _api.Open();
        }

        _api.Target = api;
        CopyFiles(server);
    }

    /// <summary>Copies the kubeconfig and store credentials from a server's disk, because the cluster may have rotated them.</summary>
    public void CopyFiles(Machine server)
    {
        string data = Path.Combine(server.Disk.Path, "data");
        foreach (string file in StoreFiles)
        {
            UnsyncedFile.Copy(Path.Combine(data, "pki", file), PathOf(file));
        }

        UnsyncedFile.Replace(PathOf("ca.crt"), File.ReadAllBytes(Path.Combine(data, "pki", "ca.crt"))); // for the balancer
        string inside = File.ReadAllText(Path.Combine(data, "kubeconfig"));
        UnsyncedFile.WriteText(PathOf("kubeconfig"), ServerLine().Replace(inside, $"server: https://127.0.0.1:{_api!.Port}"),
            DurableFile.Private); // see Open
    }

    /// <summary>Reads the status of a machine's store member; null if it does not answer.</summary>
    public async Task<EtcdStatus?> MemberAsync(string machine, TimeSpan patience, CancellationToken cancellation) =>
        !_stores.TryGetValue(machine, out LoopbackForwarder? store) ? null
        : await EtcdStatus.ReadAsync(new EtcdClientOptions
        {
            Endpoints = [UrlOf(store)], CallTimeout = patience, CaFile = PathOf(StoreFiles[0]), CertFile = PathOf(StoreFiles[1]),
            KeyFile = PathOf(StoreFiles[2]),
        }, time, cancellation);

    /// <summary>Deletes the Node of a machine whose disk was wiped, as an operator would before the machine rejoins.</summary>
    public async Task ForgetNodeAsync(string name, CancellationToken cancellation)
    {
        using KubeClient api = new(Kubeconfig.LoadRestConfig(PathOf("kubeconfig")), time);
        try
        {
            await api.DeleteAsync(Resources.Nodes, new ObjectKey("", name), new DeleteOptions(), cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The machine never joined, so it has no Node.
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException)
        {
            throw new LabException($"the old node {name} could not be deleted: {e.GetBaseException().Message}", "kapell lab status");
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (LoopbackForwarder gate in _stores.Values.Append(_api).OfType<LoopbackForwarder>())
        {
            await gate.DisposeAsync();
        }

        if (_balancer is not null)
        {
            await _balancer.KillAsync();
            _balancer.Dispose();
        }

        _stores.Clear();
        (_api, _balancer) = (null, null);
    }

    /// <summary>Returns each Node's name and whether it is Ready; empty if no API server answers.</summary>
    public async Task<Dictionary<string, bool>> NodesAsync(TimeSpan patience, CancellationToken cancellation)
    {
        if (_api is null)
        {
            return [];
        }

        using CancellationTokenSource late = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        late.CancelAfter(patience);
        using KubeClient api = new(Kubeconfig.LoadRestConfig(PathOf("kubeconfig")), time);
        try
        {
            KubeList nodes = await api.ListAsync(Resources.Nodes, "", late.Token);
            return nodes.Items.ToDictionary(
                static n => n.Name, static n => n.Status.Items("conditions")
                    .Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True"), StringComparer.Ordinal);
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or JsonException
            || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            return [];
        }
    }

    private static string UrlOf(LoopbackForwarder store) => $"https://127.0.0.1:{store.Port}";

    private string PathOf(string file) => Path.Combine(folder, file);

    [GeneratedRegex(@"server: \S+")]
    private static partial Regex ServerLine();
}
