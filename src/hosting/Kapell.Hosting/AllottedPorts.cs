using System.Net.Sockets;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>Listens on the ports that are allotted to clusters. A port that is taken back closes with its connections.</summary>
internal sealed class AllottedPorts(IRouterDirectory cache, ClusterRouter router, Func<int, Socket> listen, TimeProvider time)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(2);

    public async Task RunAsync(CancellationToken stopping)
    {
        Dictionary<int, Task> open = [];
        while (true)
        {
            foreach ((int port, Task ended) in open.Where(static p => p.Value.IsCompleted).ToArray())
            {
                open.Remove(port);
                await ended;
            }

            foreach ((int port, ObjectKey cluster) in cache.Allotments.Ports.Where(p => !open.ContainsKey(p.Key)))
            {
                open[port] = ServeAsync(port, cluster, stopping);
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    private async Task ServeAsync(int port, ObjectKey cluster, CancellationToken stopping)
    {
        async Task WhileAllottedAsync(CancellationToken running)
        {
            while (cache.Allotments.Ports.GetValueOrDefault(port) == cluster)
            {
                await time.DelayAsync(LookEvery, running);
            }
        }

        try
        {
            using Socket listener = listen(port);
            cache.NotePort(port, null);
            Destination service = new(cluster, $"{port}");
            await Supervisor.RunAsync([running => router.RunAsync(listener, service, running), WhileAllottedAsync], stopping);
        }
        catch (IOException e)
        {
            cache.NotePort(port, "the router's " + e.Message);
        }
    }
}
