using System.Globalization;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Bench.Measuring;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;

namespace Kapell.Bench.Ingress;

/// <summary>Measures the CPU time for a request through <c>kapell ingress</c> and through Traefik, which serve the same Ingress.</summary>
internal static class IngressCommand
{
    private const string Host = "bench.test", Space = "ingress-bench";
    private const int FirstPort = 18080, BodyBytes = 1024;

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        FlagSet flags = new("Kapell.Bench ingress", "Prints the CPU time of kapell ingress and of Traefik for a GET of 1 KiB.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "kubeconfig of a cluster for tests, with the IngressClass kapell");
        FlagValue<string> address = flags.String("address", "", "an address of this machine for the backend; not a loopback address");
        FlagValue<string> kapell = flags.String("kapell", "kapell", "the kapell program");
        FlagValue<string> traefik = flags.String("traefik", "traefik", "the traefik program");
        FlagValue<int> clients = flags.Int("clients", 64, "number of connections, each with one request at a time");
        FlagValue<int> requests = flags.Int("requests", 20_000, "requests in each round");
        FlagValue<int> rounds = flags.Int("rounds", 5, "number of measured rounds, after two for warming up");
        flags.Examples.Add("Kapell.Bench ingress --kubeconfig admin.conf --address 192.0.2.10");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        if (kubeconfig.Value.Length == 0 || !IPAddress.TryParse(address.Value, out IPAddress? own) || rounds.Value < 1)
        {
            throw new FlagException("--kubeconfig and --address are needed, and at least one round");
        }

        await using WebApplication backend = Backend(own);
        await backend.StartAsync(cancellation);
        await ApplyAsync(kubeconfig.Value, new Uri(backend.Urls.First()), cancellation);
        string logs = Directory.CreateTempSubdirectory("kapell-ingress-bench").FullName;
        await using Child ours = Child.Start(kapell.Value + " ingress", [$"--kubeconfig={kubeconfig.Value}", "--bind-address=127.0.0.1",
            $"--node-ip={own}", $"--http-port={FirstPort}", $"--https-port={FirstPort + 1}"], Path.Combine(logs, "kapell.log"));
        Environment.SetEnvironmentVariable("KUBECONFIG", kubeconfig.Value);
        await using Child theirs = Child.Start(traefik.Value, ["--global.checknewversion=false", "--global.sendanonymoususage=false",
            "--providers.kubernetesingress.ingressclass=kapell",
            $"--entrypoints.web.address=127.0.0.1:{FirstPort + 2}",
            $"--entrypoints.secure.address=127.0.0.1:{FirstPort + 3}", "--entrypoints.secure.http.tls"], Path.Combine(logs, "traefik.log"));

        // The rounds alternate between the proxies, so that other load on the machine affects both alike.
        output.WriteLine("| CPU µs per request, median | Kapell | Traefik | Ratio |\n| --- | --- | --- | --- |");
        foreach (bool isTls in (bool[])[false, true])
        {
            List<double>[] costs = [[], []];
            for (int turn = 0; turn < 2 * (rounds.Value + 2); turn++)
            {
                Child proxy = turn % 2 == 0 ? ours : theirs;
                using IngressLoad load = new(FirstPort + (2 * (turn % 2)) + (isTls ? 1 : 0), isTls, Host, BodyBytes);
                await load.ConnectAsync(clients.Value, proxy, cancellation);
                TimeSpan before = ServerProcess.Sample(proxy.Id)!.Value.Cpu;
                await load.RunAsync(requests.Value, cancellation);
                costs[turn % 2].Add((ServerProcess.Sample(proxy.Id)!.Value.Cpu - before).TotalMicroseconds / requests.Value);
            }

            double[] medians = [.. costs.Select(c => c.Skip(2).Order().ElementAt(rounds.Value / 2))];
            output.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"| {(isTls ? "TLS" : "plain")} | {medians[0]:0} | {medians[1]:0} | {medians[0] / medians[1]:0.00} |"));
        }

        return 0;
    }

    private static WebApplication Backend(IPAddress address)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k => k.Listen(address, 0));
        WebApplication application = builder.Build();
        byte[] body = Encoding.ASCII.GetBytes(new string('x', BodyBytes));
        application.Run(context =>
        {
            (context.Response.ContentLength, context.Response.ContentType) = (body.Length, "text/plain");
            return context.Response.Body.WriteAsync(body, context.RequestAborted).AsTask();
        });
        return application;
    }

    private static async Task ApplyAsync(string kubeconfig, Uri backend, CancellationToken cancellation)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 certificate = new CertificateRequest("CN=" + Host, key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        static string Encoded(string pem) => Convert.ToBase64String(Encoding.ASCII.GetBytes(pem));
        using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig), TimeProvider.System);
        foreach ((GroupVersionResource resource, string kind, string fields) in new[]
        {
            (Resources.Namespaces, "Namespace", ""),
            (Resources.Services, "Service", "spec: {ports: [{name: web, port: 80}]}"),
            (Resources.EndpointSlices, "EndpointSlice", $"addressType: IPv4, ports: [{{name: web, port: {backend.Port}}}], "
                + $"endpoints: [{{addresses: [{backend.Host}], conditions: {{ready: true}}}}]"),
            (Resources.Secrets, "Secret",
                $"data: {{tls.crt: {Encoded(certificate.ExportCertificatePem())}, tls.key: {Encoded(key.ExportPkcs8PrivateKeyPem())}}}"),
            (new("networking.k8s.io", "v1", "ingresses"), "Ingress", $$"""
                spec: {tls: [{hosts: [{{Host}}], secretName: {{Space}} }], rules: [{host: {{Host}},
                  http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: {{Space}}, port: {number: 80} } } }]} }]}
                """),
        })
        {
            byte[] json = YamlToJson.ToUtf8(
                Encoding.UTF8.GetBytes($"{{apiVersion: {(resource.Group + "/v1").TrimStart('/')}, kind: {kind}, "
                + $"metadata: {{name: {Space}, labels: {{kubernetes.io/service-name: {Space}}}, "
                + $"annotations: {{kubernetes.io/ingress.class: kapell}}}}, {fields}}}"), out _);
            await client.PatchAsync(resource, new ObjectKey(kind == "Namespace" ? "" : Space, Space), PatchKind.Apply, json,
                new RequestOptions { FieldManager = "bench", Force = true }, cancellation);
        }
    }
}
