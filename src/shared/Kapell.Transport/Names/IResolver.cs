namespace Kapell.Transport.Names;

/// <summary>Answers the queries that a <see cref="DnsServer"/> receives.</summary>
internal interface IResolver
{
    Task<DnsAnswer> ResolveAsync(string name, DnsType type, CancellationToken cancellation);
}
