using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Story.Diagnosis;

/// <summary>Follows an Ingress from its class, over its certificates, to each backend's Service.</summary>
internal sealed class IngressDiagnosis(Surroundings around, Wording say)
{
    public const string Shadowed = "RuleShadowed";
    private const string BackendProtocol = "nginx.ingress.kubernetes.io/backend-protocol";
    public static readonly GroupVersionResource Ingresses = new("networking.k8s.io", "v1", "ingresses");
    private static readonly GroupVersionResource Classes = new("networking.k8s.io", "v1", "ingressclasses");

    /// <summary>Parts of the annotations with which ingress controllers choose a backend's protocol.</summary>
    private static readonly string[] ProtocolKeys = ["protocol", "serversscheme", "passthrough", "-services", "server-ssl", "secure-back"];

    /// <param name="service">The only backend that matters; empty for all.</param>
    public async Task<Finding> OfAsync(KubeObject ingress, string service = "")
    {
        string address = ingress.Status.Get("loadBalancer").Items("ingress").Select(static i => i.Text("ip") + i.Text("hostname"))
            .FirstOrDefault("");
        List<Finding?> found = [await ClassAsync(ingress, hasAddress: address.Length > 0)];
        foreach (JsonElement tls in ingress.Spec.Items("tls").Where(static t => t.Text("secretName").Length > 0))
        {
            string name = tls.Text("secretName");
            (KubeObject? secret, bool isMissing) = await around.GetAsync(Resources.Secrets, ingress.Namespace, name);
            if (isMissing)
            {
                found.Add(new(Health.Ill, say[$"has no certificate: the Secret {name} is not there", $"인증서가 없습니다: Secret {name}이(가) 없습니다"],
                    "", "kubectl get secrets" + ingress.In()));
            }
            else if (secret is not null && service.Length == 0 && CertificateFault(secret, tls.Texts("hosts")) is { } fault)
            {
                found.Add(say.Through(say["its Secret", "Secret"], name, new(Health.Ill, fault, "", secret.Describe())));
            }
        }

        foreach (JsonElement backend in ingress.Spec.Items("rules").SelectMany(static r => r.Get("http").Items("paths"))
            .Select(static p => p.Get("backend", "service")).Append(ingress.Spec.Get("defaultBackend", "service"))
            .Where(b => b.Has("name") && (service.Length == 0 || b.Text("name") == service)).DistinctBy(static b => b.ToString()))
        {
            found.Add(await BackendAsync(ingress, backend));
        }

        found.Add(service.Length == 0 ? await ShadowedAsync(ingress) : null);
        found.Add(await new ObjectDiagnosis(around, say).WarningAsync(ingress));
        around.Checked.Add(say["class", "클래스"]);
        if (!around.IsUnread(Resources.Events))
        {
            around.Checked.Add(say["the controller's warnings", "컨트롤러의 경고"]);
        }

        Finding own = address.Length > 0 ? new(Health.Well, say[$"is served at {address}", $"{address}에서 제공됩니다"])
            : new(Health.Waiting, say["has no address: no controller serves it yet", "주소가 없습니다: 아직 어떤 컨트롤러도 제공하지 않습니다"], "",
                ingress.Describe());
        Finding worst = Finding.Worst([own, .. found])!.With((await around.EventsAsync(ingress)).Take(1).Message("AnnotationIgnored"));
        return service.Length == 0 && worst.Health <= Health.Unknown ? WithPrefix(worst, ingress) : worst;
    }

    /// <returns>Null if the Secret's certificate covers the hosts, and has not expired.</returns>
    private string? CertificateFault(KubeObject secret, string[] hosts)
    {
        try
        {
            string pem = Encoding.ASCII.GetString(GoBase64.Decode(secret.Root.Get("data").Text("tls.crt")));
            using X509Certificate2 certificate = X509Certificate2.CreateFromPem(pem);
            DateTimeOffset end = certificate.NotAfter;
            if (end < around.Now)
            {
                return say[$"has a certificate that expired at {end:u}", $"인증서가 만료되었습니다: {end:u}"];
            }

            around.Checked.Add(say["the certificate's name and expiry, not its issuer", "인증서의 이름과 만료일(발급자는 제외)"]);
            string subject = certificate.GetNameInfo(X509NameType.DnsName, forIssuer: false);
            string? host = Array.Find(hosts, h => Uri.CheckHostName(h) == UriHostNameType.Dns && !certificate.MatchesHostname(h));
            return host is null ? null : say[$"has a certificate for {subject}, not for {host}", $"인증서의 이름이 {host}이(가) 아닌 {subject}입니다"];
        }
        catch (CryptographicException)
        {
            return say["has no certificate in PEM under the key tls.crt", "tls.crt 키에 PEM 인증서가 없습니다"];
        }
    }

    /// <summary>Remarks that a rule's path is not stripped. Any annotation may be some controller's rewrite.</summary>
    private Finding WithPrefix(Finding found, KubeObject ingress)
    {
        (string host, string? path) = ingress.Spec.Items("rules")
            .SelectMany(static r => r.Get("http").Items("paths").Select(p => (Host: r.Text("host"), Path: p.Text("path"))))
            .FirstOrDefault(static rule => rule.Path.Length > 1);
        if (path is null || ingress.Annotations.Keys.Any(static key => !key.StartsWith("kubectl.", StringComparison.Ordinal)))
        {
            return found;
        }

        string url = $"http://{(host.Length > 0 ? host.Replace('*', 'a') : "localhost")}{path}";
        found = found.With(say[$"the pod receives the whole path, with {path}", $"파드는 {path}을(를) 포함한 전체 경로를 받습니다"]);
        return found with { Next = $"kapell why {ShellText.Quote(url)}{ingress.In()}" };
    }

