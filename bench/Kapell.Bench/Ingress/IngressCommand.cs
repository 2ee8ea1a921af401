using System.Globalization;
using System.Net;
using System.Net.Sockets;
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

/// <summary>Measures the CPU time of <c>kapell ingress</c>, of nginx and of Traefik, which serve the same backend.</summary>
internal static class IngressCommand
{
    private const string Host = IngressLoad.Host, Space = "ingress-bench";
    private const int FirstPort = 18080, WarmingRounds = 2, RequestsOfHandshake = 20, TriesMax = 240;

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        FlagSet flags = new("Kapell.Bench ingress", "Prints the CPU time of kapell ingress, nginx and Traefik for the same requests.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "kubeconfig of a cluster for tests, with the IngressClass kapell");
        FlagValue<string> address = flags.String("address", "", "an address of this machine for the backend; not a loopback address");
        FlagValue<string> kapell = flags.String("kapell", "kapell", "the kapell program");
        FlagValue<string> nginx = flags.String("nginx", "", "the nginx program; empty leaves it out");
        FlagValue<string> traefik = flags.String("traefik", "traefik", "the traefik program; empty leaves it out");
        FlagValue<int> clients = flags.Int("clients", 64, "number of requests at a time");
        FlagValue<int> requests = flags.Int("requests", 20_000, "requests in each round");
        FlagValue<int> rounds = flags.Int("rounds", 5, "number of measured rounds, after two for warming up");
        flags.Examples.Add("Kapell.Bench ingress --kubeconfig admin.conf --address 192.0.2.10 --nginx /usr/sbin/nginx");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        if (kubeconfig.Value.Length == 0 || !IPAddress.TryParse(address.Value, out IPAddress? own) || rounds.Value < 1
            || requests.Value < RequestsOfHandshake)
        {
            throw new FlagException($"--kubeconfig and --address are needed, and at least one round of {RequestsOfHandshake} requests");
        }

        await using WebApplication backend = Backend(own);
        await backend.StartAsync(cancellation);
        string folder = Directory.CreateTempSubdirectory("kapell-ingress-bench").FullName;
        await ApplyAsync(kubeconfig.Value, new Uri(backend.Urls.First()), folder, cancellation);
        await using Child ours = Child.Start(kapell.Value + " ingress", [$"--kubeconfig={kubeconfig.Value}", "--bind-address=127.0.0.1",
            $"--node-ip={own}", $"--http-port={FirstPort}", $"--https-port={FirstPort + 1}"], Path.Combine(folder, "kapell.log"));
        await using Child? ofNginx = nginx.Value == "" ? null : Nginx.Start(nginx.Value, folder, FirstPort + 2, new(backend.Urls.First()));
        await using Child? ofTraefik = traefik.Value == "" ? null : StartTraefik(traefik.Value, kubeconfig.Value, folder, FirstPort + 4);
        List<Proxy> proxies = [];
        (string, Child?)[] all = [("Kapell", ours), ("nginx", ofNginx), ("Traefik", ofTraefik)];
        foreach ((int index, (string name, Child? process)) in all.Index())
        {
            if (process is not null)
            {
                proxies.Add(new Proxy(name, process, new IngressLoad(FirstPort + (2 * index), clients.Value, cancellation)));
                await AwaitRouteAsync(proxies[^1], cancellation);
            }
        }

        string[] heads = ["CPU time, median", "Kapell", .. proxies.Skip(1).SelectMany(static peer => (string[])[peer.Name, "Ratio"])];
        output.WriteLine($"| {string.Join(" | ", heads)} |\n|{string.Concat(heads.Select(static _ => " --- |"))}");
        foreach (Row row in RowsOf(requests.Value))
        {
            output.WriteLine($"| {row.Name} | {await MeasureAsync(row, proxies, rounds.Value)} |");
        }

        return 0;
    }

