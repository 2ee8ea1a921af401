using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;

namespace Kapell.Kube.Tests.Network;

/// <summary>Generates a tenant's routes at the API's limits. Two or three of their lists are long at once.</summary>
internal sealed class CostlyRoutes(int seed)
{
    private const string Nginx = IngressAnnotations.Nginx;
    private const int Lists = 14;
    private readonly Random _random = new(seed);

    public static KubeObject Object(string kind, string key, object spec, Dictionary<string, string>? annotations = null) =>
        new(JsonSerializer.SerializeToUtf8Bytes(new { kind, metadata = Metadata(kind, key, annotations), spec }));

    public static object Rule(string host, params IEnumerable<(string Path, string Service, int Port)> paths) => new
    {
        host,
        http = new
        {
            paths = paths.Select(static p => new
            {
                path = p.Path,
                pathType = "Prefix",
                backend = new { service = new { name = p.Service, port = new { number = p.Port } } },
            }),
        },
    };

    public static KubeObject Certificate(string key, int names, X509KeyUsageFlags usage)
    {
        using ECDsa pair = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        SubjectAlternativeNameBuilder hosts = new();
        Array.ForEach(Times(names, static i => $"h{i}.test"), hosts.AddDnsName);
        CertificateRequest request = new("CN=a", pair, HashAlgorithmName.SHA256)
        {
            CertificateExtensions = { hosts.Build(), new X509KeyUsageExtension(usage, critical: false) },
        };
        using X509Certificate2 signed = request.Create(request.SubjectName, X509SignatureGenerator.CreateForECDsa(pair),
            DateTimeOffset.UnixEpoch, DateTimeOffset.UnixEpoch.AddYears(99), [1]);
        Dictionary<string, byte[]> data = new()
        {
            ["tls.crt"] = Encoding.ASCII.GetBytes(signed.ExportCertificatePem()),
            ["tls.key"] = Encoding.ASCII.GetBytes(pair.ExportPkcs8PrivateKeyPem()),
        };
        return new KubeObject(JsonSerializer.SerializeToUtf8Bytes(new { kind = "Secret", metadata = Metadata("Secret", key, null), data }));
    }

    /// <summary>Returns the objects of the namespace <c>a</c>.</summary>
    public List<KubeObject> Next()
    {
        int[] sizes = Times(Lists, static _ => 1);
        for (int i = 0; i < 3; i++)
        {
            sizes[_random.Next(Lists)] = Pick(60, 250, 1500, 5000);
        }

        (int hosts, int ports, int rules) = (sizes[0], sizes[1], sizes[2]);
        int paths = Math.Min(sizes[3], 10_000 / hosts), matches = Math.Min(sizes[4], 10_000 / rules);
        Dictionary<string, string> annotations =
            Times(sizes[5], static i => $"{Nginx}note-{i}").ToDictionary(static k => k, static _ => "x");
        annotations[Nginx + "server-alias"] = string.Join(',', Times(sizes[6], static i => $"alias{i}.test"));
        annotations[Nginx + Pick("configuration-snippet", "server-snippet")] =
            string.Concat(Times(sizes[7], Pick<Func<int, string>>(static i => $"add_header H{i} $host;",
                static _ => "if a {", static _ => "a ")));
        annotations[Nginx + Pick("use-regex", "ssl-passthrough", "from-to-www-redirect", "canary")] = "true";
        annotations[Nginx + Pick("app-root", "rewrite-target", "auth-url")] = Pick("/", "http://") + new string('a', 20 * sizes[8]);
        annotations[IngressAnnotations.Traefik + "router.middlewares"] = string.Join(',', Times(sizes[9], static _ => "a-m@kubernetescrd"));
        string ending = Pick("", "/", "(a*){9999}", "[", "%00\u2028"), wildcard = Pick("", "*.");
        object ingress = new
        {
            ingressClassName = Pick("nginx", "nginx", "traefik", "kapell"),
            tls = Times(sizes[10], static i => new { secretName = "tls", hosts = new[] { $"t{i}.test" } }),
            rules = Times(hosts, h => Rule($"{wildcard}h{h}.test", Times(paths, p => ($"/p{p}{ending}", "web", 1 + (p % ports))))),
        };
        object match = new { path = new { type = Pick("PathPrefix", "RegularExpression"), value = "/p" + ending } };
        object route = new
        {
            parentRefs = new[] { new { name = "gate" } },
            hostnames = Times(Math.Min(hosts, 16), static i => $"r{i}.test"),
            rules = Times(rules, _ => new
            {
                matches = Times(matches, _ => match),
                backendRefs = Times(Math.Min(ports, 16), i => new { name = "web", port = i + 1, weight = Pick(1, int.MaxValue) }),
            }),
        };
        object[] listeners = Times(Math.Min(sizes[11], 64), static i => new { name = $"l{i}", protocol = "HTTP", port = 8000 + i });
        Dictionary<string, string> headers = Times(sizes[12], static i => $"H{i}").ToDictionary(static k => k, static _ => "x");
        return
        [
            .. Times(Pick(1, 1, 4), i => Object("Ingress", $"a/site{i}", ingress, annotations)),
            Object("Service", "a/web", new { ports = Times(ports, static i => new { name = $"p{i}", port = i + 1 }) },
                Pick(null, annotations)),
            Object("Middleware", "a/m", new { headers = new { customRequestHeaders = headers } }),
            Certificate("a/tls", sizes[13], Pick(X509KeyUsageFlags.DigitalSignature, X509KeyUsageFlags.KeyAgreement)),
            Object("GatewayClass", "/kapell", new { controllerName = "kapell.io/gateway" }),
            Object("Gateway", "a/gate", new { gatewayClassName = "kapell", listeners }),
            Object("HTTPRoute", "a/route", route),
        ];
    }

    private static object Metadata(string kind, string key, Dictionary<string, string>? annotations) =>
        new { @namespace = key.Split('/')[0], name = key.Split('/')[1], uid = $"{kind} {key}", annotations };

    private static T[] Times<T>(int count, Func<int, T> make) => [.. Enumerable.Range(0, count).Select(make)];

    private T Pick<T>(params T[] choices) => choices[_random.Next(choices.Length)];
}
