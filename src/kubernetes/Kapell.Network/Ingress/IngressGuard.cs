using System.Net;
using Kapell.Machinery;
using Kapell.Network.Addresses;

namespace Kapell.Network.Ingress;

/// <summary>
/// The restrictions that the annotations of an Ingress, or of its backend Service, ask of other ingress controllers. Address lists,
/// authentication, redirects and HTTPS-only are enforced. Any other annotation that might restrict access closes the routes.
/// </summary>
internal sealed class IngressGuard
{
    private readonly List<IPNetwork[]> _allowLists = [];
    private readonly List<IPNetwork> _denied = [];
    private readonly List<string> _faults = [];

    /// <summary>The reasons why the routes are not served. Empty: every restriction is enforced.</summary>
    public IReadOnlyList<string> Faults => _faults;

    /// <summary>True if one of the <see cref="Faults"/> concerns all paths of the Ingress's hosts.</summary>
    public bool ClosesHost { get; private set; }

    public bool NeedsHttps { get; private set; }

    /// <summary>The users of basic authentication; null if the route needs no password.</summary>
    public PasswordFile? Passwords { get; private set; }

    public ForwardAuthentication? Forward { get; private set; }

    /// <summary>The answer to every request in place of the backend's; the URL may have nginx's variables.</summary>
    public (int Code, string Url)? Redirect { get; private set; }

    /// <param name="owner">An Ingress or Service.</param>
    /// <param name="secret">Finds a Secret.</param>
    /// <returns>Null if no annotation restricts access.</returns>
    public static IngressGuard? Of(KubeObject owner, Func<ObjectKey, KubeObject?> secret)
    {
        IngressGuard guard = new();
        bool isService = owner.Spec.Has("ports");
        foreach ((string key, string value) in owner.Annotations.OrderBy(static a => a.Key, StringComparer.Ordinal))
        {
            // A Service's other annotations, such as load-balancer-source-ranges, are about its own addresses.
            if (!ForeignAnnotations.IsOfController(key) && (isService || !ForeignAnnotations.SoundsLikeGuard(key)))
            {
                continue;
            }

            string name = key[(key.IndexOf('/', StringComparison.Ordinal) + 1)..];
            if (!ForeignAnnotations.IsHarmless(name, value.Trim()) && guard.Take(owner, key, name, value.Trim(), secret) is { } fault)
            {
                guard._faults.Add($"annotation {key}{(isService ? " of service " + owner.Name : "")}: {fault}");
                guard.ClosesHost |= ForeignAnnotations.IsHostWide(name);
            }
        }

        return guard is { _faults: [], _allowLists: [], _denied: [], NeedsHttps: false, Passwords: null, Forward: null, Redirect: null }
            ? null : guard;
    }

    /// <summary>True if the address is in every allow list and in no deny list.</summary>
    public bool Admits(IPAddress? client)
    {
        client = client is { IsIPv4MappedToIPv6: true } ? client.MapToIPv4() : client;
        return client is null ? _allowLists.Count + _denied.Count == 0
            : _allowLists.All(list => list.Any(r => r.Contains(client))) && !_denied.Any(r => r.Contains(client));
    }

    /// <returns>The reason why the annotation cannot be enforced, or null.</returns>
    private string? Take(KubeObject owner, string key, string name, string value, Func<ObjectKey, KubeObject?> secret)
    {
        string prefix = key[..^name.Length];
        string[] items = value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        switch (name, value)
        {
            case ("whitelist-source-range" or "allowlist-source-range" or "allow-list" or "whitelist" or "inbound-cidrs", _):
                return Ranges(items, _allowLists.Add);
            case ("denylist-source-range" or "deny-list" or "blacklist", _):
                return Ranges(items, _denied.AddRange);
            case ("auth-type", "basic") when Passwords is null:
                Passwords = PasswordFile.Of(owner, prefix, secret, out string? fault);
                return fault;
            case ("auth-url", _) when Forward is null:
                Forward = ForwardAuthentication.Of(owner, prefix, out string? unsupported);
                return unsupported;
            case ("permanent-redirect" or "temporal-redirect", _):
                string code = owner.Annotations.GetValueOrDefault(key + "-code", name == "temporal-redirect" ? "302" : "301");
                Redirect = code is ['3', '0', >= '0' and <= '8'] && ForwardAuthentication.IsUrl(value) ? (300 + code[2] - '0', value)
                    : null;
                return Redirect is null ? "must be an HTTP URL, with a code from 300 to 308" : null;
            case ("auth-signin" or "auth-response-headers", _) when owner.Annotations.ContainsKey(prefix + "auth-url"):
            case ("permanent-redirect-code" or "temporal-redirect-code", _) or ("auth-method", "GET"):
            case ("auth-secret", _) when owner.Annotations.ContainsKey(prefix + "auth-type"):
            case ("ssl-redirect" or "force-ssl-redirect" or "redirect-to-https", "false" or "False") or ("ingress.allow-http", "true"):
            case ("router.entrypoints", _) when items.Contains("web") || items.Contains("http"):
                return null;
            case ("ssl-redirect", "true" or "True"):
                NeedsHttps |= owner.Spec.Items("tls").Any();
                return null;
            case ("force-ssl-redirect" or "redirect-to-https" or "router.tls", "true" or "True"):
            case ("ingress.allow-http", "false") or ("protocols", "https"):
            case ("router.entrypoints", _) when items.Contains("websecure") || items.Contains("https"):
                NeedsHttps = true;
                return null;
            default:
                return "it may restrict access, and this controller does not enforce it; remove it, or use a controller that does";
        }
    }

    private static string? Ranges(string[] items, Action<IPNetwork[]> add)
    {
        IPNetwork[] ranges = [.. items.Select(AddressRange.Parse).OfType<IPNetwork>()];
        add(ranges);
        return items.Length > 0 && ranges.Length == items.Length ? null
            : "must be addresses or CIDRs separated by commas, such as 192.0.2.0/24";
    }
}
