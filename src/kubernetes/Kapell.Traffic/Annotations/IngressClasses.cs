using Kapell.Machinery;

namespace Kapell.Traffic.Annotations;

/// <summary>The controller whose defaults an Ingress gets, and whose annotations count. Kapell's own class reads those of both.</summary>
internal enum Dialect
{
    Kapell,
    Nginx,
    Traefik,
}

/// <summary>The classes of other controllers that the ingress serves: the value of <c>--ingress-class</c>.</summary>
/// <param name="items">Each without a <see cref="FaultOf"/>.</param>
internal sealed class IngressClasses(IEnumerable<string> items)
{
    public const string Own = "kapell", Controller = "kapell.io/ingress";
    public const string Help = "More classes that the built-in ingress serves, each with that controller's defaults: nginx, traefik, "
        + "NAME=nginx or NAME=traefik. Remove that controller first.";

    /// <summary>The item that serves the class nginx until another controller's IngressClass has that name.</summary>
    public const string NginxUnlessInstalled = "nginx-unless-installed";

    private readonly bool _yieldsNginx = items.FirstOrDefault(static item => Halves(item)[0] == "nginx") == NginxUnlessInstalled;

    private readonly Dictionary<string, Dialect> _dialects = items.Select(Halves)
        .DistinctBy(static halves => halves[0])
        .ToDictionary(static halves => halves[0], static halves => Enum.Parse<Dialect>(halves[^1], ignoreCase: true));

    public bool HasTraefik => _dialects.ContainsValue(Dialect.Traefik);

    public static string? FaultOf(string item) => Halves(item) is ["nginx" or "traefik"] or [not "", "nginx" or "traefik"]
        ? null : "must be nginx, traefik, NAME=nginx or NAME=traefik";

    /// <returns>Null if neither the field nor the older annotation names a class.</returns>
    public static string? NameOf(KubeObject ingress) => ingress.Spec.Text("ingressClassName") is { Length: > 0 } name
        ? name : ingress.Annotations.GetValueOrDefault("kubernetes.io/ingress.class");

    /// <summary>Tells the author of an Ingress how its class gets served.</summary>
    public static string Advice(string name)
    {
        if (FaultOf(name) is null)
        {
            return $"start each server with --ingress-class {name}, use the class {Own}, or install a controller for it";
        }

        bool isTunnel = ((string[])["tailscale", "cloudflare", "ngrok", "pomerium"]).Any(name.Contains);
        return "install its controller. The built-in ingress would open the site on all its addresses"
            + (isTunnel ? "" : $"; only for a public site, start each server with --ingress-class {name}=nginx (or {name}=traefik)");
    }

    /// <returns>Null if the flag does not name the class.</returns>
    public Dialect? Find(string? name) => name is not null && _dialects.TryGetValue(name, out Dialect dialect) ? dialect : null;

    /// <param name="controller">The controller in the IngressClass of this name; null without one.</param>
    public bool Serves(string name, string? controller)
    {
        bool hasYielded = _yieldsNginx && name == "nginx" && controller is not null;
        return controller == Controller || (Find(name) is not null && !hasYielded);
    }

    private static string[] Halves(string item) => item == NginxUnlessInstalled ? ["nginx"] : item.Split('=');
}
