using System.Net;

namespace Kapell.Network.Dns;

/// <summary>A DNS resource record. Names are lower case, without the trailing dot; <c>Seconds</c> is the TTL.</summary>
internal sealed record DnsRecord(string Name, DnsType Type, int Seconds, DnsData Data);

/// <summary>The data of a record (RDATA). The subtypes cover the record types of a cluster's zone.</summary>
internal abstract record DnsData;

internal sealed record AddressData(IPAddress Address) : DnsData;

/// <summary>The data of a CNAME, NS or PTR record.</summary>
internal sealed record NameData(string Target) : DnsData;

internal sealed record ServiceData(ushort Priority, ushort Weight, ushort Port, string Target) : DnsData;

internal sealed record TextData(string Text) : DnsData;

/// <summary>The data of an SOA record. <c>NegativeSeconds</c> is the TTL for negative caching.</summary>
internal sealed record ZoneData(string Server, string Contact, uint Serial, uint NegativeSeconds) : DnsData;
