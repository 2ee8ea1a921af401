using System.Net;
using Kapell.Machinery;
using Kapell.Traffic.Addresses;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Annotations;

/// <summary>Reads the restrictions of one prefix. Many controllers have taken over ingress-nginx's names for them.</summary>
internal sealed class GuardAnnotations(IngressAnnotations into, AnnotationReader annotations)
{
    private const int UsualBurstMultiplier = 5;
    private static readonly string[] AllowLists =
        ["whitelist-source-range", "allowlist-source-range", "allow-list", "whitelist", "inbound-cidrs"];

    private static readonly string[] DenyLists = ["denylist-source-range", "deny-list", "blacklist"];

    private KubeObject Owner => into.Owner;

    private List<RequestStep> Steps => into.Guard.Steps;

    public void Read()
    {
        ReadHttps();
        ReadEntryPoints();
        if (annotations.Prefix == IngressAnnotations.Nginx)
        {
            ReadLimits();
        }

        AddressList[] lists = [.. ListsOf(AllowLists, allows: true), .. ListsOf(DenyLists, allows: false)];
        RequestStep[] logins = [.. new RequestStep?[] { ReadBasicLogin(), ReadForwardLogin() }.OfType<RequestStep>()];
        bool hasAlternatives = into.Dialect == Dialect.Nginx && logins.Length == 1 && lists.Any(static list => list.Allows);
        if (hasAlternatives && annotations.Choice("satisfy", "any") is not null)
        {
            (lists, logins) = ([], [new AddressOrLogin(lists, logins[0])]);
        }

        Steps.AddRange(lists);
        ReadRedirect("temporal-redirect", StatusCodes.Status302Found);
        ReadRedirect("permanent-redirect", StatusCodes.Status301MovedPermanently);
        Steps.AddRange(logins);
    }

    private static RequestText SignInUrl(string url, string parameter, NginxSnippet? snippet)
    {
        bool hasParameter = url.Split('?', '&').Skip(1).Any(pair => pair.StartsWith(parameter + "=", StringComparison.Ordinal));
        char separator = url.Contains('?') ? '&' : '?';
        string whole = hasParameter ? url : $"{url}{separator}{parameter}=$scheme%3A%2F%2F$http_host$escaped_request_uri";
        return url.StartsWith('/') ? RequestText.Parse(AnnotationValue.Path(whole)) : RequestText.ParseUrl(whole, snippet?.Variables);
    }

    private IEnumerable<AddressList> ListsOf(string[] names, bool allows) =>
        names.Select(annotations.Ranges).OfType<IPNetwork[]>().Select(ranges => new AddressList(ranges, allows));

    private void ReadHttps()
    {
        IngressGuard guard = into.Guard;
        bool? redirects = annotations.Switch("ssl-redirect");
        into.AllowsHttp |= redirects == false;
        guard.NeedsHttps |= redirects == true && Owner.Spec.Items("tls").Any();
        guard.NeedsHttps |= annotations.Switch("force-ssl-redirect") == true;
        if (into.Dialect == Dialect.Nginx)
        {
            return; // The other names mean nothing to ingress-nginx.
        }

        guard.NeedsHttps |= annotations.Switch("redirect-to-https") == true;
        guard.NeedsHttps |= annotations.Switch("router.tls") == true;
        guard.NeedsHttps |= annotations.Switch("ingress.allow-http") == false;
        guard.NeedsHttps |= annotations.Choice("protocols", "https") is not null;
    }

    private void ReadEntryPoints() => annotations.Use("router.entrypoints", text =>
    {
        string[] names = AnnotationValue.List(text);
        bool hasPlain = names.Any(static name => name is "web" or "http");
        bool hasSecure = names.Any(static name => name is "websecure" or "https");
        AnnotationValue.Require(hasPlain || hasSecure, "only web and websecure are served; another entry point may be a private one");
        into.Guard.NeedsHttps |= !hasPlain;
        into.Tuning = into.Tuning with { IsPlainOnly = into.Dialect == Dialect.Traefik && !hasSecure && !into.Guard.NeedsHttps };
    });

    private void ReadLimits()
    {
        string zone = $"{Owner.Key} {Owner.Uid}";
        IPNetwork[] exempt = [.. annotations.Ranges("limit-allowlist") ?? [], .. annotations.Ranges("limit-whitelist") ?? []];
        long multiplier = annotations.Number("limit-burst-multiplier") ?? UsualBurstMultiplier;
        foreach ((string name, double seconds) in new[] { ("limit-rps", 1.0), ("limit-rpm", 60.0) })
        {
            if (annotations.Number(name) is int rate and > 0)
            {
                int burst = int.CreateSaturating((rate * multiplier) + 1); // nginx's burst counts the requests beyond the first
                Steps.Add(new RateLimit(zone, rate / seconds, burst, StatusCodes.Status503ServiceUnavailable, exempt));
            }
        }

        if (annotations.Number("limit-connections") is int max and > 0)
        {
            Steps.Add(new ConcurrencyLimit(zone, max, exempt));
        }
    }

