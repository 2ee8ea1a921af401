using System.Net;
using System.Text.Json;
using Kapell.Core.Services;
using Kapell.Machinery;

namespace Kapell.Network.Ingress;

/// <summary>The target of an Ingress rule: the ready endpoints of a service port.</summary>
/// <param name="WhyNone">The body of the 503 response that is sent if the endpoint list is empty.</param>
internal sealed record IngressBackend(string WhyNone, IReadOnlyList<IPEndPoint> Endpoints);

/// <summary>
/// The routing table of all Ingresses of one class: it matches the host first, then the longest path. Immutable, and rebuilt after each
/// change.
/// </summary>
internal sealed class IngressTable
{
    private readonly Dictionary<string, List<Rule>> _hosts = new(StringComparer.OrdinalIgnoreCase);
    private readonly List<(KubeObject Ingress, string Message)> _unserved = [];
    private readonly IngressBackend? _default;

    /// <param name="ingresses">The Ingresses, oldest first. The oldest wins a conflict.</param>
    /// <param name="backend">Resolves a namespace and a service reference (port by number or name) to its endpoints.</param>
    public IngressTable(IEnumerable<KubeObject> ingresses, Func<string, JsonElement, IngressBackend> backend)
    {
        foreach (KubeObject ingress in ingresses)
        {
            if (ingress.Spec.Get("defaultBackend") is { ValueKind: JsonValueKind.Object } all)
            {
                _default ??= Backend(ingress, all, backend);
            }

            foreach (JsonElement rule in ingress.Spec.Items("rules"))
            {
                string host = rule.Text("host");
                if (!_hosts.TryGetValue(host, out List<Rule>? rules))
                {
                    _hosts.Add(host, rules = []);
                }

                foreach (JsonElement path in rule.Get("http").Items("paths"))
                {
                    string text = path.Text("path") is { Length: > 0 } given ? given : "/";
                    rules.Add(new Rule(text, path.Text("pathType") == "Exact", Backend(ingress, path.Get("backend"), backend)));
                }
            }
        }

        foreach (List<Rule> rules in _hosts.Values)
        {
            // The sort must be stable, so that the oldest Ingress wins a path that several Ingresses define.
            Rule[] sorted = [.. rules.OrderByDescending(static r => r.Path.Length).ThenByDescending(static r => r.IsExact)];
            rules.Clear();
            rules.AddRange(sorted);
        }
    }

    /// <summary>The Ingresses with a resource backend, each with an error message. Only service backends are supported.</summary>
    public IReadOnlyList<(KubeObject Ingress, string Message)> Unserved => _unserved;

    /// <summary>Returns the backend of the matching rule, else the default backend, else null.</summary>
    public IngressBackend? Find(string host, string path)
    {
        int dot = host.IndexOf('.', StringComparison.Ordinal);
        string[] names = [host, dot < 0 ? "" : "*" + host[dot..], ""];
        foreach (string name in names.Distinct())
        {
            if (_hosts.TryGetValue(name, out List<Rule>? rules) && rules.Find(r => r.Matches(path)) is { } rule)
            {
                return rule.Backend;
            }
        }

        return _default;
    }

    /// <summary>The ready endpoints of one port of a service.</summary>
    /// <param name="reference">A backend's <c>service</c>: name, and port by number or name.</param>
    public static IngressBackend BackendOf(string space, JsonElement reference, KubeObject? service, IEnumerable<KubeObject> slices)
    {
        JsonElement wanted = reference.Get("port");
        JsonElement port = service is null ? default : service.Spec.Items("ports").FirstOrDefault(p =>
            wanted.Text("name").Length > 0 ? p.Text("name") == wanted.Text("name") : p.Long("port") == wanted.Long("number"));
        string whyNone = $"the service {space}/{reference.Text("name")}:"
            + $"{(wanted.Text("name").Length > 0 ? wanted.Text("name") : wanted.Long("number"))} has no pod that is ready";
        if (port.ValueKind != JsonValueKind.Object)
        {
            return new IngressBackend(whyNone, []);
        }

        List<IPEndPoint> found = [];
        foreach (KubeObject slice in slices)
        {
            foreach (JsonElement served in slice.Root.Items("ports").Where(p => p.Text("name") == port.Text("name")))
            {
                found.AddRange(ServiceEndpoint.Of(slice).Where(static e => e.Ready).SelectMany(static e => e.Addresses)
                    .Select(IPAddress.Parse)
                    .Select(a => new IPEndPoint(a, (int)served.Long("port"))));
            }
        }

        return new IngressBackend(whyNone, found);
    }

    private IngressBackend Backend(KubeObject ingress, JsonElement reference, Func<string, JsonElement, IngressBackend> ofService)
    {
        if (reference.Has("service"))
        {
            return ofService(ingress.Namespace, reference.Get("service"));
        }

        JsonElement resource = reference.Get("resource");
        string message = $"the backend {resource.Text("kind")} {resource.Text("name")} is not served: this controller forwards to services "
            + $"only";
        _unserved.Add((ingress, message));
        return new IngressBackend($"ingress {ingress.Key}: {message}", []);
    }

    private sealed record Rule(string Path, bool IsExact, IngressBackend Backend)
    {
        /// <summary>Matches prefixes by whole path segments: <c>/foo</c> does not match <c>/foobar</c>.</summary>
        public bool Matches(string path)
        {
            if (IsExact || path.Length < Path.Length)
            {
                return path == Path || (!IsExact && path + "/" == Path);
            }

            return path.StartsWith(Path, StringComparison.Ordinal)
                && (path.Length == Path.Length || Path.EndsWith('/') || path[Path.Length] == '/');
        }
    }
}
