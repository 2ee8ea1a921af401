using Kapell.Machinery;

namespace Kapell.Network.Gateways;

/// <summary>
/// Gives each hostname to the namespace that asks for it first, because all Gateways and Ingresses share the servers' addresses. A wildcard
/// includes the hosts below it. The empty hostname includes no other, and has an owner for each port.
/// </summary>
internal sealed class HostOwners
{
    private readonly Dictionary<(string Name, int Port), Claim> _claims = [];

    /// <summary>Returns the claim on the first of the hostnames that has one; else null.</summary>
    public Claim? Of(List<string> names, int port)
    {
        foreach (string name in names)
        {
            if (_claims.TryGetValue(Key(name, port), out Claim? claim))
            {
                return claim;
            }
        }

        return null;
    }

    /// <summary>Claims a hostname. Call it in the order of the objects' age.</summary>
    /// <param name="holder">An Ingress, a Gateway or a route.</param>
    /// <param name="listener">The Gateway's listener, or the one that the route attaches to. Null for an Ingress.</param>
    /// <returns>Null if the holder may serve the hostname.</returns>
    public Fault? Take(string name, int port, KubeObject holder, Listener? listener)
    {
        string[] asking = [holder.Namespace, listener?.Gateway.Namespace ?? holder.Namespace];
        Claim? older = Of(name.Length == 0 ? [""] : Hostnames.Covering(name)[..^1], port);
        bool isOwner = older?.Namespaces.Overlaps(asking) != false;

        // Ingresses share hosts with each other, and with a Gateway that would accept routes from their namespace.
        if (!isOwner && (listener is not null || older!.Listener?.Allows(holder.Namespace) == false))
        {
            return new("HostnameConflict", $"{(name.Length == 0 ? $"port {port} without a hostname" : "the host " + name)} belongs to "
                + $"the older {older!.Holder.Kind} {older.Holder.Key}: use another hostname");
        }

        if (!_claims.TryAdd(Key(name, port), new Claim(holder, listener, [.. asking])) && listener is not null)
        {
            _claims[Key(name, port)].Namespaces.Add(listener.Gateway.Namespace);
        }

        return null;
    }

    private static (string, int) Key(string name, int port) => (name, name.Length == 0 ? port : 0);

    /// <param name="Namespaces">The namespaces whose Gateways may serve the hostname.</param>
    internal sealed record Claim(KubeObject Holder, Listener? Listener, HashSet<string> Namespaces);
}
