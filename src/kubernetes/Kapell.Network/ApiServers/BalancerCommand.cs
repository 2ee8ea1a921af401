using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Component;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.ApiServers;

/// <summary><c>kapell apiserver-balancer</c>: a TCP proxy on each node that forwards to a ready API server.</summary>
public static class BalancerCommand
{
    /// <summary>Runs the balancer until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start.</summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell apiserver-balancer",
            "Forwards connections on this node to a ready API server, and fails over to another within two seconds.");
        FlagValue<IReadOnlyList<string>> listen = flags.List("listen", ["127.0.0.1:6443"],
            "Where to listen, ADDRESS:PORT, separated by commas.", WrongWith);
        FlagValue<string> servers = flags.String("servers-file", "",
            "The API servers, one ADDRESS:PORT in each line. The file is read again when it changes.");
        FlagValue<string> authority = flags.String("certificate-authority", "", "Authority that signed the API servers' certificates.");
        FlagValue<string> prefer = flags.String("prefer", "",
            "An API server, ADDRESS:PORT, to use whenever it is ready: the one on this machine.");
        FlagValue<string> name = flags.String("server-name", "", "The cluster's name at the router of hosted clusters; empty without one.");
        flags.Examples.Add("kapell apiserver-balancer --servers-file=servers --certificate-authority=/etc/kubernetes/pki/ca.crt");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            if (servers.Value.Length == 0 || authority.Value.Length == 0)
            {
                throw new FlagException(
                    "--servers-file and --certificate-authority are needed: the list of API servers, and their CA");
            }

            ILogger log = logs.CreateLogger("Kapell.Network.ApiServers");
            ServerList list = new(servers.Value);
            _ = list.Read();
            using ServerProbe probe = new(authority.Value, ApiServerSelector.ProbePatience, time) { ServerName = name.Value };
            IPEndPoint? preferred = prefer.Value.Length == 0 ? null : WrongWith(prefer.Value) is { } wrong
                ? throw new FlagException("--prefer: " + wrong) : IPEndPoint.Parse(prefer.Value);
            ApiServerSelector choice = new(list.Read, probe, preferred, time, new Prng(seed));
            choice.Left += (former, now) => Log.ApiServerChanged(log, former, now);
            ConnectionRelay relay = new(choice, time) { ServerName = name.Value };
            List<Socket> listeners = [];
            try
            {
                foreach (string address in listen.Value)
                {
                    listeners.Add(Open(address));
                }

                await ComponentCommand.RunPartsAsync(stopping,
                    [choice.RunAsync, .. listeners.Select<Socket, Func<CancellationToken, Task>>(l => t => relay.RunAsync(l, t))]);
            }
            finally
            {
                listeners.ForEach(static l => l.Dispose());
            }
        });
    }

    private static Socket Open(string address)
    {
        try
        {
            return ConnectionRelay.Listen(IPEndPoint.Parse(address));
        }
        catch (SocketException e)
        {
            throw new IOException($"{address}: {e.Message}; choose another with --listen", e);
        }
    }

    private static string? WrongWith(string text) =>
        IPEndPoint.TryParse(text, out IPEndPoint? address) && address.Port > 0 ? null : $"\"{text}\" is not ADDRESS:PORT";
}
