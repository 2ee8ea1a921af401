using System.ComponentModel;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using Kapell.Cluster.DataFolder;
using Kapell.Hosting;
using Kapell.Storage;
using Kapell.Traffic.Serving;
using Kapell.Transport.Traffic;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster;

/// <summary>The processes that carry visitors' bytes on a server, and outlive it.</summary>
/// <param name="Router">The router of hosted clusters.</param>
internal sealed record TrafficProcesses(ITrafficProcess Ingress, ITrafficProcess Router)
{
    /// <summary>The field of the ready file by which a server says that it looks after these processes.</summary>
    public const string ReadyField = "traffic";

    /// <summary>The words with which a release without these processes refuses their command.</summary>
    public const string Unknown = "unknown command";

    /// <param name="accessLog">Null for none.</param>
    public static IDataPlane IngressPlane(Func<IPEndPoint, Socket> bind, TrafficBudget budget, Action<ReadOnlySpan<byte>>? accessLog,
        TimeProvider time, ILogger log) =>
        new IngressServer(budget, null, time, log) { Bind = bind, AccessLog = accessLog is null ? null : new AccessLog(accessLog, time) };

    public static IDataPlane RouterPlane(Func<IPEndPoint, Socket> bind, TrafficBudget budget, int port, Action<Exception> fail,
        TimeProvider time) => new RouterPlane(new IPEndPoint(ClusterRouter.AllAddresses, port), bind, budget, fail, time);

    /// <summary>Ends the processes whose components are switched off now.</summary>
    public async Task StopUnusedAsync(ClusterOptions options, CancellationToken stopping)
    {
        if (!options.Runs("ingress"))
        {
            await Ingress.StopAsync(stopping);
        }

        if (options.HostingImage.Length == 0)
        {
            await Router.StopAsync(stopping);
        }
    }

    /// <summary>Ends the processes before a downgrade to a program that needs their ports for itself.</summary>
    public async Task YieldToAsync(string program, CancellationToken stopping)
    {
        if ((Ingress.HasTable || Router.HasTable) && await IsEarlierAsync(program, stopping))
        {
            await Task.WhenAll(Ingress.StopAsync(stopping), Router.StopAsync(stopping));
        }
    }

    /// <summary>The round of a duty.</summary>
    public Task CheckAsync(CancellationToken _)
    {
        if (Ingress.Fault is { } ofIngress)
        {
            throw new UpException($"changes of Ingresses and Gateways may not be served: {ofIngress}", "kapell logs ingress-traffic");
        }

        if (Router.Fault is { } ofRouter)
        {
            throw new UpException($"hosted clusters may not be reached through this server: {ofRouter}", "kapell logs router-traffic");
        }

        return Task.CompletedTask;
    }

    private static async Task<bool> IsEarlierAsync(string program, CancellationToken stopping)
    {
        try
        {
            using Process process = ChildProcess.Start(program, ["traffic", "--help"]);
            ProcessResult result = await ChildProcess.FinishAsync(process, "", TimeSpan.FromSeconds(10), stopping);
            return result.Error.Contains(Unknown, StringComparison.Ordinal);
        }
        catch (Exception e) when (e is Win32Exception or TimeoutException)
        {
            return false; // The upgrade reports a program that does not run, and this one comes back.
        }
    }
}