    private static Row[] RowsOf(int requests) =>
    [
        new("1 KiB, µs", requests, load => load.KeepAliveAsync(isTls: false, requests)),
        new("1 KiB with TLS, µs", requests, load => load.KeepAliveAsync(isTls: true, requests)),
        new("1 KiB with TLS and HTTP/2, µs", requests, load => load.Http2Async(requests)),
        new("a new TLS connection, µs", requests / RequestsOfHandshake, load => load.HandshakesAsync(requests / RequestsOfHandshake)),
        new("a gigabyte, ms", 1000, static load => load.DownloadAsync(isTls: false)),
        new("a gigabyte with TLS, ms", 1000, static load => load.DownloadAsync(isTls: true)),
    ];

    /// <summary>The rounds alternate between the proxies, so that other load on the machine affects all alike.</summary>
    /// <returns>The cells of the row.</returns>
    private static async Task<string> MeasureAsync(Row row, List<Proxy> proxies, int rounds)
    {
        List<double>[] costs = [.. proxies.Select(static _ => new List<double>())];
        for (int round = 0; round < WarmingRounds + rounds; round++)
        {
            foreach ((int index, Proxy proxy) in proxies.Index())
            {
                TimeSpan before = proxy.Cpu;
                await row.RunAsync(proxy.Load);
                costs[index].Add((proxy.Cpu - before).TotalMicroseconds / row.Divisor);
            }
        }

        double[] medians = [.. costs.Select(c => c.Skip(WarmingRounds).Order().ElementAt(rounds / 2))];
        return string.Join(" | ", medians.Select((cost, index) => index == 0 ? string.Create(CultureInfo.InvariantCulture, $"{cost:0}")
            : string.Create(CultureInfo.InvariantCulture, $"{cost:0} | {medians[0] / cost:0.00}")));
    }

    private static async Task AwaitRouteAsync(Proxy proxy, CancellationToken cancellation)
    {
        for (int failures = 0; ; failures++)
        {
            try
            {
                await proxy.Load.HandshakesAsync(requests: 1);
                return;
            }
            catch (Exception e) when (e is SocketException or IOException && failures < TriesMax)
            {
                proxy.Process.ThrowIfEnded();
                await Task.Delay(250, cancellation);
            }
        }
    }

    private static Child StartTraefik(string program, string kubeconfig, string folder, int port)
    {
        Environment.SetEnvironmentVariable("KUBECONFIG", kubeconfig);
        return Child.Start(program, ["--global.checknewversion=false", "--global.sendanonymoususage=false",
            "--providers.kubernetesingress.ingressclass=kapell", $"--entrypoints.web.address=127.0.0.1:{port}",
            $"--entrypoints.secure.address=127.0.0.1:{port + 1}", "--entrypoints.secure.http.tls"], Path.Combine(folder, "traefik.log"));
    }

    private static WebApplication Backend(IPAddress address)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k => k.Listen(address, 0));
        WebApplication application = builder.Build();
        byte[] block = Encoding.ASCII.GetBytes(new string('x', 64 << 10));
        application.Run(async context =>
        {
            int length = context.Request.Path == IngressLoad.GigabytePath ? IngressLoad.Gigabyte : IngressLoad.BodyBytes;
            (context.Response.ContentLength, context.Response.ContentType) = (length, "text/plain");
            for (int left = length; left > 0; left -= block.Length)
            {
                await context.Response.Body.WriteAsync(block.AsMemory(0, Math.Min(left, block.Length)), context.RequestAborted);
            }
        });
        return application;
    }

    /// <summary>Creates the Ingress, and leaves its certificate in the folder.</summary>
    private static async Task ApplyAsync(string kubeconfig, Uri backend, string folder, CancellationToken cancellation)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 certificate = new CertificateRequest("CN=" + Host, key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        await File.WriteAllTextAsync(Path.Combine(folder, "tls.crt"), certificate.ExportCertificatePem(), cancellation);
        await File.WriteAllTextAsync(Path.Combine(folder, "tls.key"), key.ExportPkcs8PrivateKeyPem(), cancellation);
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

    /// <param name="Divisor">Turns the microseconds of a round into the row's unit.</param>
    private sealed record Row(string Name, int Divisor, Func<IngressLoad, Task> RunAsync);

    private sealed record Proxy(string Name, Child Process, IngressLoad Load)
    {
        public TimeSpan Cpu => ServerProcess.Sample(Process.Id)!.Value.Cpu;
    }
}
