using System.Net;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Certificates;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Yarp.ReverseProxy.Forwarder;

namespace Kapell.Network.Ingress;

/// <summary><c>kapell ingress</c>: an HTTP and HTTPS reverse proxy for Ingresses of class <c>kapell</c>.</summary>
public static class IngressCommand
{
    private static readonly TimeSpan PortPause = TimeSpan.FromSeconds(30);

    /// <summary>Runs the proxy until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.</summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell ingress", "Forwards HTTP and HTTPS to services by the rules of ingresses.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "Path of the kubeconfig for the API server.");
        FlagValue<string> bind = flags.String("bind-address", "0.0.0.0", "The address to listen on.");
        FlagValue<string> node = flags.String("node-ip", "", "The address to publish in the status of ingresses.");
        FlagValue<int> http = flags.Int("http-port", 80, "Port for HTTP; 0 for none.");
        FlagValue<int> https = flags.Int("https-port", 443, "Port for HTTPS; 0 for none.");
        FlagValue<bool> shared = flags.Bool("beside-other-servers", false,
            "This command runs on every API server's machine, and ingresses show the addresses of all live servers.");
        flags.Examples.Add("kapell ingress --kubeconfig=/etc/kubernetes/ingress.conf --node-ip=192.0.2.10");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            if (kubeconfig.Value.Length == 0 || !IPAddress.TryParse(bind.Value, out IPAddress? address)
                || !IPAddress.TryParse(node.Value, out _))
            {
                throw new FlagException(
                    "--kubeconfig, --bind-address and --node-ip are needed: the API server to work for, and where to listen");
            }

            ILogger log = logs.CreateLogger("Kapell.Network.Ingress");
            using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig.Value).WithUserAgent("kapell-ingress"), time, logs);
            InformerFactory informers = new(client, time, new Prng(seed), logs);
            using IngressCertificates certificates = new(time);
            EventRecorder events = new(client, "kapell-ingress", Environment.MachineName, time, log);
            IngressController controller = new(client, informers, events, certificates, node.Value, shared.Value, time, log);
            IPEndPoint[] ports = [.. new[] { http.Value, https.Value }.Where(static p => p > 0).Select(p => new IPEndPoint(address, p))];
            await ComponentCommand.RunPartsAsync(
                stopping, informers.RunAsync, events.RunAsync, controller.RunAsync,
                ending => ServeAsync(controller, certificates, ports, https.Value, time, log, ending));
        });
    }

    /// <summary>
    /// Listens once the routing table is loaded (before that every request would get 404), and retries while a port is in use.
    /// </summary>
    private static async Task ServeAsync(
        IngressController controller, IngressCertificates certificates, IPEndPoint[] ports, int securePort, TimeProvider time, ILogger log,
        CancellationToken stopping)
    {
        await controller.Ready.WaitAsync(stopping);
        using IngressGate gate = new(securePort);
        while (true)
        {
            await using WebApplication application = Build(certificates, ports, securePort);
            using IngressForwarder forwarder = new(application.Services.GetRequiredService<IHttpForwarder>(), gate, () => controller.Table);
            application.Run(forwarder.HandleAsync);
            try
            {
                await application.StartAsync(stopping);
                Log.IngressServes(log, string.Join(", ", ports.Select(static p => p.ToString())));
                await Task.Delay(Timeout.InfiniteTimeSpan, time, stopping);
            }
            catch (IOException e)
            {
                Log.IngressWaits(log, e.Message);
                await time.DelayAsync(PortPause, stopping);
            }
        }
    }

    private static WebApplication Build(IngressCertificates certificates, IPEndPoint[] ports, int securePort)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Logging.ClearProviders();
        builder.Services.AddHttpForwarder();
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(k =>
        {
            k.AddServerHeader = false;
            k.Limits.MaxRequestBodySize = null; // the backend enforces its own body size limit
            k.Limits.MinRequestBodyDataRate = null;
            k.Limits.MinResponseDataRate = null;
            foreach (IPEndPoint port in ports)
            {
                k.Listen(port, l =>
                {
                    l.Protocols = port.Port == securePort ? HttpProtocols.Http1AndHttp2 : HttpProtocols.Http1;
                    if (port.Port == securePort)
                    {
                        l.UseHttps(h =>
                        {
                            h.HandshakeTimeout = ServerTlsRules.HandshakeMax;
                            h.ServerCertificateSelector = (_, host) => certificates.For(host);
                            h.OnAuthenticate = static (_, handshake) => ServerTlsRules.Usual.ApplyTo(handshake);
                        });
                    }
                });
            }
        });
        return builder.Build();
    }
}
