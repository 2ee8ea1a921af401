using System.Collections.Concurrent;
using System.Net;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Core.Certificates;
using Kapell.Machinery;

namespace Kapell.Controllers.Certificates;

/// <summary>
/// Approves a kubelet's serving certificate request if all names in it belong to its node. Upstream leaves this to administrators. Other
/// requests stay pending, with an event that gives the reason.
/// </summary>
internal sealed class KubeletServingApprover : IReconciler<ObjectKey>
{
    public const string ControllerName = "kubelet-serving-approver";
    private static readonly TimeSpan RightsPeriod = TimeSpan.FromSeconds(30);
    private static readonly ObjectKey ApiServerService = new("default", "kubernetes");
    private readonly ConcurrentDictionary<ObjectKey, string> _pending = []; // the reason in each pending request's last event
    private readonly KubeClient _client;
    private readonly EventRecorder _events;
    private readonly Informer _requests;
    private readonly Informer _nodes;
    private readonly Informer _slices, _serviceObjects, _pods;
    private readonly KubeClient _reader;
    private readonly IReadOnlyList<IPNetwork> _services;
    private readonly TimeProvider _time;

    private KubeletServingApprover(ControllerContext context, WorkQueue<ObjectKey> queue)
    {
        _client = context.ClientFor("certificate-controller");
        _events = context.RecorderFor(ControllerName, _client);
        _services = context.Options.ServiceCidrs;
        _time = context.Time;
        _requests = context.Informers.For(Resources.CertificateSigningRequests);
        _nodes = context.Informers.For(Resources.Nodes);
        _slices = context.Informers.For(Resources.EndpointSlices);
        _serviceObjects = context.Informers.For(Resources.Services);
        _pods = context.Informers.For(Resources.Pods);
        _reader = context.RootClientFor(ControllerName);
        _requests.AddHandler(InformerHandler.ForAll(r => queue.Add(r.Key)));
        _nodes.AddHandler(InformerHandler.ForAll(_ =>
        {
            // A node may register or get its address after its request, so recheck the pending requests.
            foreach (ObjectKey waiting in _pending.Keys)
            {
                queue.Add(waiting);
            }
        }));
    }

    public string Name => ControllerName;

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        KubeletServingApprover c = new(context, queue);
        return new QueueController<ObjectKey>(c, queue, 1, [c._requests, c._nodes, c._slices, c._serviceObjects, c._pods],
            context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_requests.Get(key) is not { } csr || !csr.IsUndecided() || csr.Signer() != Signers.KubeletServing
            || csr.Request() is not { } request)
        {
            _pending.TryRemove(key, out _);
            return ReconcileResult.Done;
        }

        _pending.TryAdd(key, ""); // before the nodes are read, so that a concurrent node change requeues the request
        ReconcileResult result = ReconcileResult.Done;
        string? fault = new ServingNames(_nodes.List(), _services, ApiServers(), await ServedAsync(cancellation), OwnerOf).FaultOf(csr,
            request);
        if (fault is null)
        {
            try
            {
                await _client.ApproveAsync(csr, "Auto approving kubelet serving certificate: all names in it are the node's own.",
                    _time.GetUtcNow(), cancellation);
            }
            catch (StatusException e) when (e.Code == 403)
            {
                fault = e.Message;
                result = ReconcileResult.After(RightsPeriod); // the approve permission may be granted later
            }
        }

        if (fault is not null && _pending.GetValueOrDefault(key) != fault)
        {
            _pending[key] = fault;
            _events.Warning(csr, "NotApproved", $"Not approved automatically: {fault}");
        }

        return result;
    }

    private async Task<IReadOnlySet<string>> ServedAsync(CancellationToken cancellation)
    {
        try
        {
            return ServedNames.Of(await _reader.GetAsync(Resources.ConfigMaps, ServedNames.Key, cancellation));
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return new HashSet<string>(); // upstream's API server does not write this ConfigMap
        }
    }

    /// <summary>Describes the Service or pod that uses this name or address; null if it is unused.</summary>
    private string? OwnerOf(string nameOrAddress)
    {
        KubeObject? service = _serviceObjects.List()
            .FirstOrDefault(s => s.Name == nameOrAddress || $"{s.Name}.{s.Namespace}" == nameOrAddress
                || AddressesOf(s).Contains(nameOrAddress));
        KubeObject? pod = service is not null ? null
            : _pods.List().FirstOrDefault(
                p => !p.Spec.Bool("hostNetwork") && p.Status.Items("podIPs").Any(i => i.Text("ip") == nameOrAddress));
        return service is not null ? $"service {service.Key}" : pod is not null ? $"pod {pod.Key}" : null;
    }

    private static IEnumerable<string> AddressesOf(KubeObject service) =>
    [
        .. service.Spec.Items("clusterIPs").Select(static a => a.ToString()),
        .. service.Spec.Items("externalIPs").Select(static a => a.ToString()),
        .. service.Status.Get("loadBalancer").Items("ingress").SelectMany(static i => (string[])[i.Text("ip"), i.Text("hostname")]),
    ];

    private HashSet<IPAddress> ApiServers() =>
    [
        .. _slices.List().Where(
            static s => s.Namespace == ApiServerService.Namespace
                && s.Labels.GetValueOrDefault("kubernetes.io/service-name") == ApiServerService.Name)
            .SelectMany(static s => s.Root.Items("endpoints")).SelectMany(static e => e.Items("addresses"))
            .Select(static a => IPAddress.TryParse(a.ToString(), out IPAddress? ip) ? ServingNames.Plain(ip) : IPAddress.None),
    ];
}
