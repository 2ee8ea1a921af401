using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Storage;
using Kapell.Transport.Names;

namespace Kapell.Etcd.Server.Discovery;

/// <summary>
/// Queries the system's name servers for SRV records, which .NET's resolver cannot do. Uses UDP, and TCP if the response is truncated.
/// </summary>
/// <param name="servers">The name servers, in the order in which they are tried.</param>
internal sealed class DnsClient(IReadOnlyList<IPEndPoint> servers, Prng prng, TimeProvider time)
{
    private const int Port = 53;
    private const int Attempts = 2;
    private const int NameCharsMax = 253, LabelCharsMax = 63;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5); // resolv.conf(5): timeout

    public static DnsClient OfMachine(Prng prng, TimeProvider time)
    {
        string[] lines = OptionalFile.ReadLines("/etc/resolv.conf");
        return new DnsClient(lines.Length > 0 ? ServersOf(lines) : ServersOfNetworks(), prng, time);
    }

    /// <summary>Parses the <c>nameserver</c> lines of resolv.conf; without any, returns the loopback address.</summary>
    public static IReadOnlyList<IPEndPoint> ServersOf(IEnumerable<string> lines)
    {
        List<IPEndPoint> found = [];
        foreach (string[] words in lines.Select(static l => l.Split((char[])[' ', '\t'], StringSplitOptions.RemoveEmptyEntries)))
        {
            if (words is ["nameserver", string address, ..] && IPAddress.TryParse(address, out IPAddress? parsed))
            {
                found.Add(new IPEndPoint(parsed, Port));
            }
        }

        return found.Count > 0 ? found : [new IPEndPoint(IPAddress.Loopback, Port)];
    }

    // Windows has no /etc/resolv.conf, so ask the network interfaces.
    private static List<IPEndPoint> ServersOfNetworks() =>
        [.. NetworkInterface.GetAllNetworkInterfaces().Where(static n => n.OperationalStatus == OperationalStatus.Up)
            .SelectMany(static n => n.GetIPProperties().DnsAddresses).Distinct().Select(static a => new IPEndPoint(a, Port))];

    /// <summary>Looks up the SRV records of a name, in no particular order.</summary>
    /// <exception cref="IOException">No server answered, or the name does not exist.</exception>
    /// <exception cref="FormatException">The name is not a valid domain name.</exception>
    public async Task<IReadOnlyList<ServiceData>> SrvAsync(string name, CancellationToken cancellation)
    {
        string relative = name.TrimEnd('.');
        if (relative.Length > NameCharsMax || relative.Split('.').Any(static label => label.Length is 0 or > LabelCharsMax))
        {
            throw new FormatException($"\"{name}\" is not a valid domain name");
        }

        string trouble = "no name server is known";
        foreach (IPEndPoint server in Enumerable.Repeat(servers, Attempts).SelectMany(static all => all))
        {
            using CancellationTokenSource late = new(Patience, time);
            using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
            try
            {
                DnsAnswer answer = await DnsQuery.SendAsync(server, (ushort)prng.NextUInt64(), relative, DnsType.Srv, either.Token);
                if (answer.Code == DnsCode.NoError)
                {
                    return [.. answer.Answers.Select(static record => record.Data).OfType<ServiceData>()];
                }

                if (answer.Code == DnsCode.NoSuchName)
                {
                    trouble = "no such host";
                    break;
                }

                trouble = $"{server}: server answered with code {(int)answer.Code}";
            }
            catch (Exception e) when (e is SocketException or DnsFormatException or IOException)
            {
                trouble = $"{server}: {e.Message}";
            }
            catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
            {
                trouble = $"{server}: i/o timeout";
            }
        }

        throw new IOException($"lookup {name}: {trouble}");
    }
}
