using System.Text.Json;
using Kapell.Machinery;
using Kapell.Network.Proxy;

namespace Kapell.Network.Policies;

/// <summary>A sandbox on this node, with the addresses that the CNI has given it.</summary>
internal sealed record Sandbox(ObjectKey Pod, string Uid, string[] Addresses)
{
    /// <summary>True for a static pod, whose UID is a hash. Its mirror pod has another UID, or is missing.</summary>
    public bool IsStatic => !Guid.TryParseExact(Uid, "D", out _);

    /// <summary>Reads a result in libcni's cache.</summary>
    /// <exception cref="JsonException">The file is being written, or a power cut has torn it.</exception>
    public static Sandbox Parse(byte[] result)
    {
        JsonElement cached = JsonElement.Parse(result);
        string Argument(string name) => cached.Items("cniArgs")
            .Where(pair => pair.ValueKind == JsonValueKind.Array && pair.GetArrayLength() == 2 && pair[0].ToString() == name)
            .Select(static pair => pair[1].ToString()).FirstOrDefault("");
        string[] addresses = NftAddress.All(cached.Get("result").Items("ips").Select(static ip => ip.Text("address").Split('/')[0]));
        return new Sandbox(new ObjectKey(Argument("K8S_POD_NAMESPACE"), Argument("K8S_POD_NAME")), Argument("K8S_POD_UID"), addresses);
    }
}

/// <summary>
/// The addresses of this node's pods. A pod's status gets its address only after its containers have started, and only while an API
/// server answers. Pure.
/// </summary>
internal sealed class LocalPods
{
    private readonly Dictionary<string, Sandbox> _owners = []; // by address
    private readonly ILookup<ObjectKey, string> _addresses;

    /// <param name="sandboxes">The newest first, because a dead sandbox may still name an address that a newer one has.</param>
    public LocalPods(IEnumerable<Sandbox> sandboxes)
    {
        foreach (Sandbox sandbox in sandboxes)
        {
            Array.ForEach(sandbox.Addresses, address => _owners.TryAdd(address, sandbox));
        }

        _addresses = _owners.ToLookup(static owner => owner.Value.Pod, static owner => owner.Key);
    }

    public static LocalPods None { get; } = new([]);

    public IEnumerable<string> AddressesOf(KubeObject pod)
    {
        string[] own = [.. _addresses[pod.Key].Where(address => _owners[address].IsStatic || _owners[address].Uid == pod.Uid)];
        return own.Length > 0 ? own
            : NftAddress.All(pod.Status.Items("podIPs").Select(static ip => ip.Text("ip"))).Where(address => !_owners.ContainsKey(address));
    }

    /// <summary>The addresses that need not wait for their pod's object, because no policy can select them or it may never come.</summary>
    /// <param name="restricted">The namespaces that have a policy.</param>
    public IEnumerable<string> Unrestricted(IReadOnlySet<string> restricted) =>
        _owners.Where(owner => owner.Value.IsStatic || !restricted.Contains(owner.Value.Pod.Namespace)).Select(static owner => owner.Key);
}
