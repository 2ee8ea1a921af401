using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Kapell.Network.LoadBalancer;

namespace Kapell.Cluster.Objects;

/// <summary>Finds the Services whose clients reach no pod, although one is ready.</summary>
/// <param name="slices">The EndpointSlices, listed after the pods.</param>
internal sealed class UnreachableServices(
    IEnumerable<KubeObject> nodes, IEnumerable<KubeObject> pods, IEnumerable<KubeObject> slices, DateTimeOffset now)
{
    /// <summary>Within this time, a controller may not have seen a new Service or a pod that has become ready.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromMinutes(1);

    private readonly ILookup<string, string> _nodesByAddress = nodes
        .SelectMany(static node => node.Status.Items("addresses").Select(own => (Address: own.Text("address"), node.Name)))
        .ToLookup(static own => own.Address, static own => own.Name);

    private readonly ILookup<string, KubeObject> _readyPodsByNamespace =
        pods.Where(static pod => pod.IsReady() && !pod.IsDeleting && !ClaimGroup.HasFinished(pod)).ToLookup(static pod => pod.Namespace);

    private readonly ILookup<ObjectKey, KubeObject> _slicesByService =
        slices.ToLookup(static slice => new ObjectKey(slice.Namespace, slice.Labels.GetValueOrDefault("kubernetes.io/service-name", "")));

    public IEnumerable<ProblemException> Among(IEnumerable<KubeObject> services) =>
        from service in services
        where !service.IsDeleting && IsLongAgo(service.Metadata.Text("creationTimestamp"))
        let found = Explain(service)
        where found is not null
        select new ProblemException(VisibleText.Line($"the Service {service.Key} {found.Value.Why}"), VisibleText.Line(found.Value.Next));

    private static bool HasFamilyOf(KubeObject service, string address) =>
        service.Spec.Items("ipFamilies").Any(family => family.GetString() == (address.Contains(':') ? "IPv6" : "IPv4"));

    private static IEnumerable<string> AddressesOf(KubeObject service, KubeObject[] pods) => pods
        .SelectMany(static pod => pod.Status.Items("podIPs")).Select(static entry => entry.Text("ip"))
        .Where(address => HasFamilyOf(service, address));

    private (string Why, string Next)? Explain(KubeObject service)
    {
        bool isBalanced = service.Spec.Text("type") == "LoadBalancer";
        string[] shown = [.. service.Status.Get("loadBalancer").Items("ingress").Select(static entry => entry.Text("ip"))];
        if (isBalanced && shown.Length == 0 && service.Condition(NodeBalancer.AddressLost).Text("message") is { Length: > 0 } taken)
        {
            return ($"has lost its address, because {taken} is taken", "free that port, or give the Service another one");
        }

        KubeObject[] ready = ReadyPodsOf(service);
        KubeObject[] settled = Array.FindAll(ready, pod => IsLongAgo(pod.Condition("Ready").Text("lastTransitionTime")));
        if (!AddressesOf(service, settled).Any())
        {
            return null;
        }

        IEnumerable<string?> listed = _slicesByService[service.Key].SelectMany(static slice => slice.Root.Items("endpoints"))
            .Where(static endpoint => endpoint.Get("conditions").Bool("ready", absent: true))
            .SelectMany(static endpoint => endpoint.Items("addresses")).Select(static address => address.GetString());
        if (!listed.Intersect(AddressesOf(service, ready)).Any())
        {
            return ("leads to none of its ready pods, because its EndpointSlices are outdated",
                "kapell logs controller-manager names what refuses them, such as an admission policy; exempt EndpointSlices from that");
        }

        string[] entries = [.. shown.SelectMany(address => _nodesByAddress[address]).Distinct()];
        if (isBalanced && service.Spec.Text("externalTrafficPolicy") == "Local" && entries.Length > 0
            && !ready.Any(pod => entries.Contains(pod.Spec.Text("nodeName"))))
        {
            return ($"has externalTrafficPolicy Local, and no ready pod on {string.Join(" or ", entries)}, where its address is",
                $"give its pods a nodeSelector for that node; or kubectl patch service {service.Name} --namespace {service.Namespace} "
                    + """-p '{"spec": {"externalTrafficPolicy": "Cluster"}}', which hides the clients' addresses""");
        }

        return null;
    }

    /// <summary>The controllers leave out the pods of a deleted node, which look ready until they are collected.</summary>
    private KubeObject[] ReadyPodsOf(KubeObject service)
    {
        IReadOnlyDictionary<string, string> selector = service.Spec.TextMap("selector");
        return selector.Count == 0 || service.Spec.Text("type") == "ExternalName" ? []
            : [.. _readyPodsByNamespace[service.Namespace].Where(pod =>
                selector.All(label => pod.Labels.GetValueOrDefault(label.Key) == label.Value)
                && _nodesByAddress[pod.Status.Text("hostIP")].Contains(pod.Spec.Text("nodeName")))];
    }

    /// <summary>A time in the future is from before the clock was set back.</summary>
    private bool IsLongAgo(string time) => KubeTime.TryParse(time, out DateTimeOffset at) && (now - at).Duration() >= Grace;
}
