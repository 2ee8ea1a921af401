using System.Net;

namespace Kapell.Transport.Names;

/// <summary>A DNS resource record. Names are lower case, without the trailing dot; <c>Seconds</c> is the TTL.</summary>
internal sealed record DnsRecord(string Name, DnsType Type, int Seconds, DnsData Data);

/// <summary>The data of a record (RDATA). Types that the server does not interpret are <see cref="OpaqueData"/>.</summary>
internal abstract record DnsData;

internal sealed record AddressData(IPAddress Address) : DnsData;

/// <summary>The data of a CNAME, NS or PTR record.</summary>
internal sealed record NameData(string Target) : DnsData;

internal sealed record ServiceData(ushort Priority, ushort Weight, ushort Port, string Target) : DnsData;

/// <summary>The data of a TXT record of the cluster's zone.</summary>
internal sealed record TextData(string Text) : DnsData;

/// <summary>The data of an MX record. Its name may arrive compressed, so its bytes cannot be copied.</summary>
internal sealed record MailData(ushort Preference, string Exchange) : DnsData;

/// <summary>Forwarded record data that holds no compressed name, and is copied as it is (RFC 3597 §4).</summary>
internal sealed record OpaqueData(byte[] Bytes) : DnsData;

/// <summary>The data of an SOA record. <c>NegativeSeconds</c> is the TTL for negative caching.</summary>
internal sealed record ZoneData(string Server, string Contact, uint Serial, uint NegativeSeconds) : DnsData
{
    public (uint Refresh, uint Retry, uint Expire) Timers { get; init; } = (7200, 1800, 86400);
}
