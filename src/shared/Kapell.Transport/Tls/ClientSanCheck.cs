using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Transport.Tls;

/// <summary>
/// Checks a client certificate's subject alternative names against the client's IP address, so that a stolen certificate is useless
/// elsewhere. A certificate without IP or DNS names always passes.
/// </summary>
/// <remarks>etcd: client/pkg/transport/listener_tls.go checkCertSAN</remarks>
/// <param name="addressesOf">The forward DNS lookup.</param>
/// <param name="nameOf">The reverse DNS lookup.</param>
internal sealed class ClientSanCheck(
    Func<string, CancellationToken, Task<IPAddress[]>> addressesOf, Func<IPAddress, CancellationToken, Task<string>> nameOf,
    TimeProvider time)
{
    private const int NamesMax = 100;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5); // Total for all DNS lookups of one check.

    /// <summary>Creates a checker that uses the system's DNS resolver.</summary>
    public static ClientSanCheck OfMachine(TimeProvider time) => new(
        Dns.GetHostAddressesAsync, static async (address, token) => (await Dns.GetHostEntryAsync(address.ToString(), token)).HostName,
        time);

    /// <summary>
    /// Returns why the certificate does not match the client's address, or null. Clients on Unix domain sockets always pass.
    /// </summary>
    public async Task<string?> TroubleAsync(X509Certificate2 certificate, EndPoint? caller)
    {
        if (caller is not IPEndPoint { Address: var address })
        {
            return null;
        }

        address = address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
        X509SubjectAlternativeNameExtension? names = certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().FirstOrDefault();
        IPAddress[] addresses = [.. names?.EnumerateIPAddresses() ?? []];
        string[] hosts = [.. (names?.EnumerateDnsNames() ?? []).Take(NamesMax)];
        if (addresses.Contains(address) || (addresses.Length == 0 && hosts.Length == 0))
        {
            return null;
        }

        return hosts.Length == 0
            ? $"x509: certificate is valid for {string.Join<IPAddress>(", ", addresses)}, not {address}"
            : await HostsTroubleAsync(hosts, address);
    }

    private async Task<string?> HostsTroubleAsync(string[] hosts, IPAddress address)
    {
        using CancellationTokenSource late = new(Patience, time);
        string lastTrouble = "";

        // Try the reverse lookup first: only its result can match a wildcard name.
        try
        {
            string name = (await nameOf(address, late.Token)).TrimEnd('.');
            if (hosts.Any(h => h.StartsWith("*.", StringComparison.Ordinal) ? name.EndsWith(h[1..], StringComparison.Ordinal) : name == h))
            {
                return null;
            }
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            lastTrouble = $" ({e.Message})";
        }

        foreach (string host in hosts.Where(static h => !h.StartsWith("*.", StringComparison.Ordinal)))
        {
            try
            {
                if ((await addressesOf(host, late.Token)).Contains(address))
                {
                    return null;
                }
            }
            catch (Exception e) when (e is SocketException or OperationCanceledException or ArgumentException)
            {
                lastTrouble = $" ({e.Message})";
            }
        }

        return $"tls: \"{address}\" does not match any of DNSNames [{string.Join(' ', hosts.Select(static h => $"\"{h}\""))}]{lastTrouble}";
    }
}
