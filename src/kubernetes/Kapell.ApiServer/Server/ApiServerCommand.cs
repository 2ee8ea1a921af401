using System.Net;
using System.Net.Sockets;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.Base;
using Kapell.Component.Ports;
using Kapell.Etcd.Client;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer;

/// <summary>The command <c>kapell apiserver</c>, also run as <c>kube-apiserver</c>: one API server with upstream's flags.</summary>
public static class ApiServerCommand
{
    /// <summary>Parses the flags and runs the API server until <paramref name="stopping"/> is cancelled. Returns the exit code.</summary>
    public static Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping) =>
        RunAndSignalAsync(args, time, seed, logs, output, null, stopping);

    /// <summary>Runs the server as <see cref="RunAsync"/> does, and calls <paramref name="listening"/> once its port is open.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public static Task<int> RunAndSignalAsync(IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs,
        TextWriter output, Action? listening, CancellationToken stopping) =>
        RunEmbeddedAsync(null, args, time, seed, logs, output, listening, stopping);

    internal static async Task<int> RunEmbeddedAsync(EmbeddingHooks? hooks, IReadOnlyList<string> args, TimeProvider time, ulong seed,
        ILoggerFactory logs, TextWriter output, Action? listening, CancellationToken stopping)
    {
        ApiServerFlags flags = new();
        ServerOptions options;
        try
        {
            flags.Set.Parse(args);
            if (flags.Common.Answer is { } answer)
            {
                output.Write(answer);
                return 0;
            }

            options = flags.ToOptions();
            options = options with
            {
                Hooks = hooks,
                Pages = new ComponentPages(flags.Set.Program, flags.Set, options.Version, [.. SecurePort.Paths, "/version"], time),
            };
            flags.Common.Start(logs);
        }
        catch (FlagException e)
        {
            output.WriteLine($"kube-apiserver: {e.Message}; see --help");
            return 1;
        }

        try
        {
            options = WithAdvertiseAddress(options);
            EtcdClient etcd = ApiServerBuilder.Connect(options, options.EtcdServers, time);
            await using ApiServerHost host = new(options, etcd, time, seed, logs);
            await host.RunAsync(() =>
            {
                output.Write(ServiceManager.Take().Ready("serving") is { } fault ? fault + "\n" : "");
                listening?.Invoke();
            }, stopping);
            return 0;
        }
        catch (FlagException e)
        {
            output.WriteLine($"kube-apiserver: {e.Message}");
            return 1;
        }
        catch (IOException e)
        {
            string hint = e.InnerException is Microsoft.AspNetCore.Connections.AddressInUseException
                ? $"address {options.BindAddress}:{options.SecurePort} is in use: stop the program that has it, or choose another "
                    + $"--secure-port"
                : $"{e.Message.TrimEnd('.')}; check the files given on the command line";
            output.WriteLine("kube-apiserver: " + hint);
            return 1;
        }
        catch (Exception e) when (e is InvalidOperationException or System.Security.Cryptography.CryptographicException or ArgumentException
            or UnauthorizedAccessException or FormatException)
        {
            output.WriteLine($"kube-apiserver: {e.Message}; check the files and addresses given on the command line");
            return 1;
        }
    }

    /// <summary>
    /// Defaults the advertise address to the source address of the default route, as upstream does. Connecting a UDP socket looks it up
    /// without sending a packet.
    /// </summary>
    private static ServerOptions WithAdvertiseAddress(ServerOptions options)
    {
        if (options.AdvertiseAddress.Length > 0)
        {
            return options;
        }

        if (options.BindAddress is not ("0.0.0.0" or "::"))
        {
            return options with { AdvertiseAddress = options.BindAddress };
        }

        try
        {
            using Socket probe = new(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
            probe.Connect(IPAddress.Parse("192.0.2.1"), 9);
            return options with { AdvertiseAddress = ((IPEndPoint)probe.LocalEndPoint!).Address.ToString() };
        }
        catch (SocketException)
        {
            return options with { AdvertiseAddress = "127.0.0.1" };
        }
    }
}