    /// <summary>Quotes the controller about a rule that loses to an equal one. Its event outlasts the conflict.</summary>
    private async Task<Finding?> ShadowedAsync(KubeObject ingress)
    {
        string message = (await around.EventsAsync(ingress)).Message(Shadowed);
        if (message.Length == 0)
        {
            return null;
        }

        int Rules(KubeObject o) => o.Spec.Items("rules").Sum(rule => rule.Get("http").Items("paths")
            .Count(p => message.Contains($" {rule.Text("host")}{p.Text("path").PadLeft(1, '/')} ", StringComparison.Ordinal)));
        IReadOnlyList<KubeObject>? all = await around.PeekAsync(Ingresses, "");
        return Rules(ingress) == 0 || all?.Sum(Rules) < 2 ? null
            : new(Health.Ill, say["loses its requests to a rule with the same host and path", "호스트와 경로가 같은 다른 규칙이 요청을 가져갑니다"], message,
                ingress.Edit());
    }

    private async Task<Finding?> ClassAsync(KubeObject ingress, bool hasAddress)
    {
        // Some controllers serve an Ingress without an IngressClass, as the built-in one does with --ingress-class.
        string name = ingress.Spec.Text("ingressClassName");
        if (hasAddress || await around.ListAsync(Classes, "") is not { } classes)
        {
            return null;
        }

        name = name.Length > 0 ? name : ingress.Annotations.GetValueOrDefault("kubernetes.io/ingress.class", "");
        string all = string.Join(", ", classes.Select(static c => c.Name));
        return classes.Any(c => c.Name == name) ? null
            : new(Health.Ill, name.Length == 0 ? say["is not served: it names no class", "제공되지 않습니다: 클래스를 정하지 않았습니다"]
                    : say[$"is not served: its class {name} is not there", $"제공되지 않습니다: 클래스가 없습니다: {name}"],
                all.Length == 0 ? "" : say[$"this cluster has: {all}", $"이 클러스터에 있는 것: {all}"], ingress.Edit());
    }

    /// <returns>Whether the controller sends HTTPS to the port; null if that depends on the controller.</returns>
    private static bool? UsesTls(KubeObject ingress, KubeObject service, JsonElement port)
    {
        string[] keys = [.. ingress.Annotations.Keys.Concat(service.Annotations.Keys).Where(static key => key != BackendProtocol)];
        string[] classes =
            [ingress.Spec.Text("ingressClassName"), ingress.Annotations.GetValueOrDefault("kubernetes.io/ingress.class", "")];
        bool isTraefik = keys.Concat(classes).Any(static name => name.Contains("traefik", StringComparison.Ordinal));
        if (isTraefik || port.Has("appProtocol") || keys.Any(static key => ProtocolKeys.Any(key.Contains)))
        {
            return null;
        }

        return ingress.Annotations.GetValueOrDefault(BackendProtocol, "HTTP").ToUpperInvariant() switch
        {
            "HTTP" => false,
            "HTTPS" => true,
            _ => null,
        };
    }

    private async Task<Finding> ServiceAsync(KubeObject ingress, KubeObject service, JsonElement port)
    {
        int before = around.Reached.Count;
        Finding found = await new ServiceDiagnosis(around, say).OfAsync(service, port);
        if (found.Health > Health.Unknown || around.Reached[before..] is not [var (_, pod, number), ..]
            || UsesTls(ingress, service, port) is not { } usesTls || !await around.NeedsOtherSchemeAsync(pod, number, usesTls))
        {
            return found;
        }

        return new(Health.Ill, say[$"leads to pod {pod.Name}, whose ", $"파드 {pod.Name}의 "] + say.OtherScheme(number, usesTls),
            say["set the annotation ", "필요한 어노테이션: "] + $"{BackendProtocol}: {(usesTls ? "HTTP" : "HTTPS")}", ingress.Edit());
    }

    private async Task<Finding?> BackendAsync(KubeObject ingress, JsonElement backend)
    {
        (string name, JsonElement wanted) = (backend.Text("name"), backend.Get("port"));
        IReadOnlyList<KubeObject>? services = await around.ListAsync(Resources.Services, ingress.Namespace);
        if (services?.FirstOrDefault(s => s.Name == name) is not { } service)
        {
            return services is null ? null
                : new(Health.Ill, say[$"leads to the service {name}, which is not there", $"이어지는 서비스가 없습니다: {name}"],
                    say.Meant(name, services.Select(static s => s.Name)), ingress.Edit());
        }

        JsonElement port = service.Spec.Items("ports")
            .FirstOrDefault(p => wanted.Has("name") ? p.Text("name") == wanted.Text("name") : p.Long("port") == wanted.Long("number"));
        string asked = wanted.Has("name") ? wanted.Text("name") : $"{wanted.Long("number")}";
        return port.ValueKind == JsonValueKind.Object || service.Spec.Text("type") == "ExternalName"
            ? say.Through(say["its service", "서비스"], name, await ServiceAsync(ingress, service, port))
            : new(Health.Ill, say[$"leads to port {asked}, which the service {name} lacks", $"서비스 {name}에 그 포트가 없습니다: {asked}"],
                say["the service has: ", "서비스의 포트: "]
                    + string.Join(", ", service.Spec.Items("ports").Select(static p => $"{p.Text("name")} {p.Long("port")}".Trim())),
                ingress.Edit());
    }
}
