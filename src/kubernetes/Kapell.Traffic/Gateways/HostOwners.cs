using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>
/// Gives each hostname to the namespace that asks for it first, because all Gateways and Ingresses share the servers' addresses. A wildcard
/// includes the hosts below it, unless their claims are older. The empty hostname includes no other, and has an owner for each port.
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
    /// <returns>Null if the holder may serve the hostname, and for each Ingress: see <see cref="GatewayPlan.Admits"/>.</returns>
    public Fault? Take(string name, int port, KubeObject holder, Listener? listener)
    {
        Claim? older = Of(name.Length == 0 ? [""] : Hostnames.Covering(name)[..^1], port);
        if (listener is not null && older is not null && !older.IsOwner(holder.Namespace)
            && !(older.IsOwner(listener.Gateway.Namespace) && older.AllowsRoutes(holder.Namespace)))
        {
            return older.Conflict(name);
        }

        Claim claim = _claims[Key(name, port)] = _claims.GetValueOrDefault(Key(name, port))
            ?? new Claim(older?.Holder ?? holder, older, Key(name, port).Port);
        if (listener is not null)
        {
            // Only the claim's first route adds its listeners: a later one on an open listener must not open the hostname to everybody.
            claim.Add(listener, decides: holder == listener.Gateway || holder == claim.Holder);
        }

        return null;
    }

    private static (string, int Port) Key(string name, int port) => (name, name.Length == 0 ? port : 0);

    /// <param name="holder">The oldest object that names the hostname, or a wildcard above it.</param>
    /// <param name="wider">The older claim on a wildcard above the hostname, from which this one inherits.</param>
    /// <param name="port">The port of a claim on the empty hostname; else 0.</param>
    internal sealed class Claim(KubeObject holder, Claim? wider, int port)
    {
        private readonly HashSet<string> _gatewayNamespaces = [];
        private readonly HashSet<Listener> _listeners = [];

        public KubeObject Holder => holder;

        public bool IsOfPort => port > 0;

        /// <summary>False while only Ingresses name the hostname.</summary>
        public bool HasGateway => _gatewayNamespaces.Count > 0 || wider?.HasGateway == true;

        /// <summary>The listeners that claimed the hostname, else those that claimed the nearest wildcard.</summary>
        public IEnumerable<Listener> Listeners => _listeners.Count > 0 || wider is null ? _listeners : wider.Listeners;

        /// <summary>True if Gateways of the namespace may serve the hostname.</summary>
        public bool IsOwner(string space) =>
            space == holder.Namespace || _gatewayNamespaces.Contains(space) || wider?.IsOwner(space) == true;

        /// <summary>True if routes of the namespace may serve the hostname through an owner's Gateway.</summary>
        public bool AllowsRoutes(string space) => IsOfPort || IsOwner(space) || Listeners.Any(l => l.Allows(space));

        public void Add(Listener listener, bool decides)
        {
            _gatewayNamespaces.Add(listener.Gateway.Namespace);
            if (decides)
            {
                _listeners.Add(listener);
            }
        }

        public Fault Conflict(string name) => new("HostnameConflict",
            $"{(IsOfPort ? $"port {port} without a hostname" : "the host " + name)} belongs to the older {holder.Kind} {holder.Key}: "
            + "use another hostname");
    }
}
