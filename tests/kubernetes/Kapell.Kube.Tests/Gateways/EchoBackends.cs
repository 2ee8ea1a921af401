using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Traffic.Ingress;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Xunit;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>The backends one, two, three and secure (TLS). Each describes the request that it got in the header <c>Got</c>.</summary>
internal sealed class EchoBackends : IAsyncDisposable
{
    private readonly IngressCertificates _certificates = new(TimeProvider.System);

    public EchoBackends(IPAddress address)
    {
        (Authority, string data) = Certificate("backend.test");
        _certificates.Take([YamlObject.Of("spec: {tls: [{hosts: [backend.test, alias.test]}]}")], _ => YamlObject.Of(data));
        Ports = ((string[])["one", "two", "three", "secure"]).ToDictionary(static name => name, name =>
            new IngressPort(new(address, 0), name == "secure" ? _certificates : null, c => EchoAsync(name, c), TimeProvider.System));
    }

    /// <summary>The self-signed certificate of the backend secure, as PEM.</summary>
    public string Authority { get; }

    public Dictionary<string, IngressPort> Ports { get; }

    /// <summary>Counts requests by backend and body.</summary>
    public ConcurrentDictionary<(string Backend, string Body), int> Hits { get; } = [];

    /// <summary>Makes a self-signed certificate, and the field <c>data</c> of its Secret.</summary>
    public static (string Pem, string Data) Certificate(string host)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=" + host, key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder names = new();
        names.AddDnsName(host);
        names.AddUri(new Uri("spiffe://test/backend"));
        request.CertificateExtensions.Add(names.Build());
        DateTimeOffset now = TimeProvider.System.GetUtcNow();
        using X509Certificate2 made = request.CreateSelfSigned(now.AddDays(-1), now.AddDays(1));
        static string Encoded(string pem) => Convert.ToBase64String(Encoding.ASCII.GetBytes(pem));
        string pem = made.ExportCertificatePem();
        return (pem, $"data: {{tls.crt: {Encoded(pem)}, tls.key: {Encoded(key.ExportPkcs8PrivateKeyPem())}}}");
    }

    public async Task OpenAsync() =>
        Assert.All(await Task.WhenAll(Ports.Values.Select(static p => p.OpenAsync(CancellationToken.None))), Assert.Null);

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(Ports.Values.Select(static p => p.DisposeAsync().AsTask()));
        _certificates.Dispose();
    }

    private async Task EchoAsync(string name, HttpContext context)
    {
        (HttpRequest request, HttpResponse response) = (context.Request, context.Response);
        response.Headers["Got"] = string.Join(' ',
            [name, "path=" + context.Features.Get<IHttpRequestFeature>()!.RawTarget, request.Protocol,
            "sni=" + context.Features.Get<ITlsHandshakeFeature>()?.HostName,
            .. request.Headers.Select(
                static h => $">{h.Key.ToLowerInvariant()}={h.Value.ToString().Replace(" ", "", StringComparison.Ordinal)}")]);
        response.Headers["Own"] = "backend";
        if (context.Features.Get<IHttpUpgradeFeature>() is { IsUpgradableRequest: true } upgrade)
        {
            response.Headers.Upgrade = "websocket";
            await using Stream stream = await upgrade.UpgradeAsync();
            await stream.CopyToAsync(stream, context.RequestAborted);
            return;
        }

        if (request.Query.ContainsKey("hang"))
        {
            await Task.Delay(Timeout.Infinite, context.RequestAborted).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        using StreamReader reader = new(request.Body);
        string body = await reader.ReadToEndAsync(context.RequestAborted);
        Hits.AddOrUpdate((name, body), 1, static (_, count) => count + 1);
        response.ContentType = request.ContentType;
        await response.WriteAsync(body, context.RequestAborted);
        if (response.SupportsTrailers())
        {
            response.AppendTrailer("grpc-status", "0");
        }
    }
}
