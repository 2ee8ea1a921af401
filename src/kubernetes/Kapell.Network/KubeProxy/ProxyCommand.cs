using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component.Metrics;
using Kapell.Component.Ports;
using Kapell.Machinery;
using Kapell.Network.Policies;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Proxy;

/// <summary><c>kapell proxy</c>: the service proxy, with kube-proxy's flags.</summary>
public static class ProxyCommand
{
    // A port that is in use stops the proxy only with --bind-address-hard-fail.
    private static async Task<StatusServer?> ServeAsync(IPEndPoint? address, Func<string, (int Code, string Type, string Body)?> answer,
        ComponentPages? pages, bool isDemanded, ILogger log, CancellationToken stopping)
    {
        try
        {
            return address is null ? null : await StatusServer.StartAsync(address, answer, pages, stopping);
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            if (isDemanded)
            {
                throw new FlagException($"--bind-address-hard-fail: {address}: {e.GetBaseException().Message}; choose another address");
            }

            Log.StatusPortFailed(log, address!.ToString(), e.GetBaseException().Message);
            return null;
        }
    }

    private static void PrepareKernel(ProxyFlags flags, ILogger log)
    {
        KernelSettings kernel = new("/");
        kernel.SetConntrack(flags.Conntrack.Sysctls(Environment.ProcessorCount));
        try
        {
            if (flags.OomScore is { } score)
            {
                kernel.SetOomScore(score);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Log.OomScoreKept(log, e.Message);
        }
    }

    private static (int Code, string Type, string Body) HealthOf(ServiceProxy proxy) =>
        (proxy.IsReady ? 200 : 503, "application/json",
            $"{{\"lastUpdated\": \"{KubeTime.Format(proxy.WrittenAt)}\",\"currentTime\": \"{KubeTime.Format(proxy.Now)}\", "
                + $"\"nodeEligible\": true}}");

    /// <summary>
    /// Runs the proxy until <paramref name="stopping"/> is cancelled, and returns the exit code. The nftables rules stay, so that
    /// connections survive a restart.
    /// </summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        ProxyFlags flags = new();
        try
        {
            if (!flags.Parse(args))
            {
                output.Write(flags.Common.Answer);
                return 0;
            }

            if (flags.Written.IsWanted)
            {
                flags.Written.Write(ProxySettingsFile.Format.Describe(flags.Set));
                return 0;
            }

            if (!Platform.IsLinux)
            {
                throw new FlagException("services are packet rules (nftables), which need Linux");
            }

            ProxyOptions options = flags.Options();
            NftProgram nft = new();
            if (flags.Cleanup)
            {
                await nft.ApplyAsync(NftScript.Nothing(options), stopping);
                return 0;
            }

            flags.Common.Start(logs);
            ILogger log = logs.CreateLogger("Kapell.Network.Proxy");
            PrepareKernel(flags, log);
            if (flags.InitOnly)
            {
                return 0;
            }

            Prng random = new(seed);
            ComponentPages pages = new("kube-proxy", flags.Set, flags.Common.Version, ["/healthz", "/metrics", "/proxyMode"], time)
            {
                Configuration = (ProxySettingsFile.Group, ProxySettingsFile.Format.Describe(flags.Set)),
            };
            using KubeClient client = new(
                flags.Connection.Load(flags.Connection.Kubeconfig.Value)
                    .WithUserAgent($"kube-proxy/{KubernetesVersion.Plain} (linux/amd64) kapell"),
                time, logs);
            InformerFactory informers = new(client, time, random.Split(), logs);
            EventRecorder events = new(client, "kube-proxy", options.NodeName, time, log);
            ServiceProxy proxy = new(informers, nft, options, events, time, random.Split(), log);
            using MeterText? metrics = flags.MetricsAddress is null ? null : new MeterText();
            await using StatusServer? health = await ServeAsync(flags.HealthAddress,
                path => path is "/healthz" or "/livez" ? HealthOf(proxy) : null, null, flags.DemandsPorts, log, stopping);
            await using StatusServer? numbers = await ServeAsync(flags.MetricsAddress, path => path switch
            {
                "/metrics" => (200, MetricsText.ContentType, metrics!.Write()),
                "/proxyMode" => (200, "text/plain; charset=utf-8", "nftables"),
                "/healthz" => HealthOf(proxy),
                _ => null,
            }, pages, flags.DemandsPorts, log, stopping);
            PolicyController? policies = options.PolicyTable.Length > 0
                ? new PolicyController(informers, nft, options.PolicyTable, options.HasIngress, events, time, log)
                {
                    Bridge = options.PodInterface,
                    DnsAddress = options.NodeDnsAddress,
                    CniNetwork = options.CniNetwork,
                    LocalRanges = options.CniRanges,
                    Saved = options.PolicyFile.Length > 0 ? new SavedPolicies(options.PolicyFile, options.PolicyTable) : null,
                } : null;
            Task WatchAsync(CancellationToken running) => new RulesetWatch(log).RunAsync(change =>
            {
                proxy.Heard(change);
                policies?.Heard(change);
            }, running);
            List<Func<CancellationToken, Task>> loops = [informers.RunAsync, events.RunAsync, WatchAsync, proxy.RunAsync];
            if (policies is not null)
            {
                loops.Add(policies.RunAsync);
            }

            await Supervisor.RunAsync(loops, stopping);
            return 0;
        }
        catch (Exception e) when (e is FlagException or KubeconfigException or RulesetException)
        {
            output.WriteLine($"kapell proxy: {e.Message}\n  next: kapell proxy --help");
            return 2;
        }
    }
}
