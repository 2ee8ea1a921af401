using Kapell.Machinery;
using Kapell.Network.Proxy;

namespace Kapell.Network.Policies;

/// <summary>A pod with the fields that policies refer to, each read at most once.</summary>
internal sealed class PolicyPod(KubeObject pod, IpFamily family, LocalPods local)
{
    public KubeObject Object => pod;

    /// <summary>The pod's addresses of this family.</summary>
    public string[] Addresses => field ??= [.. local.AddressesOf(pod).Where(address => IpFamily.Of(address) == family)];

    public ILookup<string, long> NamedPorts => field ??= pod.Spec.Items("containers").SelectMany(static c => c.Items("ports"))
        .Where(static p => p.Has("name")).ToLookup(static p => p.Text("name"), static p => p.Long("containerPort"));
}

/// <summary>The pods that the peers of one direction can select.</summary>
internal sealed class PolicyPods(PolicyPod[] all, Func<string, IReadOnlyDictionary<string, string>> namespaceLabels)
{
    public PolicyPod[] All => all;

    public ILookup<string, PolicyPod> ByNamespace => field ??= all.ToLookup(static p => p.Object.Namespace);

    public Func<string, IReadOnlyDictionary<string, string>> NamespaceLabels => namespaceLabels;
}
