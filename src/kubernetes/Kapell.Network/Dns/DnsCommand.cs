using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Component.Logging;
using Kapell.Component.Ports;
using Kapell.Component.Settings;
using Kapell.Storage;
using Kapell.Transport.Names;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Dns;

/// <summary><c>kapell dns</c>: the DNS server for a cluster's services and pods.</summary>
public static class DnsCommand
{
    /// <summary>Runs the DNS server until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.</summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        DnsFlags flags = new();
        try
        {
            if (!flags.Parse(args))
            {
                output.Write(flags.Help());
                return 0;
            }

            (logs as IConfigurableLogs)?.Configure(flags.Logging.Settings);
            DnsOptions options = flags.Options();
            flags.Notices.ForEach(notice => Log.SettingWithoutEffect(logs.CreateLogger("Kapell.Network.Dns"), notice));
            RestConfig? server = flags.UsesServiceAccount ? InCluster.Load()
                : flags.Kubeconfig.Length == 0 ? null : Kubeconfig.LoadRestConfig(flags.Kubeconfig);
            using KubeClient? client = server is null ? null : new(server.WithUserAgent("kapell-dns"), time, logs);
            using CancellationTokenSource late = new(Timeout.InfiniteTimeSpan, time);
            await using CancellationTokenRegistration asked = stopping.Register(() => late.CancelAfter(Waits.ForTimer(options.LameDuck)));
            await RunAsync(options, client, time, new Prng(seed), logs, options.LameDuck > TimeSpan.Zero ? late.Token : stopping);
            return 0;
        }
        catch (SocketException e)
        {
            output.WriteLine(
                $"kapell dns: {flags.Options().Address}: {e.Message}\n  next: choose another with --bind-address or --port");
            return 2;
        }
        catch (Exception e) when (e is FlagException or KubeconfigException or IOException)
        {
            output.WriteLine($"kapell dns: {e.Message}\n  next: kapell dns --help");
            return 2;
        }
    }

    private static void ReportPort(IPEndPoint address, ProtocolType protocol, bool isTaken)
    {
        string name = protocol == ProtocolType.Tcp ? "TCP" : "UDP";
        if (!isTaken)
        {
            HungCalls.Clear("dns " + name);
            return;
        }

        HungCalls.Report("dns " + name, $"pods get no DNS answers over {name}, because another program has {address}. "
            + $"ss -lnptu sport = {address.Port} names it. Stop it, or let it listen only on the machine's own addresses "
            + "(for dnsmasq: bind-interfaces and listen-address). Kapell takes the port once it has been free for a minute");
    }

    // In CoreDNS's pod, the loopback is CoreDNS itself.
    private static bool IsClusterDns(IPEndPoint server, DnsOptions options, IZoneObjects zone) => server.Port == options.Address.Port
        && (IPAddress.IsLoopback(server.Address) || server.Address.Equals(options.Address.Address)
            || zone.ServicesAt(server.Address.ToString()).Any(static service => service is { Namespace: "kube-system", Name: "kube-dns" }));

    /// <param name="client">The API client, or null to answer only from the state file.</param>
    private static async Task RunAsync(DnsOptions options, KubeClient? client, TimeProvider time, Prng random, ILoggerFactory logs,
        CancellationToken stopping)
    {
        ILogger log = logs.CreateLogger("Kapell.Network.Dns");
        ZoneFile? file = options.StateFile.Length == 0 ? null : new ZoneFile(options.StateFile, time, log);
        KnownZone? known = file?.Load();
        InformerFactory? informers = client is null ? null : new(client, time, random.Split(), logs);
        ZoneObjects? live = informers is null ? null : new(informers, options.ReadsCustom) { KnownCustom = known?.Custom };
        if (live is null && known is null)
        {
            throw new IOException($"{options.StateFile} holds no names, and without --kubeconfig there is no API server to ask");
        }

        IZoneObjects Zone() => live is { HasSynced: true } || known is null ? live! : known; // checked above: not both null
        IForwarder To(IReadOnlyList<IPEndPoint> servers) =>
            servers.Count == 0 ? new NoForwarder() : new Forwarder(servers, time, random.Split());
        Dictionary<string, IForwarder> stubs = options.StubDomains.ToDictionary(d => d.Key, d => To(d.Value));
        Prng later = random.Split();
        FollowedUpstream upstream = new(
            () => [.. options.Upstream, .. options.ReadMoreUpstream()], servers => new Forwarder(servers, time, later.Split()), time);
        CachedForwarder outside = new(new StubDomains(stubs, upstream), upstream.Current, time);
        DnsMetrics metrics = new();
        ClusterZone zone = new(options.Domain, Zone);
        Prng ofCustom = random.Split();
        CustomForwarder custom = new(() => live is null ? known?.Custom : live.Custom, zone, outside,
            servers => new CachedForwarder(new Forwarder(servers, time, ofCustom.Split()), () => servers, time),
            target => IsClusterDns(target, options, Zone()), log);
        using DnsServer server = new(options.Address, options.SharesPort, new Resolver(zone, custom), metrics, time, log);
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        // If informers is null, file is not (checked above).
        List<Task> reading = [informers?.RunAsync(ending.Token) ?? file!.UntilDeletedAsync(ending.Token)];
        if (live is not null && file is not null)
        {
            reading.Add(file.KeepAsync(live, ending.Token));
        }

        List<StatusServer> ports = [];
        try
        {
            if (known is null)
            {
                // Wait for the first list. Until then the server would answer NXDOMAIN, and clients would cache that.
                await Task.WhenAny([live!.WaitForSyncAsync(stopping), .. reading]); // known is null, so informers exist
            }

            if (!options.WaitsForPort)
            {
                server.Open(options.IsDualStack);
            }

            foreach (IPEndPoint address in options.Status)
            {
                try
                {
                    ports.Add(await StatusServer.StartAsync(address, path => path switch
                    {
                        "/health" or "/ready" or "/healthz" => (200, "text/plain; charset=utf-8", "OK"),
                        "/metrics" => (200, MetricsText.ContentType, metrics.Text(outside)),
                        _ => null,
                    }, stopping));
                }
                catch (Exception e) when (options.WaitsForPort && e is (SocketException or IOException))
                {
                    Log.SettingWithoutEffect(log, $"no metrics are served on {address}: {e.Message}");
                }
            }

            Log.DnsServes(log, options.Domain, (options.WaitsForPort ? options.Address : server.Address).ToString());
            Task serving = options.WaitsForPort
                ? server.OpenWhenFreeAsync(options.IsDualStack, (kind, isTaken) => ReportPort(options.Address, kind, isTaken), ending.Token)
                : server.RunAsync(ending.Token);
            await await Task.WhenAny([serving, .. reading]);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
        }
        finally
        {
            await ending.CancelAsync();

            // The caller disposes the informers' client. A loop's failure has been thrown above.
            await Task.WhenAll(reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            foreach (StatusServer port in ports)
            {
                await port.DisposeAsync();
            }
        }
    }
}