    private void ReadRedirect(string name, int usualCode)
    {
        int code = annotations.Number(name + "-code") ?? usualCode;
        annotations.Use(name, url =>
        {
            AnnotationValue.Require(code is >= 300 and <= 308, "its code must be from 300 to 308");
            Steps.Add(new Redirect(code, url.StartsWith('/') ? RequestText.Parse(url) : RequestText.ParseUrl(WithPort(url))));
        });
    }

    /// <summary>In Kapell's own class, the <c>$host</c> of a redirect keeps the client's port.</summary>
    private string WithPort(string url) =>
        into.Dialect == Dialect.Kapell && !url.Contains("$host:", StringComparison.Ordinal)
            ? url.Replace("$host", "$http_host", StringComparison.Ordinal) : url;

    private BasicLogin? ReadBasicLogin() => annotations.Read("auth-type", type =>
    {
        string reference = annotations.Text("auth-secret") ?? "";
        string realm = annotations.Text("auth-realm") ?? "Authentication Required";
        bool isMap = annotations.Text("auth-secret-type") == "auth-map";
        AnnotationValue.Require(type == "basic", "only basic can be enforced");
        string name = reference.Split('/') is [var space, var local] && space == Owner.Namespace ? local : reference;
        if (name.Contains('/') || into.Sources.Secret(new ObjectKey(Owner.Namespace, name)) is not { } secret)
        {
            throw new FormatException(
                $"{annotations.Prefix}auth-secret must name a Secret in the namespace {Owner.Namespace}, and \"{name}\" is none");
        }

        return new BasicLogin(isMap ? PasswordFile.OfMap(secret) : PasswordFile.OfLines(secret, "auth"), realm);
    });

    private ForwardAuthentication? ReadForwardLogin() => annotations.Read("auth-url", url =>
    {
        string parameter = annotations.Read("auth-signin-redirect-param", AnnotationValue.Name) ?? "rd";
        NginxSnippet? snippet = NginxSnippet.Read(into, annotations, "auth-snippet");
        RequestText? signIn =
            annotations.Read("auth-signin", text => text.Length == 0 ? null : SignInUrl(WithPort(text), parameter, snippet));
        string method = annotations.Choice("auth-method", "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS") ?? "GET";
        string[]? vouched = annotations.Read("auth-response-headers",
            static text => Array.ConvertAll(AnnotationValue.List(text), AnnotationValue.Header));
        List<RequestHeader> headers = [];
        annotations.Use("auth-request-redirect", text => headers.Add(new("X-Auth-Request-Redirect", RequestText.Parse(text))));
        headers.AddRange(snippet?.RequestHeaders ?? []);
        return new ForwardAuthentication(ServerUrl(url), vouched ?? []) { SignIn = signIn, Method = new(method), Headers = headers };
    });

    /// <summary>Parses <c>auth-url</c>. A client must not be able to choose the server, its port or its path.</summary>
    private RequestText ServerUrl(string url)
    {
        string[] halves = url.Split('?', 2);
        halves[0] = halves[0].Replace("$http_host", "$host", StringComparison.Ordinal);
        string server = string.Join('/', halves[0].Split('/').Take(3));
        bool hasFixedHosts = Owner.Spec.Has("rules") && !Owner.Spec.Has("defaultBackend")
            && Owner.Spec.Items("rules").All(static r => r.Text("host") is [not '*', ..]);
        foreach (string variable in RequestText.VariablesIn(halves[0]).Distinct())
        {
            AnnotationValue.Require(variable != "host" || hasFixedHosts,
                "a client could choose the server by $host; give every rule a host without a wildcard");
            bool isOneSegment = variable == "escaped_request_uri" && !server.Contains(variable, StringComparison.Ordinal);
            AnnotationValue.Require(variable is "host" or "scheme" || isOneSegment,
                $"a client could choose the server or path by ${variable}; use it in the query");
        }

        // The traffic process gets only the Services that were asked for, and needs this one's address.
        if (ServiceName.Parse(server.Split('/', '@')[^1].Split(':')[0].ToLowerInvariant()) is { } service)
        {
            into.Sources.Service(service);
        }

        return RequestText.ParseUrl(string.Join('?', halves));
    }
}
